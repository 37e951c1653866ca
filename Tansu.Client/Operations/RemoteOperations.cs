using Tansu.Codec;
using Tansu.Codec.Messages;
using Resource = Tansu.Codec.Messages.DescribeConfigsRequest.DescribeConfigsResource;

namespace Tansu.Client.Operations;

/// <summary>Sends operations to any broker of a cluster.</summary>
internal sealed class RemoteOperations(KafkaClient client)
{
    /// <summary>Asks for the result or the progress of a call.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, has failed, or lacks the operation.</exception>
    public async Task<OperationAnswer> AskAsync(OperationCall call, CancellationToken cancellationToken)
    {
        try
        {
            return await client.RetryAsync(token => AskOnceAsync(call, token), cancellationToken);
        }
        catch (Exception failure) when (
            failure is FormatException or KafkaClientException { Code: ErrorCode.InvalidRequest })
        {
            const string reason = "it is not Tansu, or is an older version";
            throw call.Operation switch
            {
                ReadDump => new KafkaClientException(
                    $"the broker does not support dumps: {reason}", isRetriable: false),
                Erase => new($"the broker does not support erasure: {reason}", isRetriable: false),
                ReadAudit => new($"the broker keeps no audit trail: {reason}", isRetriable: false),
                ListTables => new($"the broker does not support tables: {reason}", isRetriable: false),
                ResetAndRejoin => new(
                    $"the broker does not support --rejoin: {reason}. "
                        + "Stop the consumers, and run the command without --rejoin",
                    isRetriable: false),
                DescribeHistory or SetHistoryLength or ListDeletedTopics or ReadPastOffsets or RestoreTopic
                    or RestoreRecords =>
                    new(new KafkaError(ErrorCode.UnsupportedVersion, "the broker does not support point-in-time "
                        + $"recovery: {reason}")),
                _ => new(new KafkaError(
                    ErrorCode.UnsupportedVersion, $"the broker does not support this operation: {reason}")),
            };
        }
    }

    private static async Task<DescribeConfigsResponse.DescribeConfigsResult> DescribeAsync(
        KafkaConnection connection, Resource resource, CancellationToken cancellationToken)
    {
        var response = await connection.AskAsync(
            new DescribeConfigsRequest { Resources = [resource] }, cancellationToken);
        return response.Results is [var result] ? result : throw new FormatException("the response has no result");
    }

    private static async Task StartAsync(
        KafkaConnection connection, Resource resource, CancellationToken cancellationToken)
    {
        var started = new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = resource.ResourceType,
            ResourceName = resource.ResourceName,
            Configs = Array.ConvertAll(resource.ConfigurationKeys!, static piece =>
                new IncrementalAlterConfigsRequest.AlterableConfig { Name = "operation", Value = piece }),
        };
        var response = await connection.AskAsync(
            new IncrementalAlterConfigsRequest { Resources = [started] }, cancellationToken);
        Array.ForEach(response.Responses, static result => KafkaError.ThrowIf(result.ErrorCode, result.ErrorMessage));
    }

    private async Task<OperationAnswer> AskOnceAsync(OperationCall call, CancellationToken cancellationToken)
    {
        // A job is known only to its broker, so these requests share a connection. A group's coordinator always has
        // the group's latest state, so it knows best for how long the group has made no progress.
        var connection = call.Operation is ReadLagTimes read
            ? await client.CoordinatorAsync(CoordinatorType.Group, read.Group, cancellationToken)
            : await client.AnyAsync(cancellationToken);
        var resource = OperationForm.ResourceOf(call);
        var result = await DescribeAsync(connection, resource, cancellationToken);
        if (result.ErrorCode == ErrorCode.ResourceNotFound && call.Operation.Changes)
        {
            await StartAsync(connection, resource, cancellationToken);
            result = await DescribeAsync(connection, resource, cancellationToken);
        }

        KafkaError.ThrowIf(result.ErrorCode, result.ErrorMessage);
        return OperationForm.AnswerOf(call.Operation, result.Configs);
    }
}
