/// Debian package under the real dpkg, in a copy of this machine's system. The script `systemctl` stands in for
/// systemd.
module Tansu.PropertyTests.Shipping.Packages.Debian

open System.Diagnostics
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping.Packages.Release

/// Makes a test that runs commands in a copy of the system. The copy sees the clone with its packages as /mnt.
let private inSystem (name: string) (body: (string -> string) -> unit) =
    testCase name
    <| fun () ->
        if (runBy [ "unshare"; "--mount"; "true" ] "/" [] []).Result.exitCode <> 0 then
            skiptest "run it as root, with the right to mount"

        Machine.need "systemd"
        use scratch = new Scratch()

        let script =
            Path.Combine(Machine.repository, "property-tests/Shipping/Packages/scratch-system")

        let info = ProcessStartInfo(script, [ scratch.Path; $"{artifacts ()}/.." ])
        info.RedirectStandardInput <- true
        info.RedirectStandardOutput <- true
        use system = Process.Start info

        try
            Expect.equal (system.StandardOutput.ReadLine()) "ready" "the copy of the system"
            let port = Machine.freePort ()

            let enter = [
                "nsenter"
                $"--mount=/proc/{system.Id}/ns/mnt"
                $"--pid=/proc/{system.Id}/ns/pid_for_children"
                "chroot"
                $"{scratch.Path}/root"
            ]

            let environment = [
                "PATH", "/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
                "TMPDIR", "/tmp"
                "PORT", string port
                "BOOTSTRAP_SERVER", $"127.0.0.1:{port}"
            ]

            body (bashBy enter "/" environment)
        finally
            system.StandardInput.Close()
            system.WaitForExit()

let private install = $"dpkg --install /mnt/artifacts/{deb own}"
let private state = "systemctl is-active tansu && echo active || echo stopped"

let private lifetime =
    inSystem "serves on loopback, and keeps its records through a removal and a purge" (fun sh ->
        sh $"cd /mnt && {documented().debian}" |> ignore
        Expect.equal (sh "dpkg-query --show tansu") $"tansu\t{version}" "the version"
        Expect.equal (sh "systemd-analyze verify --recursive-errors=no tansu.service 2>&1") "" "faults in the unit"
        Expect.equal (sh "systemctl is-enabled tansu") "enabled" "it starts with the machine"
        let log = sh "cat /run/tansu.log"
        Expect.stringContains log "listens on tcp://127.0.0.1:" "loopback"
        Expect.isFalse (log.Contains "[::]") $"no port is open to other machines: {log}"
        Expect.equal (sh "echo hello | tansu cat produce t && tansu cat consume t") "hello" "the record"
        Expect.equal (sh "stat -c %U /var/lib/tansu/store") "tansu" "the owner of the store"
        Expect.equal (sh "stat -c '%U %a' /etc/default/tansu") "root 600" "only root reads the settings"

        sh "dpkg --remove tansu && test ! -e /usr/bin/tansu" |> ignore
        Expect.equal (sh state) "stopped" "after the removal"
        Expect.stringContains (sh "dpkg --purge tansu") "/var/lib/tansu are kept" "the purge says what stays"
        Expect.equal (sh "find /etc -name 'tansu*'") "" "settings and links"
        sh install |> ignore
        Expect.equal (sh "tansu cat consume t") "hello" "the record after a new installation")

// No released version has a package. So the earlier package is today's with a lower version, and its data is a store
// that a released version has written.
let private upgrade =
    inSystem "keeps a released store, the settings and a disabled service through an upgrade" (fun sh ->
        sh
            $"""/mnt/packaging/deb /tmp 0.0.1 {own} /mnt/artifacts/tansu /dev/null
                dpkg --install /tmp/tansu_0.0.1_*.deb
                systemctl stop tansu
                rm -r /var/lib/tansu/store/*
                tar -xzf /mnt/property-tests/released/7994bac/file.gz -C /var/lib/tansu/store
                chown -R tansu: /var/lib/tansu
                echo DEFAULT_PARTITIONS=3 >>/etc/default/tansu
                systemctl restart tansu
                echo before | tansu cat produce paged --partition 0"""
        |> ignore

        let read = "tansu cat consume paged --partition 0 --format '%o %s\\n'"
        let records = sh read
        Expect.stringStarts records "1 round 1\n2 round 2\n" "records of the released version"
        Expect.stringEnds records "\n106 before" "the record of the earlier package"
        let earlier = sh "cat /run/tansu.pid"

        Expect.stringContains (sh install) "0.0.1" "dpkg replaces the earlier package"
        Expect.notEqual (sh "cat /run/tansu.pid") earlier "the service is restarted"
        Expect.equal (sh read) records "the records"

        let third =
            sh "echo after | tansu cat produce new --partition 2 && tansu cat consume new"

        Expect.equal third "after" "a new topic has the three partitions of the settings"

        sh $"systemctl disable tansu && systemctl stop tansu && {install}" |> ignore
        Expect.equal (sh state) "stopped" "a disabled service")

let tests = testList "the Debian package" [ lifetime; upgrade ]
