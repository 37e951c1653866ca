namespace Tansu.Client.Operations;

/// <summary>A question to all brokers. See docs/decisions/0059-surveys.md.</summary>
internal abstract record SurveyQuestion
{
    /// <summary>Reads the wire form; null for an unknown question.</summary>
    public static SurveyQuestion? FromWire(Survey survey) => survey.Question switch
    {
        "problems" => new Problems(),
        "top" => new Top(survey.Words, survey.Count, survey.Order),
        "connections" => new Connections(survey.Words, survey.Count),
        "warnings" => new Warnings(),
        "cost" => new Cost(),
        "fetches" => new Fetches(),
        "support" => new Support(),
        "close" when survey.Words is [var id] => new Close(id),
        _ => null,
    };

    /// <summary>Returns the wire form, which released brokers read too.</summary>
    public Survey ToWire() => this switch
    {
        Problems => new("problems", []),
        Top top => new("top", top.Words, top.Count, top.Order),
        Connections list => new("connections", list.Words, list.Count),
        Warnings => new("warnings", []),
        Cost => new("cost", []),
        Fetches => new("fetches", []),
        Support => new("support", []),
        Close close => new("close", [close.Id], 1),
        _ => throw new InvalidOperationException("the query cannot be serialized"),
    };

    /// <summary>Lists the current problems.</summary>
    public sealed record Problems : SurveyQuestion;

    /// <summary>Lists the busiest clients, users and topics.</summary>
    /// <param name="Words">Texts that each row must contain.</param>
    /// <param name="Count">The maximum number of rows of each kind.</param>
    /// <param name="Order">The rate to sort by.</param>
    public sealed record Top(string[] Words, int Count, string Order) : SurveyQuestion;

    /// <summary>Lists the most recently used connections.</summary>
    /// <param name="Words">Texts that each row must contain.</param>
    /// <param name="Count">The maximum number of rows.</param>
    public sealed record Connections(string[] Words, int Count) : SurveyQuestion;

    /// <summary>Lists the most recent warnings in the logs.</summary>
    public sealed record Warnings : SurveyQuestion;

    /// <summary>Estimates the monthly cost.</summary>
    public sealed record Cost : SurveyQuestion;

    /// <summary>Finds each topic's last fetch. Only brokers send this.</summary>
    public sealed record Fetches : SurveyQuestion;

    /// <summary>Collects a support bundle.</summary>
    public sealed record Support : SurveyQuestion;

    /// <summary>Closes a connection. Only brokers send this; clients send <see cref="CloseConnection"/>.</summary>
    public sealed record Close(string Id) : SurveyQuestion;
}
