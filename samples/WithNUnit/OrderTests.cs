using Confluent.Kafka;
using NUnit.Framework;
using Tansu.Testing;

namespace WithNUnit;

/// <summary>The tests run side by side, each with a broker of its own.</summary>
[Parallelizable(ParallelScope.All)]
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
public sealed class OrderTests
{
    private TansuBroker _kafka = null!;

    [SetUp]
    public async Task StartBroker() => _kafka = await TansuBroker.StartAsync();

    [TearDown]
    public async Task StopBroker() => await _kafka.DisposeAsync();

    [Test]
    public async Task An_order_waits_for_a_broker_that_hangs()
    {
        await _kafka.CreateTopicAsync("orders");
        using var producer = new ProducerBuilder<Null, string>(_kafka.ClientSettings()).Build();

        _kafka.Pause();
        producer.Produce("orders", new() { Value = "tea" });
        Assert.That(await _kafka.ReadRecordsAsync("orders"), Is.Empty);
        _kafka.Recover();

        var orders = await _kafka.WaitForRecordsAsync("orders", count: 1);
        Assert.That(orders.Single().Value, Is.EqualTo("tea"));
    }

    [Test]
    public async Task An_order_is_gone_after_a_day()
    {
        await _kafka.CreateTopicAsync("orders", configs: new Dictionary<string, string> { ["retention.ms"] = "86400000" });
        using var producer = new ProducerBuilder<Null, string>(_kafka.ClientSettings()).Build();
        await producer.ProduceAsync("orders", new() { Value = "tea" });

        await _kafka.AdvanceTimeAsync(TimeSpan.FromHours(23));
        Assert.That(await _kafka.ReadRecordsAsync("orders"), Has.Exactly(1).Items);

        await _kafka.AdvanceTimeAsync(TimeSpan.FromHours(2));
        Assert.That(await _kafka.ReadRecordsAsync("orders"), Is.Empty);
    }
}
