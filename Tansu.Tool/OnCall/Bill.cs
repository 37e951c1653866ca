using System.Globalization;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.OnCall;

/// <summary>A month's bill at the user's prices, and the setting that would save most.</summary>
internal sealed class Bill(SurveyReport report, GivenPrice[] prices)
{
    /// <summary>A smaller saving in a month is not worth its drawback.</summary>
    private const double LeastDollars = 1;

    /// <summary>A shorter measurement may include a broker's startup, and misses its periodic requests.</summary>
    private const long LeastMeasuredMs = 5 * 60_000;

    private readonly CostReport[] _items =
    [
        .. from cost in report.Costs
           let given = Array.FindLast(prices, price => price.PriceName == cost.PriceName)
           where given is not null || cost.Price > 0
           select given is null ? cost : cost with { Price = given.Dollars, Source = "given" },
    ];

    /// <summary>Writes the bill, or that it is too early for one. With <paramref name="force"/>, it never is.</summary>
    public void Write(CommandOutput output, bool force)
    {
        if (!force && report.MeasuredMs < LeastMeasuredMs)
        {
            WriteTooEarly(output);
            return;
        }

        var total = _items.Sum(static item => item.Dollars);
        var best = report.Savings.Where(saving => DollarsOf(saving) >= LeastDollars).MaxBy(DollarsOf);
        var table = new TextTable("ITEM", "PER MONTH", "DOLLARS", "PRICE", "PRICE LIST");
        foreach (var item in _items)
        {
            var isRequests = item.Unit == "thousand";
            var price = $"{item.PriceName}={Text(item.Price, "0.########")} per {(isRequests ? "1,000" : item.Unit)}";
            var usage = isRequests ? Text(item.Quantity * 1000, "N0") : $"{Text(item.Quantity, "0.###")} {item.Unit}";
            table.Add(item.Item, usage, Text(item.Dollars), price, item.Source);
        }

        output.Table(table);
        output.Line($"${Text(total)} per 30 days, extrapolated from the last {ValueText.Age(report.MeasuredMs)} on "
            + $"{SurveyText.Brokers(report)}. Excludes compute, database servers and lake requests.");
        output.Line(best is null
            ? "No setting would save $1 or more."
            : $"Largest saving, up to ${Text(DollarsOf(best))}: {best.Setting}. {best.Drawback}");
        output.Document(json =>
        {
            json.WriteBrokers(report);
            json.WriteNumber("measuredMs", report.MeasuredMs);
            json.WriteNumber("dollars", total);
            json.WriteReport("items", _items);
            json.WriteReport("saving", best);
            json.WriteNumber("savedDollars", best is null ? 0 : DollarsOf(best));
        });
    }

    private static string Text(double number, string format = "0.00") =>
        number.ToString(format, CultureInfo.InvariantCulture);

    private void WriteTooEarly(CommandOutput output)
    {
        output.Line("It is too early for an estimate, since a broker has just started. Try again once all have run "
            + "for 7 minutes, or use --force to count the startup as load.");
        output.Document(json =>
        {
            json.WriteBrokers(report);
            json.WriteNumber("measuredMs", report.MeasuredMs);
            json.WriteBoolean("tooEarly", true);
            json.WriteNull("dollars");
            json.WriteReport("items", Array.Empty<CostReport>());
            json.WriteNull("saving");
            json.WriteNumber("savedDollars", 0);
        });
    }

    private double DollarsOf(SavingReport saving) => Array.Find(_items, item => item.Item == saving.Item) is { } cost
        ? Math.Min(saving.Quantity, cost.Quantity) * cost.Price
        : 0;
}
