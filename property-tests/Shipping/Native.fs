/// Native program of ./publish, and root directories for it to run in.
module Tansu.PropertyTests.Shipping.Native

open System
open System.Diagnostics
open System.IO
open Expecto
open Tansu.PropertyTests

/// Path of the program, which is published when the first test needs it.
let program = lazy (Machine.nativeProgram ())

/// Returns the argument of an instruction in the Dockerfile's last stage.
let private image (instruction: string) =
    File.ReadLines(Path.Combine(Machine.repository, "Dockerfile"))
    |> Seq.filter (fun line -> line.StartsWith(instruction + " ", StringComparison.Ordinal))
    |> Seq.last
    |> fun line -> line.Substring(instruction.Length + 1)

let private user = image "USER"
let private entryPoint = (image "ENTRYPOINT").Trim('[', ']', '"')

/// Makes a test that only root runs. For other users it is skipped, with the reason.
let rootTest (name: string) (body: unit -> Threading.Tasks.Task<unit>) =
    testCaseTask name (fun () ->
        if not Environment.IsPrivilegedProcess then
            skiptest "run it as root, who may use chroot and listen on port 53"

        body ())

/// Command that starts the program in another root directory, as the image's user.
let commandIn (root: string) = [ "chroot"; $"--userspec={user}"; root; entryPoint ]

/// Creates a root directory with nothing but the program and a /data that it may write to.
let bareRoot (directory: string) =
    let root = Directory.CreateDirectory(Path.Combine(directory, "root")).FullName
    File.Copy(program.Value, Path.Combine(root, "tansu"))
    let data = Directory.CreateDirectory(Path.Combine(root, "data")).FullName
    use chown = Process.Start("chown", $"{user} {data}")
    chown.WaitForExit()
    root

/// Creates the root directory of the image with these certificates, using the Dockerfile's own script.
let imageRoot (directory: string) (certificates: string) =
    program.Force() |> ignore
    let root = Path.Combine(directory, "root")
    let script = Path.Combine(Machine.repository, ".ci", "image-root")
    let start = ProcessStartInfo(script, [ root ], RedirectStandardError = true)
    start.Environment["SSL_CERT_FILE"] <- certificates
    use laying = Process.Start start
    let errors = laying.StandardError.ReadToEnd()
    laying.WaitForExit()
    Expect.equal laying.ExitCode 0 $"the root is laid out: {errors}"
    root
