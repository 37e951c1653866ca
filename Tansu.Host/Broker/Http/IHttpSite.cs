namespace Tansu.Host.Http;

/// <summary>Pages that the HTTP port serves beside metrics and health. Their requests may have a body.</summary>
internal interface IHttpSite
{
    /// <summary>The longest time for an answer.</summary>
    TimeSpan Timeout { get; }

    /// <summary>Whether a path belongs to the site.</summary>
    bool Has(string path);

    /// <summary>Answers a request. The caller calls <see cref="HttpAnswer.OnEnd"/>.</summary>
    Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken);

    /// <summary>Creates the answer to a request that the port refuses, in the site's own format.</summary>
    HttpAnswer Failure(string status, string message);
}
