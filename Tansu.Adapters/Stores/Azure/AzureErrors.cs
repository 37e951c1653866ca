namespace Tansu.Adapters.Stores;

/// <summary>
/// Translates Azure's refusals into a meaning and a remedy
/// (https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes).
/// </summary>
internal static class AzureErrors
{
    /// <summary>
    /// Clocks that differ by more than this are reported as the cause of a refusal. Azure refuses signatures that are
    /// too old or too young.
    /// </summary>
    private static readonly TimeSpan MaxSkew = TimeSpan.FromMinutes(14);

    public static ObjectServerException Of(HttpResponseMessage response, AzureSettings settings)
    {
        var status = (int)response.StatusCode;
        var code = response.Headers.TryGetValues("x-ms-error-code", out var codes) ? codes.First() : string.Empty;
        return new ObjectServerException(status, FaultOf(status, code), Describe(response, code, settings))
        {
            Code = code,
            RequestId = response.Headers.TryGetValues("x-ms-request-id", out var ids) ? ids.First() : null,
        };
    }

    private static S3Fault FaultOf(int status, string code) => (status, code) switch
    {
        (_, "BlobNotFound") => S3Fault.NoKey,

        // The condition of the request decides which of these codes Azure returns.
        (_, "BlobAlreadyExists" or "ConditionNotMet" or "TargetConditionNotMet") => S3Fault.ConditionFailed,
        (_, "InvalidRange") => S3Fault.NoRange,

        // A 404 without a code comes from a proxy, which knows nothing of the store's objects.
        (404, "") => S3Fault.Unsure,
        (501, _) => S3Fault.NotImplemented,
        (409 or 412, _) when IsFinalConflict(code) => S3Fault.Denied,
        _ when HttpStatuses.IsFinal(status) || HttpStatuses.IsRedirect(status) => S3Fault.Denied,
        _ => S3Fault.Unsure,
    };

    /// <summary>Whether a blob or container is in a state that only an operator can change.</summary>
    private static bool IsFinalConflict(string code) =>
        code is "ContainerBeingDeleted" or "ContainerDisabled" or "PublicAccessNotPermitted" or "LeaseIdMissing"
            or "BlobImmutableDueToPolicy" or "BlobImmutableDueToLegalHold" or "BlobArchived" or "BlobBeingRehydrated"
            or "BlobUsesCustomerSpecifiedEncryption" or "InvalidBlobType" or "PathConflict" or "DirectoryIsNotEmpty";

    private static string Describe(HttpResponseMessage response, string code, AzureSettings settings) => code switch
    {
        "ContainerNotFound" => $"container {settings.Container} does not exist in account {settings.Account}; create it, or correct the name.",
        "ContainerBeingDeleted" =>
            $"container {settings.Container} is being deleted; wait until it is gone and recreate it, or use another "
            + "one.",
        "AuthenticationFailed" when response.Headers.Date is { } date && (date - DateTimeOffset.UtcNow).Duration() > MaxSkew =>
            $"the clock skew between this machine and {settings.Where} is too large; synchronize the system clock.",
        "InvalidAuthenticationInfo" when settings.Credential is AzureIdentity =>
            $"{settings.Where} rejected the token; check that the identity and the account belong to the same tenant.",
        "AuthenticationFailed" or "InvalidAuthenticationInfo" or "NoAuthenticationInformation" =>
            $"{settings.Where} rejected the credentials; check that AZURE_STORAGE_KEY is a key of account "
            + $"{settings.Account}, or that the shared access signature has not expired.",
        "KeyBasedAuthenticationNotPermitted" =>
            $"account {settings.Account} does not allow Shared Key authorization; use an identity (AZURE_CLIENT_ID and "
            + "AZURE_FEDERATED_TOKEN_FILE, or a managed identity).",
        "AuthorizationPermissionMismatch" or "UnauthorizedBlobOverwrite" or "AuthorizationResourceTypeMismatch" =>
            $"access to container {settings.Container} is denied; an identity needs the role Storage Blob Data "
            + "Contributor, and a shared access signature needs read, create, write, delete and list permissions.",
        "AuthorizationFailure" or "AuthorizationSourceIPMismatch" =>
            $"account {settings.Account} denied access from this machine; check AZURE_STORAGE_KEY (or the credentials "
            + "that you use instead) and the account's network rules.",
        "BlobImmutableDueToPolicy" or "BlobImmutableDueToLegalHold" =>
            $"container {settings.Container} has an immutability policy or a legal hold, which prevents overwrites and "
            + "deletes; use another container.",
        "ServerBusy" => $"{settings.Where} is overloaded ({code}).",
        _ =>
            $"{settings.Where} returned HTTP {(int)response.StatusCode} {code} "
            + $"({response.ReasonPhrase?.ReplaceLineEndings(" ").TrimEnd('.')}).",
    };
}
