/// Tests that text from clients stays text in the log, in the output of the tool and in labels of metrics.
module Tansu.PropertyTests.CommandLine.ClientText

open System
open System.IO
open System.Text
open System.Text.Json
open System.Threading
open Expecto
open Serilog
open Serilog.Core
open Tansu.Tool.Records
open Tansu.Tool.Terminal
open Tansu.Web.Http
open Tansu.Web.WebConsole

/// Kinds of harmful text, each with its escaped form.
let private harmful = [
    "a line feed", "a\nb", @"a\u000ab"
    "a carriage return", "a\rb", @"a\u000db"
    "a terminal's escape sequence", "a\u001b]0;title\u0007b", @"a\u001b]0;title\u0007b"
    "an escape sequence of eight bits", "a\u009b2J\u0085\u007fb", @"a\u009b2J\u0085\u007fb"
    "Unicode's separators", "a\u2028\u2029b", @"a\u2028\u2029b"
    "bidi embeddings and overrides", "a\u202a\u202b\u202c\u202d\u202eb", @"a\u202a\u202b\u202c\u202d\u202eb"
    "bidi isolates and marks",
    "a\u2066\u2067\u2068\u2069\u200e\u200f\u061cb",
    @"a\u2066\u2067\u2068\u2069\u200e\u200f\u061cb"
]

let private logged (write: ILogger -> unit) =
    use text = new StringWriter()

    let sink = {
        new ILogEventSink with
            member _.Emit event =
                text.Write $"{event.RenderMessage()}{event.Exception}\n"
    }

    use log =
        LoggerConfiguration().WriteTo.Sink(Tansu.Host.EscapingSink sink).CreateLogger()

    write log
    string text

let private printed (isJson: bool) (write: CommandOutput -> unit) =
    use text = new StringWriter()
    write (CommandOutput(text, text, isJson))
    string text

let private buffered (isTerminal: bool) (bytes: byte array) =
    use output = new MemoryStream()
    let buffer = OutputBuffer(output, IsTerminal = isTerminal)
    buffer.Add(ReadOnlySpan bytes)
    buffer.EscapeFrom 0
    buffer.FlushAsync(CancellationToken.None).AsTask().Wait()
    output.ToArray()

let private ofKind (kind: string, name: string, escaped: string) =
    testList kind [
        test "in the log: as a value, in a list, in the template and in an exception" {
            Expect.equal (logged _.Warning("id {Id}", box name)) $"id {escaped}\n" "value"
            Expect.equal (logged _.Warning(name)) $"{escaped}\n" "template"
            let listed = logged _.Warning("{Ids}", box (ResizeArray [ name ]))
            Expect.isMatch listed @"\A\[""a[ -~]+b""\]\n\z" "list"
            let failed = logged _.Error(Exception("outer", Exception name), "failed")
            Expect.isMatch failed @"\Afailed\n    System.Exception: outer\n(    [ -~]*\n)+\z" "exception"
        }

        test "in the warnings of the console" {
            let warnings = RecentWarnings()
            use log = LoggerConfiguration().WriteTo.Sink(warnings).CreateLogger()
            log.Warning("{Id:l}", box name)
            Expect.equal (warnings.Report("1").[0].Text) escaped "text"
        }

        test "in lines, notices, failures and tables of the tool" {
            Expect.equal (printed false _.Line(name)) $"{escaped}\n" "line"
            Expect.equal (printed false _.Notice(name)) $"tansu: {escaped}\n" "notice"
            Expect.isMatch (printed false _.Fail(name, name)) @"\Atansu: a[ -~]+b\n\z" "failure"
            let table = TextTable("A", "B")
            table.Add(name, "x")
            Expect.equal (string table) $"""{"A".PadRight escaped.Length}  B{'\n'}{escaped}  x{'\n'}""" "table"
        }

        test "in any other line of the tool" {
            use text = new StringWriter()
            use writer = TextWriter.Synchronized(new EscapingWriter(text))
            writer.WriteLine name
            writer.WriteLineAsync(name).Wait()
            Expect.equal (string text) $"{escaped}\n{escaped}\n" "lines"
        }

        test "in JSON, which still has the exact name" {
            let document =
                printed true _.Document(fun writer -> writer.WriteString("name", name))

            Expect.isMatch document @"\A\{\n[ -~]+\n\}\n\z" "no control character"
            Expect.equal (JsonDocument.Parse(document).RootElement.GetProperty("name").GetString()) name "name"
        }

        test "in a record: escaped for a terminal but for line feeds, and exact for a pipe" {
            let bytes = Encoding.UTF8.GetBytes name
            Expect.equal (buffered false bytes) bytes "pipe"
            Expect.equal (Encoding.UTF8.GetString(buffered true bytes)) (escaped.Replace(@"\u000a", "\n")) "terminal"
        }

        test "in the label of a metric, which it cannot leave" {
            let labels = [| struct ("group", name + "\\\"} 1") |]

            let text =
                PrometheusText().Gauge("g", "Help.").Sample(5.0, ReadOnlySpan labels).ToString()

            let sample = text.Split('\n')[2]
            Expect.equal sample ("g{group=\"" + name.Replace("\n", "\\n") + "\\\\\\\"} 1\"} 5") "sample"
        }
    ]

let tests =
    testList "text from clients stays text" [
        yield! List.map ofKind harmful

        test "other text is not changed" {
            let text = "Grüße, 箪笥, שלום, 👩\u200d💻 and DOMAIN\\user {0}"
            Expect.equal (logged _.Warning("{Id}", box text)) $"{text}\n" "log"
            Expect.equal (printed false _.Line(text)) $"{text}\n" "tool"
        }

        test "a terminal gets no bytes that are not UTF-8" {
            Expect.equal (buffered true [| 0x9buy |]) (Encoding.UTF8.GetBytes "\ufffd") "CSI as one byte"
        }
    ]
