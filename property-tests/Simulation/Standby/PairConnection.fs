namespace Tansu.PropertyTests.Simulation

open System.Threading.Tasks
open Tansu.Codec

/// Connection to a broker with two stores, for a sequence of requests that ends at the first error.
[<Sealed>]
type PairConnection(pair: Pair, client: Process, broker: PairBroker) =
    let connection = WireClient(pair.World.Tcp, client, broker.Name)

    member _.Client = client
    member _.Broker = broker

    /// Sends a request. An error raises `NotThereException`, and fails the run unless it is retriable or `expected`.
    /// `onAccepted` sees a successful response when it leaves the broker.
    member _.Send<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response> and 'Response :> IHasErrors>
        (version: int, request: 'Request, ?expected: ErrorCode list, ?onAccepted: 'Response -> unit)
        : Task<'Response> =
        let onSent (response: 'Response) =
            let describe error =
                $"{broker.Name} rejects {typeof<'Request>.Name} with {error}"

            match Requests.errorOf response with
            | ErrorCode.None -> defaultArg onAccepted ignore response
            | error when Requests.isRetriable error || List.contains error (defaultArg expected []) ->
                pair.Findings.Note(describe error)
            | error -> pair.Findings.Violation(describe error)

        task {
            let! response = connection.Send(pair.ClientTimeout, version, request, onSent)

            return
                if Requests.errorOf response = ErrorCode.None then
                    response
                else
                    raise (NotThereException())
        }

    /// Runs the requests and closes the connection. Returns whether all have succeeded.
    member this.Try(requests: PairConnection -> Task<unit>) : Task<bool> =
        task {
            try
                try
                    do! requests this
                    return true
                with failure ->
                    if not (Actors.isRetriable failure) then
                        pair.Findings.Violation $"a request to {broker.Name} fails: {failure}"

                    return false
            finally
                connection.Close()
        }
