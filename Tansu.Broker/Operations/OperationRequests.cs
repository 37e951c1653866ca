using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Operations;

/// <summary>Finds operations in the requests for configurations, and gives them to the service.</summary>
internal sealed class OperationRequests(
    ClusterAccess access,
    TopicAccess topics,
    GroupAccess groups,
    LagWatch lags,
    OperationJobs jobs,
    ISurveyor? surveyor)
{
    /// <summary>Creates the service for one request.</summary>
    public OperationService ServiceFor(RequestContext context, bool mayStartChange) =>
        new(access, topics, groups, lags, jobs, surveyor, context, mayStartChange);

    /// <summary>Answers an operation, or tells how far a change is; null if the request has no operation.</summary>
    public async Task<DescribeConfigsResponse?> TryDescribeAsync(
        RequestContext context, DescribeConfigsRequest request)
    {
        if (request.Resources is not [{ ResourceType: OperationForm.OperationType or OperationForm.TablesType } one])
        {
            return null;
        }

        var isPoll = one.ResourceType == OperationForm.TablesType;
        var (answer, error) = await AnswerAsync(
            ServiceFor(context, mayStartChange: false),
            () => isPoll
                ? new(new ListTables(), Guid.Empty)
                : OperationForm.CallOf(one.ResourceName, one.ConfigurationKeys));
        var result = new DescribeConfigsResponse.DescribeConfigsResult
        {
            ErrorCode = error?.Code ?? ErrorCode.None,
            ErrorMessage = error?.Message,
            ResourceType = one.ResourceType,
            ResourceName = one.ResourceName,
            Configs = answer is null ? []
                : isPoll ? OperationForm.ItemsOf((TableStatus[])answer.Report!)
                : OperationForm.ItemsOf(answer),
        };
        return new() { Results = [result] };
    }

    /// <summary>Starts an operation that changes the cluster; null if the request has none.</summary>
    public async Task<IncrementalAlterConfigsResponse?> TryStartAsync(
        RequestContext context, IncrementalAlterConfigsRequest request)
    {
        if (request is not { ValidateOnly: false, Resources: [{ ResourceType: OperationForm.OperationType } one] })
        {
            return null;
        }

        var (_, error) = await AnswerAsync(
            ServiceFor(context, mayStartChange: true),
            () => OperationForm.CallOf(one.ResourceName, [.. one.Configs.Select(static item => item.Value ?? "")])
                is { Operation.Changes: true } call ? call : throw new FormatException("the operation is read-only"));
        var result = new IncrementalAlterConfigsResponse.AlterConfigsResourceResponse
        {
            ErrorCode = error?.Code ?? ErrorCode.None,
            ErrorMessage = error?.Message,
            ResourceType = one.ResourceType,
            ResourceName = one.ResourceName,
        };
        return new() { Responses = [result] };
    }

    private static async Task<(OperationAnswer? Answer, KafkaError? Error)> AnswerAsync(
        OperationService service, Func<OperationCall> read)
    {
        OperationCall? call = null;
        try
        {
            return (await service.AnswerAsync(call = read()), null);
        }
        catch (FormatException malformed) when (call is null)
        {
            return (null, new(ErrorCode.InvalidRequest, malformed.Message));
        }
        catch (KafkaClientException refusal)
        {
            return (null, refusal.Error);
        }
    }
}
