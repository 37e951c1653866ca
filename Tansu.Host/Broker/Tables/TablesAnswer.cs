using System.Buffers;
using System.Text;
using System.Text.Json;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Engine.Lake;
using Tansu.Host.Access;
using Tansu.Host.Commands;
using Tansu.Host.Requests;

namespace Tansu.Host.Tables;

/// <summary>
/// Sends the status of tables as the configurations of a DescribeConfigs resource, for `tansu lake status` and the
/// console. Each value is a table in JSON. See docs/decisions/0012-dumps-through-describe-configs.md.
/// </summary>
internal static class TablesAnswer
{
    /// <summary>The type of the resource. Kafka's own types are powers of two.</summary>
    public const sbyte ResourceType = 87;

    /// <summary>The most memory of a table in the response.</summary>
    private const long TableBytes = 8 * 1024;

    /// <summary>Lists the tables of the topics whose configurations the client may read.</summary>
    public static async Task<DescribeConfigsResponse.DescribeConfigsResult> MakeAsync(
        TopicAccess access, RequestContext context, string name, CancellationToken cancellationToken)
    {
        var tables = await access.TablesAsync(context, Operation.DescribeConfigs);
        await access.Messages.HoldResponseAsync(context, tables.Select(static _ => TableBytes), cancellationToken);
        return new()
        {
            ErrorCode = ErrorCode.None,
            ResourceType = ResourceType,
            ResourceName = name,
            Configs = Array.ConvertAll(
                tables, static table => new DescribeConfigsResponse.DescribeConfigsResourceResult { Name = "table", Value = JsonOf(table) }),
        };
    }

    private static string JsonOf(TableHealth table)
    {
        var (buffer, report) = (new ArrayBufferWriter<byte>(), table.Report);
        using (var json = new Utf8JsonWriter(buffer))
        {
            json.WriteStartObject();
            json.WriteString("topic", table.Topic.Name);
            json.WriteString("format", table.Config.LakeFormat);
            json.WriteString("mode", table.Config.LakeUpserts ? "upsert" : "append");
            json.WriteString("location", report.TableLake.Length > 0 ? $"{report.TableLake}/{table.Topic.Name}" : null);
            json.WriteNumberOrNull("broker", table.WriterId);
            json.WriteNumber("lag", table.Lag);
            json.WriteNumber("rows", report.TableRows);
            json.WriteNumber("files", report.TableFiles);
            json.WriteNumber("bytes", report.TableBytes);
            json.WriteNumber("deadLetters", report.TableDeadLetters);
            json.WriteNumber("expiredLag", table.ExpiredLag);
            json.WriteNumber("missedOffsets", report.TableMissed);
            json.WriteNumberOrNull("lastCommitMs", report.TableCommitMs > 0 ? report.TableCommitMs : null);
            json.WriteString("problem", table.Problem);
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(buffer.WrittenSpan);
    }
}
