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

    private readonly CostReport[] _items =
    [
        .. from cost in report.Costs
           let given = Array.FindLast(prices, price => price.PriceName == cost.PriceName)
           where given is not null || cost.Price > 0
           select given is null ? cost : cost with { Price = given.Dollars, Source = "given" },
    ];

    public void Write(CommandOutput output)
    {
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

    private double DollarsOf(SavingReport saving) => Array.Find(_items, item => item.Item == saving.Item) is { } cost
        ? Math.Min(saving.Quantity, cost.Quantity) * cost.Price
        : 0;
}
