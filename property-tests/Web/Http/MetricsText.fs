module Tansu.PropertyTests.Host.MetricsText

open System
open System.Globalization
open System.Text.RegularExpressions
open Expecto

/// Parses Prometheus' text format 0.0.4 strictly. Returns each series with its value.
let parse (text: string) : Map<string, float> =
    Expect.isTrue (text.EndsWith '\n') "the last line ends"

    let sample =
        Regex
            @"^(?<series>(?<name>[a-zA-Z_:][a-zA-Z0-9_:]*)(\{[a-zA-Z_]+=""([^""\\\n]|\\[\\""n])*""(,[a-zA-Z_]+=""([^""\\\n]|\\[\\""n])*"")*\})?) (?<value>\S+)\z"

    let help = Regex @"^# HELP (?<name>[a-zA-Z_:][a-zA-Z0-9_:]*) \S.*\z"

    let kind =
        Regex @"^# TYPE (?<name>[a-zA-Z_:][a-zA-Z0-9_:]*) (?<type>counter|gauge|histogram)\z"

    let mutable series = Map.empty
    let mutable families = Set.empty
    let mutable helped = ""
    let mutable family = ""
    let mutable isHistogram = false

    for line in text.TrimEnd('\n').Split '\n' do
        if help.IsMatch line then
            helped <- help.Match(line).Groups["name"].Value
            Expect.isFalse (families.Contains helped) $"one family of {helped}"
            families <- families.Add helped
        elif kind.IsMatch line then
            let found = kind.Match line
            family <- found.Groups["name"].Value
            Expect.equal family helped "TYPE follows HELP"
            isHistogram <- found.Groups["type"].Value = "histogram"

            Expect.equal
                (family.EndsWith("_total", StringComparison.Ordinal))
                (found.Groups["type"].Value = "counter")
                $"{family}: counters and nothing else end with _total"
        else
            let found = sample.Match line
            Expect.isTrue found.Success $"a sample: {line}"

            let names =
                if isHistogram then
                    [ family + "_bucket"; family + "_sum"; family + "_count" ]
                else
                    [ family ]

            Expect.contains names found.Groups["name"].Value "a sample is below its HELP and TYPE"
            let name = found.Groups["series"].Value
            Expect.isFalse (series.ContainsKey name) $"one sample of {name}"
            series <- series.Add(name, Double.Parse(found.Groups["value"].Value, CultureInfo.InvariantCulture))

    series
