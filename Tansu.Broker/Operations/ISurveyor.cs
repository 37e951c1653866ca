using Tansu.Client.Operations;

namespace Tansu.Broker.Operations;

/// <summary>Asks this broker and all linked ones.</summary>
internal interface ISurveyor
{
    /// <summary>Lists all brokers' problems and tests the store, in about two seconds at most.</summary>
    Task<SurveyReport> DiagnoseAsync();

    /// <summary>Adds up the brokers' reports, without the topics that the client may not see.</summary>
    Task<SurveyReport> AskAsync(SurveyQuestion question, Func<string, bool> showsTopic, CancellationToken token);

    /// <summary>Returns the load of each broker that responds, by node id.</summary>
    Task<ILookup<int, LoadReport>> AskLoadsAsync();
}
