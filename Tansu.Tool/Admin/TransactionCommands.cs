using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;
using DescribedTransaction = Tansu.Codec.Messages.DescribeTransactionsResponse.TransactionStateData;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu transaction`.</summary>
internal sealed class TransactionCommands(KafkaClient client, CommandOutput output)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed completely.</exception>
    public Task RunAsync(TransactionTask task, CancellationToken cancellationToken) => task switch
    {
        TransactionTask.ListTransactionalIds list => ListAsync(list.states, cancellationToken),
        TransactionTask.AbortTransactions abort => AbortAsync(abort.transactionalIds, cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    private async Task ListAsync(string[] states, CancellationToken cancellationToken) =>
        Write(await _admin.ListTransactionsAsync(states, cancellationToken));

    /// <summary>Lists transactional ids.</summary>
    public void Write(DescribedTransaction[] transactions)
    {
        var table = new TextTable("TRANSACTIONAL ID", "STATE", "PRODUCER", "EPOCH", "OPEN FOR", "PARTITIONS");
        foreach (var transaction in transactions)
        {
            table.Add(
                transaction.TransactionalId,
                transaction.TransactionState,
                Number(transaction.ProducerId),
                Number(transaction.ProducerEpoch),
                OpenMs(transaction) is { } openMs ? $"{Number(openMs / 1000)}s" : null,
                string.Join(' ', Array.ConvertAll(transaction.Topics, topic => $"{topic.Topic}:{string.Join(',', topic.Partitions)}")));
        }

        output.Table(table);
        output.Document(json => json.WriteObjects("transactions", transactions, transaction =>
        {
            json.WriteString("transactionalId", transaction.TransactionalId);
            json.WriteString("state", transaction.TransactionState);
            json.WriteNumber("producerId", transaction.ProducerId);
            json.WriteNumber("producerEpoch", transaction.ProducerEpoch);
            json.WriteNumber("timeoutMs", transaction.TransactionTimeoutMs);
            json.WriteNumberOrNull("openMs", OpenMs(transaction));
            json.WriteObjects("topics", transaction.Topics, topic =>
            {
                json.WriteString("topic", topic.Topic);
                json.WriteNumbers("partitions", topic.Partitions);
            });
        }));
    }

    // A transaction that has ended keeps its start time.
    private long? OpenMs(DescribedTransaction transaction) =>
        transaction is { TransactionState: "Ongoing" or "PrepareCommit" or "PrepareAbort", TransactionStartTimeMs: >= 0 and var startMs }
            ? Math.Max(0, client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() - startMs)
            : null;

    private async Task AbortAsync(string[] transactionalIds, CancellationToken cancellationToken)
    {
        var outcomes = new List<Outcome<string>>();
        foreach (var transactionalId in transactionalIds)
        {
            try
            {
                await _admin.AbortTransactionAsync(transactionalId, cancellationToken);
                outcomes.Add(new(transactionalId, null));
            }
            catch (KafkaClientException failure) when (failure.Error is not null || outcomes.Count > 0)
            {
                outcomes.Add(new(transactionalId, failure.Error ?? new KafkaError(failure.Code, failure.Message)));
            }
        }

        Report.Write(output, "transaction", [.. outcomes], "aborted");
    }
}
