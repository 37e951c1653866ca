/// The aliases for the words of rpk, kcat and Kafka's tools, and the hints for words that mean something else.
module Tansu.PropertyTests.CommandLine.AliasForms

open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests.CommandLine.Running

let private words (line: string) = [ for word in line.Split ' ' -> word.Trim '\'' ]

let private meaning (line: string) =
    match parse (words line) with
    | UseCluster(settings, asked) -> settings, asked
    | Refuse(text, _) -> failtest $"{line}: {text}"
    | _ -> failtest $"{line}: not for a cluster"

let private alike () =
    for alias, ours in
        [
            "--brokers h:1 cluster health", "cluster --check -b h:1"
            "-X brokers=h:1 cluster status --format=json", "cluster -b h:1 --json"
            "-F a.conf topic list -i", "topic list --command-config a.conf"
            @"topic ls -r ^a\.b.+ c.d.*$", "topic list a.b?* c?d*"
            "topic delete --regex --topic=a-.* --no-confirm", "topic delete a-* --execute"
            "topic alter-config t -s a=1 --set=b=2 -d c --dry",
            "topic alter t --config a=1 --config b=2 --delete-config c --dry-run"
            "topic alter-config t --delete a,b", "topic alter t --delete-config a --delete-config b"
            "config --describe --entity-name t --entity-type topics", "config get --topic t"
            "registry schema list", "schema list"
            "topic consume t -o 2:end --use-schema-registry", "cat consume t --from 2 --until end --readable"
            "topic add-partitions a b -n 2", "topic alter a b --add-partitions 2"
            "topic trim a -o @1700000000 -p 0,2", "topic delete-records a:0,2 --before @1700000000000"
            "topic trim-prefix a --offset end", "topic delete-records a --all"
            "topic --bootstrap-server h:1 --create --topic a", "topic create a -b h:1"
            "group seek g --to start", "group reset-offsets g --all-topics --to-earliest"
            "group seek g --to=end --topics a,b", "group reset-offsets g -t a -t b --to-latest"
            "group seek g -t a --to 1700000000", "group reset-offsets g -t a --to-datetime 2023-11-14T22:13:20Z"
            "group reset-offsets g -t a --to -15m", "group reset-offsets g -t a --by-duration 15m"
            "group --describe --all-groups", "group describe"
            "group --delete-offsets --group g --topic t", "group delete-offsets g --topic t"
            "config --describe --entity-type brokers --entity-default", "config get --broker default"
            "config --alter --entity-type topics --entity-name t --add-config a=1,b=2 --delete-config c",
            "config set --topic t a=1 b=2 --delete c"
            "sec acl create --allow-principal a,b --topic c,d --operation read --resource-pattern-type prefixed",
            "acl create a b --topic c --topic d --operation read --prefixed"
            "acl --add --allow-principal User:a --producer --topic t", "acl create a --producer --topic t"
            "security user ls", "user list"
            "cluster quotas alter --default client-id --delete=a,b", "quota delete --client-id default a b"
            "sr schema create --schema a.avsc s", "schema register s a.avsc"
            "registry schema delete s --schema-version 2", "schema delete s --version 2"
            "registry compatibility-level set s --level FULL", "schema config s --compatibility full"
            @"topic produce t -f %k:%v\n --schema-key-id=topic", "cat produce t -K : --key-subject t-key"
            "topic consume t -o 2:5 --partitions 1", "cat consume t --from 2 --until 5 -p 1"
            "topic consume t --offset @-2h:-1h", "cat consume t --from -2h --until -1h"
            "topic consume t -f %d,%%d,%v", "cat consume t --format %T,%%d,%v"
            "-b h:1 -t t -C -c5 -Z", "cat consume t -b h:1 -n 5 --null-value NULL --follow"
            "cat -C -t t -o s@1700000000000 -o e@1700000001000", "cat consume t -o @1700000000 --until @1700000001"
            "-C -t t -e -s value=avro -r http://h:1", "cat consume t --decode --registry http://h:1"
            "-L -t t -J", "topic describe t --json"
            "perf produce t --num-records 5 --throughput -1", "perf produce t --records 5"
        ] do
        Expect.equal $"%A{meaning alias}" $"%A{meaning ours}" alias

