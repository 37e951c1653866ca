/// The port of an unhealthy broker, as a load balancer's TCP check sees it.
module Tansu.PropertyTests.EndToEnd.ClosedPorts

open System.Net
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Host.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

let private loopback =
    testCase "localhost accepts on both loopback addresses, even after it was closed" (fun () ->
        use port =
            new ClosablePort({ Host = "localhost"; Port = Machine.freePort () }, 100, "--listener-url")

        let addresses = [
            IPAddress.Loopback
            if
                NetworkInformation.NetworkInterface.GetAllNetworkInterfaces()
                |> Seq.collect _.GetIPProperties().UnicastAddresses
                |> Seq.exists (fun one -> one.Address.Equals IPAddress.IPv6Loopback)
            then
                IPAddress.IPv6Loopback
        ]

        for _ in 1..2 do
            for address in addresses @ addresses do
                let accepting = port.AcceptAsync(CancellationToken.None).AsTask()
                use client = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp)
                client.Connect(address, port.Number)
                use served = accepting.WaitAsync(patience).Result
                Expect.equal served.RemoteEndPoint client.LocalEndPoint "the client"

            port.SetClosed true
            port.SetClosed false)

let private closing =
    testCase "a closed port refuses connections, and opens again even after another process has used it" (fun () ->
        use port =
            new ClosablePort({ Host = "127.0.0.1"; Port = Machine.freePort () }, 100, "--listener-url")

        let accept () =
            port.AcceptAsync(CancellationToken.None).AsTask().WaitAsync patience

        let isOpen () =
            try
                (new TcpClient("127.0.0.1", port.Number)).Dispose()
                true
            with :? SocketException ->
                false

        use client = new TcpClient("127.0.0.1", port.Number)
        use served = accept().Result
        let waiting = accept ()
        port.SetClosed true
        until "the port refuses" (isOpen >> not)
        Expect.equal (served.Send [| 7uy |], client.GetStream().ReadByte()) (1, 7) "the open connection works"

        use other = new TcpListener(IPAddress.Loopback, port.Number)
        other.Start()
        port.SetClosed false
        Task.WaitAny waiting |> ignore
        Expect.isTrue (waiting.Exception.InnerException :? ListenException) "the port is taken"
        other.Stop()

        until "the port is bound again" (fun () -> not (accept().IsFaulted))
        Expect.isTrue (isOpen ()) "the check passes")

let tests = TestList([ closing; loopback ], Normal)
