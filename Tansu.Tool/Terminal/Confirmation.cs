using Tansu.Client;
using Tansu.CommandLine;

namespace Tansu.Tool.Terminal;

/// <summary>The change that a command would make.</summary>
/// <param name="Action">The change as an order, such as `delete topic orders`.</param>
/// <param name="Losses">The parts of the change that cannot be undone, as sentences; empty if it can be undone.</param>
internal sealed record ChangePlan(string Action, params string[] Losses)
{
    /// <summary>Further sentences for a dry run.</summary>
    public string[] Notes { get; init; } = [];

    /// <summary>Awaits a detail for a plan; null if the broker refuses it.</summary>
    public static async Task<T?> UnlessRefusedAsync<T>(Task<T> request)
        where T : class
    {
        try
        {
            return await request;
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            return null;
        }
    }
}

/// <summary>Decides whether a command makes a change that cannot be undone.</summary>
/// <param name="consent">The user's flags.</param>
/// <param name="answers">The user's terminal; null in a script.</param>
/// <param name="output">Gets the plan, the warning and the failure.</param>
/// <param name="errors">Gets the question.</param>
internal sealed class Confirmation(Consent consent, TextReader? answers, CommandOutput output, TextWriter errors)
{
    private const string DryRunEnd = "Nothing was changed. To apply, rerun without --dry-run.";

    /// <summary>For a command that has shown its plan itself. A script needs `--execute`.</summary>
    public async Task<bool> AgreesAsync(CancellationToken cancellationToken)
    {
        if (consent.IsWithheld)
        {
            output.Line(DryRunEnd);
            return false;
        }

        // With JSON the user has not seen the plan yet.
        return consent.IsGiven || await AskAsync(output.IsJson ? null : answers, cancellationToken);
    }

    /// <summary>
    /// For a command for a cluster: shows the plan of a dry run, asks at a terminal, and warns in a script. A dry run
    /// never sends the command's request, so that no broker can take it for an order.
    /// </summary>
    /// <param name="planAsync">Finds the plan, and changes nothing. The result is null for a harmless command.</param>
    /// <param name="cancellationToken">Ends the waiting.</param>
    public async Task<bool> GoesOnAsync(Func<Task<ChangePlan?>> planAsync, CancellationToken cancellationToken)
    {
        var plan = consent.IsGiven ? null : await planAsync();
        if (consent.IsWithheld)
        {
            Show(plan ?? new ChangePlan("change nothing"));
            return false;
        }

        return !Warn(plan) || answers is null || await AskAsync(answers, cancellationToken);
    }

    /// <summary>
    /// For a command whose arguments do not show what it changes: always asks, even if the change can be undone. A
    /// script needs `--execute`.
    /// </summary>
    public async Task<bool> RequireAsync(Func<Task<ChangePlan>> planAsync, CancellationToken cancellationToken)
    {
        if (consent.IsGiven)
        {
            return true;
        }

        var plan = await planAsync();
        if (consent.IsWithheld)
        {
            Show(plan);
            return false;
        }

        if (!Warn(plan))
        {
            output.Notice($"this will {plan.Action}");
            Array.ForEach(plan.Notes, note => output.Notice($"  {note}"));
        }

        return await AskAsync(answers, cancellationToken);
    }

    /// <summary>Fails a script that has only planned a change, unless it has asked for a dry run.</summary>
    public void FailIfPending()
    {
        if (consent.IsAsked && answers is null && output is { HasPendingChange: true, HasFailed: false })
        {
            output.Fail("nothing was changed; use --execute to apply the plan, or --dry-run to only show it");
        }
    }

    /// <summary>Names the losses of a plan on standard error. Returns whether there are any.</summary>
    public bool Warn(ChangePlan? plan)
    {
        if (plan is not { Losses.Length: > 0 })
        {
            return false;
        }

        output.Notice($"warning: this cannot be undone: {plan.Action}");
        Array.ForEach(plan.Losses, loss => output.Notice($"  {loss}"));
        return true;
    }

    private void Show(ChangePlan plan)
    {
        output.Line($"Would {plan.Action}." + (plan.Losses.Length > 0 ? " This cannot be undone:" : ""));
        Array.ForEach(plan.Losses, loss => output.Line($"  {loss}"));
        Array.ForEach(plan.Notes, output.Line);
        output.Line(DryRunEnd);
        output.Document(json =>
        {
            json.WriteBoolean("executed", false);
            json.WriteString("action", plan.Action);
            json.WriteStrings("losses", plan.Losses);
            json.WriteStrings("notes", plan.Notes);
        });
    }

    private async Task<bool> AskAsync(TextReader? terminal, CancellationToken cancellationToken)
    {
        if (terminal is not null)
        {
            await errors.WriteAsync("Type yes to continue: ");

            // A terminal's reader blocks and heeds no token, so another thread waits for the line.
            var line = await Task.Run(terminal.ReadLine, cancellationToken).WaitAsync(cancellationToken);
            if (line?.Trim().ToUpperInvariant() is "YES" or "Y")
            {
                return true;
            }
        }

        output.Fail("nothing was changed; use --execute to apply the plan without confirmation");
        return false;
    }
}
