/// Broker in this process whose listener requires a login.
module Tansu.PropertyTests.EndToEnd.LoginBroker

open System
open System.Threading
open Serilog
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.CommandLine
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.Broker.Login
open Tansu.Broker.Network
open Tansu.Host.Network
open Tansu.Broker.Requests
open Tansu.Broker.Securing
open Tansu.Broker.Settings
open Tansu.PropertyTests.Host.Fixture

/// Options for logins without a first user.
let noUser: LoginOptions = {
    AdminUser = null
    AdminPassword = null
    AdminPasswordFile = null
    Mechanisms = [||]
    MaxReauthMs = 0
    FailureDelayMs = 100
    TokenKeysUrl = null
    TokenIssuer = null
    TokenAudience = null
    TokenPrincipalClaim = "sub"
    TokenGroupsClaim = null
    TokenClockSkewSeconds = 30
}

/// Options with the first user `anna`, whose password is `secret`.
let anna = { noUser with AdminUser = "anna"; AdminPassword = "secret" }

type LoginBroker private (listener: KafkaListener, broker: BrokerCore, lines: LogLines) =
    static member Start(options: LoginOptions, ?network: NetworkOptions, ?time: TimeProvider, ?space: MemorySpace) =
        task {
            let lines = LogLines()
            let log = LoggerConfiguration().WriteTo.Sink(lines).CreateLogger()
            let network = defaultArg network (NetworkOptions(RequiresLogin = true))
            let listener = SocketAcceptor.Bind(loopback, network, log)

            let cluster =
                ClusterOptions(AdvertisedHost = "127.0.0.1", AdvertisedPort = listener.Endpoint.Port)

            let store = new MemoryStore(defaultArg space (MemorySpace()), StoreOptions.Default)
            let! cluster = Cluster.OpenAsync(store, cluster, CancellationToken.None)
            let settings = BrokerSettings(Login = LoginSettings.From options)
            let broker = BrokerCore(cluster, settings, log, defaultArg time TimeProvider.System)
            let first = FirstUser(cluster, broker.Logins.Users, broker.Auditor, log)
            do! first.CreateAsync(options, settings.AdminTimeout)
            listener.Start(RequestDispatcher(HandlerList.Create broker, log))
            return new LoginBroker(listener, broker, lines)
        }

    /// Address for clients: `host:port`.
    member _.Bootstrap = $"127.0.0.1:{listener.Endpoint.Port}"

    member _.Logins = broker.Logins
    member _.Warnings = lines.AtLeast Events.LogEventLevel.Warning

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            Tasks.ValueTask(
                task {
                    do! listener.DisposeAsync()
                    do! broker.DisposeAsync()
                }
            )
