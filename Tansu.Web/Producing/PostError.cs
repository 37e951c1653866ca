using System.Buffers;
using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Text;
using Tansu.Web.Http;

namespace Tansu.Web.Producing;

/// <summary>The reason why a post failed, with the codes of Confluent's REST Proxy v2.</summary>
/// <param name="Status">The HTTP status.</param>
/// <param name="Code">The <c>error_code</c>.</param>
/// <param name="Message">The cause and the remedy.</param>
internal sealed record PostError(int Status, int Code, string Message)
{
    /// <summary>The media type of all responses.</summary>
    public const string ContentType = "application/vnd.kafka.v2+json";

    /// <summary>Creates an error whose code begins with its status.</summary>
    public PostError(int code, string message)
        : this(code < 1000 ? code : code / 100, code, message)
    {
    }

    /// <summary>A further header line; usually empty.</summary>
    public string Header { get; init; } = "";

    /// <summary>The code of each failed record, which says whether a retry can succeed.</summary>
    public int RecordCode => Status switch
    {
        403 => 40301,
        503 => 50003,
        _ => 50002,
    };

    /// <summary>Creates the error for a post that may succeed later.</summary>
    public static PostError Unavailable(string message) => new(503, 50003, message) { Header = "Retry-After: 1\r\n" };

    /// <summary>Creates the error for a body that is well formed, but has no valid records.</summary>
    public static PostError Invalid(string message) => new(42206, message);

    /// <summary>Translates the error of a partition in a Produce response.</summary>
    public static PostError Of(ErrorCode code, string? reason)
    {
        var message = $"{KafkaError.Of(code, reason)}";
        return code switch
        {
            ErrorCode.TopicAuthorizationFailed => new(40301, message),
            ErrorCode.UnknownTopicOrPartition => new(40402, message),
            ErrorCode.MessageTooLarge => new(413, message),
            ErrorCode.InvalidRecord or ErrorCode.InvalidTopicException => Invalid(message),
            _ => Unavailable(message),
        };
    }

    /// <summary>Makes the response. <paramref name="writeMore"/> adds properties to its object.</summary>
    public HttpAnswer ToAnswer(Action<Utf8JsonWriter>? writeMore = null)
    {
        var write = JsonOutput.ObjectOf(json =>
        {
            json.WriteNumber("error_code", Code);
            json.WriteString("message", Message);
            writeMore?.Invoke(json);
        });
        var body = JsonOutput.Into(new ArrayBufferWriter<byte>(), write, JsonOutput.Relaxed).WrittenSpan.ToArray();
        return new($"{Status}", body) { ContentType = ContentType, Header = Header };
    }
}
