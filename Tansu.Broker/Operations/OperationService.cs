using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine.Lake;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Broker.Operations;

/// <summary>
/// Carries out Tansu's own operations for one request of the tool or of the console, within the client's ACLs and the
/// memory for responses.
/// </summary>
/// <param name="access">The cluster.</param>
/// <param name="topics">The topics.</param>
/// <param name="groups">The groups.</param>
/// <param name="lags">The time lags of groups.</param>
/// <param name="jobs">The operations that outlast their requests.</param>
/// <param name="surveyor">Asks all brokers; null for a broker that answers no surveys.</param>
/// <param name="context">The request.</param>
/// <param name="mayStartChange">Whether the request may start a change. Otherwise it can only follow one.</param>
internal sealed class OperationService(
    ClusterAccess access,
    TopicAccess topics,
    GroupAccess groups,
    LagWatch lags,
    OperationJobs jobs,
    ISurveyor? surveyor,
    RequestContext context,
    bool mayStartChange)
{
    /// <summary>The memory of a record of the audit trail in a response, without its texts.</summary>
    private const int AuditRecordBytes = 600;

    /// <summary>The most memory of a table in a response.</summary>
    private const long TableBytes = 8 * 1024;

    /// <summary>Answers a call with its result, or with the progress of its job.</summary>
    /// <exception cref="KafkaClientException">The operation is refused, or has failed.</exception>
    public async Task<OperationAnswer> AnswerAsync(OperationCall call)
    {
        // Tools read back what they have written, perhaps through another broker. Surveys need no store, and
        // the list of topics waits for it only briefly.
        if (call.Operation is not (Survey or CloseConnection or ReadLagTimes or ReadTopicPage))
        {
            await access.CatchUpCatalogAsync();
        }

        if (call.Operation.Changes && mayStartChange && await access.IsRequestStaleAsync())
        {
            throw OperationRefusal.Of(ErrorCode.RequestTimedOut, RequestTicket.Reason);
        }

        // A job of many steps outlasts its request, and must not stop halfway when the client hangs up.
        // Pipelined reads of lag times need their tickets to share a read of the log.
        if (call.Operation is not (SetHistoryLength or ReadLagTimes))
        {
            RequestTicket.Exempt();
        }

        // Dumps and the past name all topics and groups. A client with Alter can give itself any other ACL.
        return call.Operation switch
        {
            ReadDump dump =>
                new(await DumpWork.ReadAsync(Enter(Operation.Alter, "a dump").Cluster, access, context, dump)),
            ReadAudit audit =>
                new(await ReadAuditAsync(Enter(Operation.DescribeConfigs, "reading the audit trail"), audit)),
            Survey survey => new(await SurveyAsync(SurveyWork.QuestionOf(survey))),
            CloseConnection close => await CloseAsync(call, Enter(Operation.Alter, "closing a connection"), close),
            ReadLagTimes read => new(await LagWork.ReadAsync(topics, lags, context, read)),
            ReadTopicPage read => new(await new TopicListWork(access, topics, surveyor, context).ReadAsync(read)),
            ReadGroupPage read => new(await new CoordinatorListWork(groups, surveyor, context).ReadAsync(read)),
            ReadTransactionPage read => new(await new CoordinatorListWork(groups, surveyor, context).ReadAsync(read)),
            ResetAndRejoin { Executes: false } => new(new RejoinReport(0)),
            ResetAndRejoin reset => await FollowAsync(
                call, JobOf(call, RejoinWork.Kind, new RejoinWork(groups, topics, context, reset).Prepare(), out _)),
            ListTables => new(await ListTablesAsync()),
            PreviewTable preview => new(await PreviewWork.RunAsync(topics, context, preview)),
            DescribeStandby =>
                new(await StandbyWork.DescribeAsync(Enter(Operation.DescribeConfigs, "reading the standby status"))),
            SwitchStore order => await SwitchAsync(call, order, Enter(Operation.Alter, "a switchover")),
            DetachStandby order => await DetachAsync(call, order, Enter(Operation.Alter, "detaching the standby")),
            PlanErasure => new(await EraseWork.PlanAsync(Enter(Operation.Alter, "an erasure").Cluster)),
            Erase => await EraseAsync(call, Enter(Operation.Alter, "an erasure")),

            // A client that may delete a topic has to know whether that can be undone.
            ReadHistoryLength => new(new HistoryLengthReport((long)access.HistoryLength.TotalMilliseconds)),
            DescribeHistory => await OnHistoryAsync(call, static work => work.DescribeAsync()),
            SetHistoryLength set => await OnHistoryAsync(call, work => work.SetLengthAsync(set)),
            ListDeletedTopics list => await OnHistoryAsync(call, work => work.ListDeletedAsync(list)),
            ReadPastOffsets read => await OnHistoryAsync(call, work => work.ReadOffsetsAsync(read)),
            RestoreTopic restore => await OnHistoryAsync(call, work => work.RestoreAsync(restore)),
            RestoreRecords restore => await OnHistoryAsync(call, work => work.RestoreAsync(restore)),
            UndeleteById undelete => await OnHistoryAsync(call, work => work.UndeleteAsync(undelete)),
            _ => throw new ArgumentOutOfRangeException(nameof(call)),
        };
    }

    private AdminScope Enter(Operation needed, string subject)
    {
        var (admin, denied) = access.EnterCluster(context, needed);
        return admin ?? throw OperationRefusal.Of(denied, $"{subject} needs an ACL for {needed} on the cluster");
    }

    private async Task<AuditReport[]> ReadAuditAsync(AdminScope admin, ReadAudit audit)
    {
        // Looking at the holds adds new forks to the trail. If the store fails, a later look does.
        await ((Task)admin.Cluster.History.Holds.ListAsync(context.ClientGone))
            .WaitAsync(access.Settings.CatchUpTimeout, access.TimeProvider, context.ClientGone)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        AuditRecord[] records = [.. Audit.all(admin.Cluster.Catalog.Trail).TakeLast(audit.Count)];
        await access.Messages.HoldResponseAsync(context, records.Select(BytesOf));
        return Array.ConvertAll(records, static one => new AuditReport(
            one.ChangedAtMs,
            one.Actor.ActingPrincipal,
            one.Actor.ActingAddress,
            one.Change.Action,
            one.Change.Subject,
            one.Change.Details));

        static long BytesOf(AuditRecord one) => AuditRecordBytes + MessageBudget.BytesOf(one.Actor.ActingPrincipal)
            + MessageBudget.BytesOf(one.Change.Subject) + MessageBudget.BytesOf(one.Change.Details);
    }

    private async Task<TableStatus[]> ListTablesAsync()
    {
        var tables = await topics.TablesAsync(context, Operation.DescribeConfigs);
        await access.Messages.HoldResponseAsync(context, tables.Select(static _ => TableBytes));
        return Array.ConvertAll(tables, static table => new TableStatus(
            table.Topic.Name,
            table.Config.LakeFormat,
            LakeRules.modeOf(table.Topic, table.Config),
            TableLocations.Of(table),
            table.WriterId,
            table.Lag,
            table.Report.TableRows,
            table.Report.TableFiles,
            table.Report.TableBytes,
            table.Report.TableDeadLetters,
            table.ExpiredLag,
            table.Report.TableMissed,
            table.Report.TableCommitMs > 0 ? table.Report.TableCommitMs : null,
            table.Problem));
    }

    private Task<SurveyReport> SurveyAsync(SurveyQuestion question)
    {
        var (needed, subject) = SurveyWork.NeedOf(question);
        Enter(needed, subject);
        return new SurveyWork(surveyor, topics, context).RunAsync(question);
    }

    private Task<OperationAnswer> CloseAsync(OperationCall call, AdminScope admin, CloseConnection close)
    {
        Task<object> Start(OperationJob job) => new SurveyWork(surveyor, topics, context).CloseAsync(close);
        return FollowAsync(call, JobOf(call, admin, SurveyWork.Closing, Start, out _));
    }

    private Task<OperationAnswer> DetachAsync(OperationCall call, DetachStandby order, AdminScope admin)
    {
        Task<object> Start(OperationJob job) =>
            DetachWork.RunAsync(admin.Cluster, order, url => access.AuditAsync(context, "detach standby", [(url, "")]));
        return FollowAsync(call, JobOf(call, admin, DetachWork.Kind, Start, out _));
    }

    private async Task<OperationAnswer> EraseAsync(OperationCall call, AdminScope admin)
    {
        var job = JobOf(
            call, admin, EraseWork.Kind, started => EraseWork.RunAsync(admin.Cluster, started), out var isNew);
        if (isNew)
        {
            await access.AuditAsync(context, "erase", [("deleted records", "")]);
        }

        return await FollowAsync(call, job);
    }

    private async Task<OperationAnswer> SwitchAsync(OperationCall call, SwitchStore order, AdminScope admin)
    {
        return order.StoreId != admin.Cluster.StoreId
            ? new(await StandbyWork.DescribeAsync(admin))
            : await FollowAsync(call, JobOf(call, admin, StandbyWork.Kind, Start, out _));

        Task<object> Start(OperationJob job) => Task.Run(() => StandbyWork.SwitchAsync(
            admin.Cluster, order, access.Log, job, to => access.AuditAsync(context, "switch store", [(to, "")])));
    }

    private Task<OperationAnswer> OnHistoryAsync<TReport>(OperationCall call, Func<HistoryWork, Task<TReport>> run)
        where TReport : class
    {
        var admin = Enter(Operation.Alter, "point-in-time recovery");
        var submit = access.SubmitterFor(context);
        return FollowAsync(call, JobOf(call, admin, HistoryWork.Kind, Start, out _));

        Task<object> Start(OperationJob job)
        {
            job.Tell("reading recovery data");
            return Task.Run<object>(async () => await run(new HistoryWork(admin.Cluster, access, submit, job)));
        }
    }

    private OperationJob JobOf(
        OperationCall call, AdminScope admin, JobKind kind, Func<OperationJob, Task<object>> start, out bool isNew) =>
        call.Operation.Changes && admin.Cluster.IsReadOnly
            ? throw OperationRefusal.Of(ReadOnlyStoreException.Reason)
            : JobOf(call, kind, start, out isNew);

    private OperationJob JobOf(
        OperationCall call, JobKind kind, Func<OperationJob, Task<object>> start, out bool isNew) =>
        call.Operation.Changes && !mayStartChange && !jobs.Knows(call)
            ? throw OperationRefusal.Of(ErrorCode.ResourceNotFound, "this broker has not started the change")
            : jobs.GetOrStart(call, kind, start, out isNew) ?? throw OperationRefusal.Of(kind.Crowded);

    private async Task<OperationAnswer> FollowAsync(OperationCall call, OperationJob job)
    {
        await ((Task)job.Report).WaitAsync(job.Kind.Patience, access.TimeProvider, context.ClientGone)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!job.Report.IsCompleted)
        {
            return job.Progress();
        }

        // Remember only changes, so that a request whose response was lost does not make them again.
        if (!call.Operation.Changes)
        {
            jobs.Forget(call);
        }

        if (!job.Report.IsCompletedSuccessfully)
        {
            throw Explain(call.Operation, job.Report.Exception?.InnerException);
        }

        var report = await job.Report;
        await access.Messages.HoldResponseAsync(
            context,
            (report as object[] ?? [report]).Select(static part => MessageBudget.ItemOf(OperationJson.Write(part))));
        return new(report);
    }

    private KafkaClientException Explain(ClusterOperation operation, Exception? failure)
    {
        if (failure is KafkaClientException refusal)
        {
            return refusal.Again();
        }

        if (failure is null or RestoreException or StateFullException or EntryTooLargeException)
        {
            return OperationRefusal.Of(failure?.Message ?? "the broker is shutting down");
        }

        // A store's own words may name its user or access key, so only the log gets them.
        access.Log.Warning("Recovery operation failed: {Kind:l}: {Reason:l}", failure.GetType().Name, failure.Message);
        return OperationRefusal.Of(operation.Changes
            ? "the operation failed: see the broker log for the cause, and `tansu audit` for whether the change was "
                + "made"
            : "the broker cannot read the recovery data: see the broker log for the cause");
    }
}