let private ownMeanings () =
    match snd (meaning "cat produce topic -k -Z --null-value --brokers") with
    | ProduceRecords asked -> Expect.equal (asked.Topic, asked.Key, asked.NullValue) ("topic", "-Z", "--brokers") ""
    | other -> failtest $"{other}"

    match snd (meaning "topic consume seek --search -C -o end --format %d%v") with
    | ConsumeRecords asked -> Expect.equal (asked.Search, asked.Format, asked.Follows) ("-C", "%d%v", false) ""
    | other -> failtest $"{other}"

    match snd (meaning "cat consume t --search=--csv --key=--where") with
    | ConsumeRecords asked -> Expect.equal (asked.Search, asked.OnlyKey, asked.IsCsv) ("--csv", "--where", false) ""
    | other -> failtest $"{other}"

    Expect.equal (snd (meaning "topic delete trim ls")) (OnTopics(DeleteTopics([| "trim"; "ls" |], false))) "names"

    match snd (meaning "acl create a --group b,c --operation read") with
    | OnAcls(CreateAcls choice) -> Expect.equal choice.Grants[0].Name "b,c" "a comma"
    | other -> failtest $"{other}"

let private refusal (line: string) =
    match parse (words line) with
    | Refuse(text, 2) -> text
    | _ -> failtest $"{line} is accepted"

let private hints () =
    for line, expected in
        [
            "group seek g --to 100", "--to-offset"
            "group seek g --to start --no-confirm=false", "'--no-confirm'"
            "topic delete -r a|b.*", "patterns with * and ?"
            "topic --delete --topic tr*", "no regular expressions"
            "cat consume t --fields --csv", "'--fields' must be followed by"
            "cat consume t --search --csv", "write --search=--csv"
            "topic list -r a", "patterns with * and ?"
            "topic alter t --num 2", "--add-partitions"
            "topic add-partitions t --num 2 --partitions 3", "mutually exclusive"
            "topic delete-records t -o 5", "--before"
            "topic trim-prefix t -o @5", "--before"
            "topic consume t --offset +2", "'--from'"
            "topic consume t -f %v{hex}", "placeholders"
            "topic consume t -n", "'--count' must be followed by"
            "topic produce t --schema-id 7", "--value-subject"
            "-P -t t -l lines.txt", "< FILE"
            "-b h:1 -G g t", "--group"
            "cluster quotas alter --name client-id=a --delete", "'--delete'"
            "cluster quotas alter --name client-id=a --add a=1 --delete b", "'--delete'"
            "registry schema delete s", "'schema'"
            "acl create --allow-principal a --deny-principal b --cluster --operation all", "--deny"
            "acl delete --allow-principal a", "without a flag"
            "security user create a -p secret", "--password-file"
            "security user update a --new-password secret", "`tansu user create NAME`"
            "topic list -X pass=secret", "--command-config"
            "kafka-topics.sh --list", "kafka-tool"
            "group delte g", "Did you mean 'delete'?"
        ] do
        let text = refusal line
        Expect.stringContains text expected line
        Expect.isFalse (text.Contains "secret") line

    for line in
        [
            "group seek g --to yesterday"
            "group reset-offsets g --to- start"
            "group undelete g"
            "schema undelete s"
            "topic records t"
        ] do
        Expect.isNotMatch (refusal line) "Did you mean '(--to-|delete)" line

let tests =
    testList "aliases" [
        testCase "mean what our words do" alike
        testCase "leave names, values and our own flags alone" ownMeanings
        testCase "give way to a hint where the meaning differs, but never to another destructive action" hints
    ]
