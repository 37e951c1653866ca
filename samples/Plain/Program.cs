using Confluent.Kafka;
using Tansu.Testing;

// With a directory as the argument, the records of earlier runs are still there.
await using var kafka = await TansuBroker.StartAsync(new() { DataDirectory = args.FirstOrDefault() });

foreach (var compression in Enum.GetValues<CompressionType>())
{
    var config = new ProducerConfig { BootstrapServers = kafka.BootstrapServers, CompressionType = compression };
    using var producer = new ProducerBuilder<string, string>(config).Build();
    await producer.ProduceAsync("letters", new() { Key = compression.ToString(), Value = new string('a', 1000) });
}

await kafka.RestartAsync();

foreach (var record in await kafka.ReadRecordsAsync("letters"))
{
    Console.WriteLine($"{record.Offset} {record.Key}: {record.Value?.Length} letters");
}
