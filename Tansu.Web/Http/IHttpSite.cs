using Tansu.Broker.Memory;

namespace Tansu.Web.Http;

/// <summary>Pages that an HTTP port serves.</summary>
internal interface IHttpSite
{
    /// <summary>The longest time for an answer, beside the connection's own timeout.</summary>
    TimeSpan Timeout { get; }

    /// <summary>The memory that requests draw on; null while the broker starts.</summary>
    HttpMemory? Memory { get; }

    /// <summary>Whether a path belongs to the site.</summary>
    bool Has(string path);

    /// <summary>Answers a request. The caller calls <see cref="HttpRequest.OnEnd"/>.</summary>
    /// <remarks>Runs in a <c>Workspace</c>, and so may be given up and called again.</remarks>
    Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken);

    /// <summary>Makes the answer to a request that gets no memory: not now, or never.</summary>
    HttpAnswer Refuse(bool isBusy, string message);
}
