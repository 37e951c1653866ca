using System.Buffers;
using Amazon.Runtime;
using Amazon.S3.Model;

namespace Tansu.Adapters.Stores;

/// <summary>A header for requests to S3.</summary>
internal readonly record struct S3Header(string Name, string Value)
{
    private const string Variable = "S3_HEADERS";
    private const string Form = "use 'Name: value', and separate headers with ';'";

    /// <summary>Characters that HTTP allows in a header's name.</summary>
    private static readonly SearchValues<char> NameChars =
        SearchValues.Create("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~");

    /// <summary>Headers for which every request has its own value, or which decide its effect.</summary>
    private static readonly string[] OurOwn =
    [
        "Authorization", "Connection", "Content-Length", "Content-MD5", "Content-Type", "Date", "Expect", "Host", "If-Match", "If-None-Match", "Range",
        "Transfer-Encoding", "X-Amz-Content-SHA256", "X-Amz-Date", "X-Amz-Security-Token",
    ];

    /// <summary>Whether a request takes this header. AWS answers 400 to a read that names a KMS key.</summary>
    public bool BelongsTo(AmazonWebServiceRequest request) => this switch
    {
        // The server does not keep a customer's own key, so reads need it too.
        _ when BeginsWith("x-amz-server-side-encryption-customer-", "x-goog-encryption-key", "x-goog-encryption-algo") =>
            request is PutObjectRequest or GetObjectRequest or GetObjectMetadataRequest,

        // The writes to a directory bucket must have the same encryption as their session.
        _ when BeginsWith("x-amz-server-side-encryption") => request is PutObjectRequest or CreateSessionRequest,
        _ when BeginsWith("x-goog-encryption-kms-", "x-goog-storage-class", "x-amz-storage-class", "x-amz-tagging")
            || BeginsWith("x-amz-acl", "x-amz-grant-", "x-amz-object-lock-") => request is PutObjectRequest,
        _ => true,
    };

    /// <summary>Reads the value of <c>S3_HEADERS</c>.</summary>
    /// <exception cref="StoreRefusedException">
    /// The value is malformed. The message repeats no part of it, because a header may be a secret.
    /// </exception>
    public static List<S3Header> Parse(string text)
    {
        var headers = new List<S3Header>();
        foreach (var part in text.Split(';', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
        {
            var place = $"header {headers.Count + 1} in {Variable}";
            var colon = part.IndexOf(':', StringComparison.Ordinal);
            if (colon < 0)
            {
                throw new StoreRefusedException($"There is no ':' in {place}; {Form}.");
            }

            var name = part[..colon].TrimEnd();
            var value = part[(colon + 1)..].TrimStart();
            if (name.Length == 0 || name.AsSpan().ContainsAnyExcept(NameChars))
            {
                throw new StoreRefusedException($"The name of {place} is invalid; {Form}.");
            }

            if (value.Length == 0 || value.AsSpan().ContainsAnyExceptInRange(' ', '~'))
            {
                throw new StoreRefusedException(
                    $"The value of {place} is empty or contains invalid characters; {Form}.");
            }

            if (Array.Find(OurOwn, own => own.Equals(name, StringComparison.OrdinalIgnoreCase)) is { } own)
            {
                throw new StoreRefusedException(
                    $"{own} cannot be set by {Variable} because it is set per request; remove it.");
            }

            headers.Add(new S3Header(name, value));
        }

        return headers;
    }

    private bool BeginsWith(params ReadOnlySpan<string> beginnings)
    {
        foreach (var beginning in beginnings)
        {
            if (Name.StartsWith(beginning, StringComparison.OrdinalIgnoreCase))
            {
                return true;
            }
        }

        return false;
    }
}
