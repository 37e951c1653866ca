namespace Tansu.Adapters.Stores;

/// <summary>Decides which HTTP responses from stores and credential endpoints are worth a retry.</summary>
internal static class HttpStatuses
{
    /// <summary>
    /// Whether a status is known to mean that the request had no effect, and that a retry would fail in the same way.
    /// </summary>
    /// <remarks>
    /// Any other failure is retried, and its outcome is unknown. Servers and proxies add statuses of their own: Tigris
    /// and MinIO send 499 for a cancelled request, which may have been carried out.
    /// </remarks>
    public static bool IsFinal(int status) =>
        status is (>= 400 and <= 407) or 410 or 411 or (>= 413 and <= 415) or 422 or 426 or 428 or 431 or 451;

    /// <summary>Whether a status is a redirect, which a store sends for the wrong region or endpoint.</summary>
    public static bool IsRedirect(int status) => status is (>= 301 and <= 303) or 307 or 308;
}
