#:package Testcontainers.Kafka@4.17.0
#:package Confluent.Kafka@2.16.0
#:property PublishAot=false
#:property TreatWarningsAsErrors=true

// Starts an image with Testcontainers, and prints the result of a write through each kind of listener.
using Confluent.Kafka;
using Microsoft.Extensions.Logging.Abstractions;
using Testcontainers.Kafka;

var builder = new KafkaBuilder(args[0]).WithLogger(NullLogger.Instance);
await using (var plain = builder.Build())
{
    await plain.StartAsync();
    Console.WriteLine($"plain: {await WriteAsync(new() { BootstrapServers = plain.GetBootstrapAddress() })}");
}

await using var secure = builder
    .WithEnvironment("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT")
    .WithEnvironment("KAFKA_LISTENER_NAME_PLAINTEXT_SASL_ENABLED_MECHANISMS", "PLAIN")
    .WithEnvironment(
        "KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_anna=\"right\";")
    .Build();
await secure.StartAsync();
foreach (var password in new[] { "right", "wrong" })
{
    var config = new ProducerConfig
    {
        BootstrapServers = new Uri(secure.GetBootstrapAddress()).Authority,
        SecurityProtocol = SecurityProtocol.SaslPlaintext,
        SaslMechanism = SaslMechanism.Plain,
        SaslUsername = "anna",
        SaslPassword = password,
    };
    Console.WriteLine($"{password}: {await WriteAsync(config)}");
}

static async Task<string> WriteAsync(ProducerConfig config)
{
    var failure = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
    using var producer = new ProducerBuilder<Null, string>(config)
        .SetErrorHandler((_, error) => failure.TrySetResult($"{error.Code}"))
        .Build();
    var written = producer.ProduceAsync("t", new() { Value = "hello" });
    return await Task.WhenAny(written, failure.Task) == written
        ? $"offset {(await written).Offset}"
        : await failure.Task;
}
