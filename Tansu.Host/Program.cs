using System.Diagnostics;
using Tansu.Broker.Settings;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Host;
using Tansu.Host.Health;
using Tansu.Host.KafkaConfig;
using Tansu.Tool;
using Tansu.Tool.KafkaTools;
using Tansu.Tool.Perf;
using Tansu.Tool.Records;
using Tansu.Tool.Resending;
using Tansu.Tool.Stores;
using Tansu.Tool.Terminal;

var startedAt = Stopwatch.GetTimestamp();
ThisProcess.WriteUtf8();
var version = ProgramVersion.Text;
if (args is ["health"])
{
    return HealthCheck.Run(Console.Out);
}

if (args is ["kafka-tool", not ImageStart.Tool and var tool, ..])
{
    return await KafkaTool.RunHereAsync(tool, args[2..], version).ConfigureAwait(false);
}

string folder;
try
{
    folder = Environment.CurrentDirectory;
}
catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
{
    Warn("tansu: the working directory was deleted or is inaccessible; change to another one");
    return 1;
}

if (TrialBroker.IsThisProcess)
{
    // A `.env` file may have the settings of a real broker. No such file can lie below the program's own.
    folder = Environment.ProcessPath!;
    TrialBroker.EndWithParent();
}

KafkaImport? kafka = null;
Command command;
try
{
    var isImage = args is ["kafka-tool", ImageStart.Tool, ..];
    if (isImage)
    {
        ImageStart.Prepare(args[2..]);
    }

    command = CommandLine.ParseHere(
        isImage ? [] : args, version, folder, Warn, given => (kafka = new(given, isImage)).Variables);
}
catch (KafkaConfigException failure)
{
    Array.ForEach(failure.Message.Split('\n'), static line => Warn($"tansu: {line}"));
    return 2;
}

ProcessSecrets.Erase(BrokerFlags.AdminPasswordVariable);
if (command is not (Command.Print or Command.Refuse or Command.RunBroker))
{
    // The tool prints names that any client of the cluster may have chosen.
    Console.SetOut(new EscapingWriter(Console.Out));
    Console.SetError(new EscapingWriter(Console.Error));
}

switch (command)
{
    case Command.Print print:
        // Scripts read the one line of --version.
        Console.Out.WriteLine(args is ["version"]
            ? $"{print.text}\ncommit {ProgramVersion.Commit}"
            : Screen.FitHelp(print.text, Screen.ColumnsOf(Console.Out)));
        if (args is ["version"] && OpenSsl.Version is { } openSsl)
        {
            Console.Out.WriteLine($"openssl {openSsl}");
        }

        return 0;
    case Command.Refuse refusal:
        Console.Error.WriteLine(refusal.text);
        return refusal.exitCode;
    case Command.RunBroker broker:
        Publish(broker.dotEnv);
        return await BrokerCommand.RunAsync(broker.options, kafka!, version, startedAt).ConfigureAwait(false);
    case Command.VerifyStore verify:
        Publish(verify.dotEnv);
        return await VerifyStoreCommand.RunAsync(
            verify.storageEngine, verify.rounds, verify.json, Console.Out, Console.Error, verify.dataStore).ConfigureAwait(false);
    case Command.CheckStore check:
        Publish(check.dotEnv);
        return await CheckCommand.RunAsync(check.storageEngine, check.task, Terminal(), Console.Out, Console.Error)
            .ConfigureAwait(false);
    case Command.UseStores { task: StoreTask.TryCluster tried } trial:
        Publish(trial.dotEnv);
        return await Interruption.RunUntilStoppedAsync(
            new TrialCommand(tried.trial, new(Console.Out, Console.Error, trial.json), version).RunAsync);
    case Command.UseStores stores:
        Publish(stores.dotEnv);
        return await Interruption.RunUntilStoppedAsync(
            stop => StoreCommand.RunAsync(
                stores.task, stores.json, Terminal(), Console.Out, Console.Error, stop)).ConfigureAwait(false);
    case Command.DumpStore dump:
        Publish(dump.dotEnv);
        return await Interruption.RunUntilStoppedAsync(
            stop => DumpCommand.RunAsync(dump.storageEngine, dump.task, Console.Out, Console.Error, stop)).ConfigureAwait(false);
    case Command.UseCluster { task: ClientTask.ProduceRecords or ClientTask.ConsumeRecords or ClientTask.GetKey } cat:
        return await CatCommand.RunHereAsync(cat.settings, cat.task, version).ConfigureAwait(false);
    case Command.UseCluster { task: ClientTask.ResendRecords resend } cat:
        return await ResendProcess.RunAsync(cat.settings, resend.Item, version, Watcher()).ConfigureAwait(false);
    case Command.UseCluster { task: ClientTask.Measure measure } perf:
        return await Interruption.RunUntilStoppedAsync(
            stop => PerfCommand.RunAsync(perf.settings, measure.Item, version, Console.Out, Console.Error, stop)).ConfigureAwait(false);
    case Command.UseCluster use:
        return await ClusterCommand.RunAsync(use.settings, use.task, version, Console.Out, Console.Error, Watcher())
            .ConfigureAwait(false);
    default:
        return 2;
}

static void Warn(string line) => Console.Error.WriteLine(ControlCharacters.EscapeLine(line));

static TextReader? Terminal() => Console.IsInputRedirected ? null : Console.In;

// A script that has only redirected its errors must not wait at a question that nobody sees.
static TextReader? Watcher() => Console.IsErrorRedirected ? null : Terminal();

// Puts the variables of the `.env` file into the process's environment, because libraries read it themselves (the S3
// client its credentials).
static void Publish(IReadOnlyDictionary<string, string> dotEnv)
{
    foreach (var (name, value) in dotEnv)
    {
        ThisProcess.SetVariable(name, value);
    }
}
