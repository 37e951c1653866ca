using System.Globalization;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;

namespace Tansu.Adapters.Stores;

/// <summary>Proves to the storage account who sends a request.</summary>
internal abstract class AzureCredential
{
    /// <summary>Whether requests for tokens must pass no proxy.</summary>
    public virtual bool AsksDirectly => false;

    /// <summary>
    /// Returns the credential from the environment: a shared access signature, the account's key, or an identity of
    /// Microsoft Entra.
    /// </summary>
    /// <exception cref="StoreRefusedException">The credential cannot be used. The message says why.</exception>
    public static AzureCredential Of(string account, Func<string, string?> environment)
    {
        if (environment("AZURE_STORAGE_SAS_TOKEN") is { } signature)
        {
            return new AzureSignature(signature);
        }

        var key = environment("AZURE_STORAGE_KEY") ?? environment("AZURE_STORAGE_ACCOUNT_KEY") ?? environment("AZURE_STORAGE_ACCESS_KEY");
        return key is not null
            ? new AzureKey(account, key)
            : new AzureIdentity(AzureTokenSource.Of(environment, TimeProvider.System));
    }

    /// <summary>Adds the proof to a request that is otherwise complete.</summary>
    /// <param name="request">The request.</param>
    /// <param name="http">Sends the request for a token, if one is necessary.</param>
    /// <param name="cancellationToken">Abandons the request for a token.</param>
    public abstract ValueTask AuthorizeAsync(HttpRequestMessage request, HttpMessageInvoker http, CancellationToken cancellationToken);

    /// <summary>Learns that the storage account has rejected the credentials of a request.</summary>
    public virtual void OnRejected(HttpRequestMessage request)
    {
    }
}

/// <summary>A shared access signature: parameters that every URL carries.</summary>
internal sealed class AzureSignature(string parameters) : AzureCredential
{
    private readonly string _parameters = parameters.TrimStart('?');

    public override ValueTask AuthorizeAsync(HttpRequestMessage request, HttpMessageInvoker http, CancellationToken cancellationToken)
    {
        var url = request.RequestUri!.AbsoluteUri;
        request.RequestUri = new Uri(url + (url.Contains('?', StringComparison.Ordinal) ? '&' : '?') + _parameters);
        return ValueTask.CompletedTask;
    }
}

/// <summary>An identity of Microsoft Entra, which gives out tokens for it. A token is valid for some hours.</summary>
internal sealed class AzureIdentity(TokenSource source) : AzureCredential
{
    public override bool AsksDirectly => source.IsManaged;

    public override void OnRejected(HttpRequestMessage request) =>
        source.Drop(request.Headers.Authorization?.Parameter);

    public override async ValueTask AuthorizeAsync(HttpRequestMessage request, HttpMessageInvoker http, CancellationToken cancellationToken)
    {
        var token = await source.GetAsync(http, cancellationToken).ConfigureAwait(false);
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
    }
}

/// <summary>
/// The account's key, which signs every request (Shared Key,
/// https://learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key).
/// </summary>
internal sealed class AzureKey : AzureCredential
{
    private readonly string _account;
    private readonly byte[] _key;

    public AzureKey(string account, string key)
    {
        _account = account;
        try
        {
            _key = Convert.FromBase64String(key);
        }
        catch (FormatException wrong)
        {
            throw new StoreRefusedException(
                $"The key for account {account} is not valid Base64; copy it from the account's access keys.", wrong);
        }
    }

    public override ValueTask AuthorizeAsync(HttpRequestMessage request, HttpMessageInvoker http, CancellationToken cancellationToken)
    {
        var signature = HMACSHA256.HashData(_key, Encoding.UTF8.GetBytes(TextToSign(request)));
        request.Headers.Authorization = new AuthenticationHeaderValue("SharedKey", $"{_account}:{Convert.ToBase64String(signature)}");
        return ValueTask.CompletedTask;
    }

    private string TextToSign(HttpRequestMessage request)
    {
        var content = request.Content?.Headers;
        var length = content?.ContentLength is > 0 and var bytes ? bytes.ToString(CultureInfo.InvariantCulture) : string.Empty;

        // Lines without a name: encoding, language, length, MD5, type, date, the four conditions, range. The store
        // sends only those that are filled in here.
        var text = new StringBuilder(512)
            .Append(request.Method.Method)
            .Append("\n\n\n")
            .Append(length)
            .Append("\n\n")
            .Append(content?.ContentType?.ToString())
            .Append("\n\n\n")
            .Append(Header(request, "If-Match"))
            .Append('\n')
            .Append(Header(request, "If-None-Match"))
            .Append("\n\n\n");
        foreach (var header in request.Headers.Where(static header => header.Key.StartsWith("x-ms-", StringComparison.Ordinal)).OrderBy(static header => header.Key, StringComparer.Ordinal))
        {
            text.Append(header.Key).Append(':').Append(header.Value.Single()).Append('\n');
        }

        var url = request.RequestUri!;
        text.Append('/').Append(_account).Append(url.AbsolutePath);
        foreach (var parameter in url.Query.TrimStart('?').Split('&', StringSplitOptions.RemoveEmptyEntries).Order(StringComparer.Ordinal))
        {
            var equals = parameter.IndexOf('=', StringComparison.Ordinal);
            text.Append('\n').Append(parameter.AsSpan(0, equals)).Append(':').Append(Uri.UnescapeDataString(parameter[(equals + 1)..]));
        }

        return text.ToString();
    }

    private static string Header(HttpRequestMessage request, string name) =>
        request.Headers.NonValidated.TryGetValues(name, out var values) ? values.ToString() : string.Empty;
}
