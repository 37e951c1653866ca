using System.Globalization;
using System.Net;
using System.Text;

namespace Tansu.Benchmarks;

/// <summary>Draws latency and cost against load as SVG, on logarithmic axes, with a column for each store.</summary>
internal static class LoadChart
{
    private const int Left = 70, Top = 84, Width = 360, Height = 200, ColumnStep = 410, RowStep = 236;

    private static readonly (string Title, Func<LoadPoint, double> Figure)[] Rows =
    [
        ("produce latency p50, ms", static point => Medians.At(point.ProduceMs, 0.5)),
        ("request cost, cents per GiB", static point => point.Cents),
    ];

    /// <summary>Returns the chart of the loads that were carried.</summary>
    public static string Draw(List<LoadLine> lines, string conditions)
    {
        var stores = lines.GroupBy(static line => line.Store).ToArray();
        var points = lines.SelectMany(static line => line.Points).Where(static point => point.IsCarried).ToArray();
        var (width, height) = (Left + (2 * ColumnStep) - 20, Top + (Rows.Length * RowStep) + 34);
        var svg = new StringBuilder();
        Add(svg, $"<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' width='{width}'");
        Add(svg, $"  font-family='sans-serif' font-size='12' fill='#24292f'>");
        Add(svg, $"<title>Produce latency and request cost against load</title>");
        Add(svg, $"<rect width='100%' height='100%' fill='#fff'/>");
        var loads = Axis.Around(points.Select(static point => point.MegabytesPerSecond), Width);
        foreach (var (row, (title, figure)) in Rows.Index())
        {
            var figures = Axis.Around(points.Select(figure), Height);
            Add(svg, $"<g transform='translate(18 {Top + (row * RowStep) + (Height / 2)}) rotate(-90)'>");
            Add(svg, $"<text text-anchor='middle'>{title}</text></g>");
            foreach (var (column, store) in stores.Index())
            {
                Add(svg, $"<g transform='translate({Left + (column * ColumnStep)} {Top + (row * RowStep)})'>");
                DrawGrid(svg, loads, figures);
                foreach (var line in store)
                {
                    DrawLine(svg, line, line.Points
                        .Where(point => point.IsCarried && figure(point) > 0)
                        .Select(point => (loads.At(point.MegabytesPerSecond), Height - figures.At(figure(point)))));
                }

                Add(svg, $"</g>");
            }
        }

        foreach (var (column, store) in stores.Index())
        {
            var left = Left + (column * ColumnStep);
            Add(svg, $"<text x='{left}' y='24' font-size='15' font-weight='bold'>{store.Key}</text>");
            Add(svg, $"<text x='{left + (Width / 2)}' y='{height - 34}' text-anchor='middle'>load, MB/s</text>");
            foreach (var (index, line) in store.Index())
            {
                var y = 38 + (15 * index);
                DrawLine(svg, line, [(left, y), (left + 30, y)]);
                Add(svg, $"<text x='{left + 40}' y='{y + 4}'>{WebUtility.HtmlEncode(line.Name)}</text>");
            }
        }

        Add(svg, $"<text x='{Left}' y='{height - 10}' fill='#57606a'>{WebUtility.HtmlEncode(conditions)}</text>");
        Add(svg, $"</svg>");
        return svg.ToString();
    }

    private static void Add(StringBuilder svg, FormattableString line) =>
        svg.Append(line.ToString(CultureInfo.InvariantCulture)).Append('\n');

    private static void DrawGrid(StringBuilder svg, Axis loads, Axis figures)
    {
        foreach (var tick in loads.Ticks)
        {
            Add(svg, $"<path d='M{loads.At(tick):F1} 0v{Height}' stroke='#e4e7eb'/>");
            Add(svg, $"<text x='{loads.At(tick):F1}' y='{Height + 16}' text-anchor='middle'>{tick:0.####}</text>");
        }

        foreach (var tick in figures.Ticks)
        {
            var y = Height - figures.At(tick);
            Add(svg, $"<path d='M0 {y:F1}h{Width}' stroke='#e4e7eb'/>");
            Add(svg, $"<text x='-6' y='{y + 4:F1}' text-anchor='end'>{tick:0.####}</text>");
        }
    }

    private static void DrawLine(StringBuilder svg, LoadLine line, IEnumerable<(double X, double Y)> places)
    {
        var color = line.IsEarlier ? "#8c959f" : line.Plan.Settings.Length > 0 ? "#d1660f" : "#0969da";
        var dashes = line.IsEarlier ? "5 4" : "none";
        var path = new List<string>();
        foreach (var (x, y) in places)
        {
            Add(svg, $"<circle cx='{x:F1}' cy='{y:F1}' r='3' fill='{color}'/>");
            path.Add(string.Create(CultureInfo.InvariantCulture, $"{x:F1},{y:F1}"));
        }

        Add(svg, $"<polyline points='{string.Join(' ', path)}'");
        Add(svg, $"  fill='none' stroke='{color}' stroke-width='2' stroke-dasharray='{dashes}'/>");
    }

    /// <summary>A logarithmic axis that begins and ends at a tick.</summary>
    private sealed record Axis(double[] Ticks, int Length)
    {
        public static Axis Around(IEnumerable<double> figures, int length)
        {
            double[] shown = [.. figures.Where(static figure => figure > 0).DefaultIfEmpty(1)];
            var (least, most) = (shown.Min(), Math.Max(shown.Max(), shown.Min() * 1.5));
            double[] steps = most / least > 1000 ? [1] : [1, 2, 5];
            double[] ticks = [.. from power in Enumerable.Range(-6, 15)
                                 from step in steps
                                 select Math.Round(step * Math.Pow(10, power), 6)];
            var first = Math.Max(0, Array.FindLastIndex(ticks, tick => tick <= least));
            return new(ticks[first..(Array.FindIndex(ticks, tick => tick >= most) + 1)], length);
        }

        public double At(double figure) => Length * Math.Log(figure / Ticks[0]) / Math.Log(Ticks[^1] / Ticks[0]);
    }
}
