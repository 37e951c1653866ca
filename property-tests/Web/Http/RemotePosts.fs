/// The site of the HTTP listener: senders on other machines, and posts that arrive while no broker serves.
module Tansu.PropertyTests.Host.RemotePosts

open System
open System.Net
open System.Threading
open Expecto
open Tansu.Broker.Memory
open Tansu.CommandLine
open Tansu.Engine.Work
open Tansu.PropertyTests.Handlers.Desk
open Tansu.Web.Http
open Tansu.Web.Producing

let private siteWith (options: BrokerOptions) =
    ProduceSite(options, HttpMemory(WorkBudget(1L <<< 24, TimeProvider.System)), TimeProvider.System)

let private serve (site: ProduceSite) (desk: Desk) =
    site.Open(Tansu.Web.WebWiring.ProducerOf(desk.Broker, desk.Handlers, desk.Requests))

let private statusFrom (address: string) (site: ProduceSite) =
    task {
        let request =
            HttpRequest("POST", "/topics/t/webhook", "HTTP/1.1", [||], IPEndPoint(IPAddress.Parse address, 1))

        let! answer = site.AnswerAsync(request, CancellationToken.None)
        return answer.Status[..2]
    }

let tests =
    testList "the HTTP listener" [
        deskTest "without logins, another machine may post only if the operator allows it" (fun desk ->
            task {
                for isAllowed, expected in [ false, "403"; true, "200" ] do
                    let site =
                        siteWith (BrokerOptions.Defaults.With(BrokerFlags.HttpAllowAnonymous, isAllowed))

                    serve site desk
                    let! remote = statusFrom "192.0.2.1" site
                    let! local = statusFrom "::1" site
                    Expect.equal (remote, local) (expected, "200") "the statuses"
            })

        deskTest "a post waits for a start or a reload, but not for a broker that stops" (fun desk ->
            task {
                let site = siteWith BrokerOptions.Defaults

                for _ in 1..2 do
                    let posting = statusFrom "::1" site
                    Expect.isFalse posting.IsCompleted "the post waits"
                    serve site desk
                    let! status = posting
                    Expect.equal status "200" "the waiting post"
                    site.Close false

                let posting = statusFrom "::1" site
                site.Close true
                let! status = posting
                Expect.equal status "503" "the post to a broker that stops"
            })
    ]
