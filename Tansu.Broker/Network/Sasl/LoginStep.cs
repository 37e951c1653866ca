namespace Tansu.Broker.Network;

/// <summary>The outcome of one message in a login.</summary>
internal sealed record LoginStep
{
    /// <summary>The bytes for the client.</summary>
    public byte[] Answer { get; private init; } = [];

    /// <summary>The user who has now logged in; null if more messages must come, or if the login has failed.</summary>
    public string? User { get; private init; }

    /// <summary>The groups in the user's token.</summary>
    public UserGroups Groups { get; init; } = UserGroups.None;

    /// <summary>The time at which the user's token expires, in milliseconds since 1970; null for never.</summary>
    public long? ExpiresAtMs { get; private init; }

    /// <summary>The reason of a failure, for the broker's log; null if there is none.</summary>
    public string? Problem { get; private init; }

    /// <summary>The explanation of a failure for the client; null for a general one.</summary>
    public string? Told { get; private init; }

    /// <summary>The existing user whose password was wrong; null for any other outcome.</summary>
    public string? FailedUser { get; init; }

    /// <summary>Whether the client has sent a wrong password for the first time.</summary>
    public bool IsGuess { get; init; }

    /// <summary>Asks the client for its next message.</summary>
    public static LoginStep Continue(byte[] answer) => new() { Answer = answer };

    /// <summary>Ends the login: the client is this user.</summary>
    public static LoginStep Succeed(string user, byte[] answer, long? expiresAtMs = null) =>
        new() { User = user, Answer = answer, ExpiresAtMs = expiresAtMs };

    /// <summary>Ends the login without a user.</summary>
    /// <param name="problem">The reason for the log, without secrets.</param>
    /// <param name="told">The explanation for the client, which must not tell which users exist.</param>
    public static LoginStep Fail(string problem, string? told = null) => new() { Problem = problem, Told = told };
}

/// <summary>The broker's side of one login by one mechanism.</summary>
internal interface ILoginExchange
{
    /// <summary>The name of the SASL mechanism.</summary>
    string Mechanism { get; }

    /// <summary>Answers the client's next message.</summary>
    ValueTask<LoginStep> AnswerAsync(ReadOnlyMemory<byte> message, CancellationToken cancellationToken);
}
