using System.Net;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>Writes parts of a consumer group as Kafka does.</summary>
internal static class Groups
{
    /// <summary>The error code of a refusal; NONE if there is no refusal.</summary>
    public static ErrorCode ErrorOf(Microsoft.FSharp.Core.FSharpValueOption<Refusal> refusal) =>
        refusal.IsSome ? Errors.Of(refusal.Value) : ErrorCode.None;

    /// <summary>A client's address as Kafka writes it.</summary>
    public static string HostOf(RequestContext context) =>
        IPEndPoint.TryParse(context.Connection.RemoteAddress, out var endpoint)
            ? $"/{(endpoint.Address.IsIPv4MappedToIPv6 ? endpoint.Address.MapToIPv4() : endpoint.Address)}"
            : $"/{context.Connection.RemoteAddress}";
}
