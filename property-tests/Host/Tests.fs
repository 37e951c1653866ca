/// Tests of the broker's options, start, network and metrics. Handlers and the tool have lists of their own.
module Tansu.PropertyTests.Host.Tests

open Expecto

let tests =
    testList "host" [
        OptionTests.tests
        ListenerTests.tests
        StartHeapTests.tests
        BudgetTests.tests
        ReceiverTests.all
        ConnectionTests.tests
        LimitTests.tests
        AbuseTests.tests
        AdmissionTests.tests
        StallTests.tests
        TlsTests.tests
        ClientCaTests.tests
        KeystoreTests.tests
        PeerTrustTests.tests
        ProxyTests.tests
        QuotaTests.tests
        FetchQuotaTests.tests
        ApiVersionsTests.tests
        StaleCommands.tests
        StaleRequests.tests
        RoundTrips.tests
        BusiestClients.tests
        IdleMembers.tests
        ChartSums.tests
        MetricsTests.tests
        SharedPorts.tests
        RemotePosts.tests
        OtherTeams.tests
        MechanismTests.tests
        GuessingTests.tests
        Layers.tests
        LibraryThreads.tests
    ]
