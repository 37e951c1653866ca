/// Stores whose files, rows and objects a test can change behind the back of the broker.
module Tansu.PropertyTests.Damage.Places

open System
open System.Buffers
open System.IO
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.Helpers

/// Content of a store: the bytes of each part, by its name.
type Parts = Map<string, byte[]>

type Place = {
    Open: StoreOptions -> Task<IStore>
    Read: unit -> Task<Parts>
    /// Makes the store hold exactly these parts.
    Write: Parts -> Task<unit>
    Close: unit -> unit
}

let directory () =
    let scratch = new TemporaryDirectory(false)
    let root = Path.Combine(scratch.Path, "store")

    Task.FromResult {
        Open =
            fun options ->
                // Small files, so that the logs have sealed ones.
                let options =
                    StoreOptions(
                        FileRollBytes = 3000L,
                        IsReadOnly = options.IsReadOnly,
                        IsBesideBroker = options.IsBesideBroker,
                        OnDamage = options.OnDamage
                    )

                StoreUrl.OpenAsync("file://" + root, options, none)
        Read =
            fun () ->
                Task.FromResult(
                    Map [
                        for path in Directory.GetFiles(root, "*", SearchOption.AllDirectories) do
                            if not (Path.GetFileName(path).StartsWith "lock" || path.EndsWith ".spare") then
                                Path.GetRelativePath(root, path), File.ReadAllBytes path
                    ]
                )
        Write =
            fun parts ->
                Directory.Delete(root, true)

                for KeyValue(name, bytes) in parts do
                    let path = Path.Combine(root, name)
                    Directory.CreateDirectory(Path.GetDirectoryName path) |> ignore
                    File.WriteAllBytes(path, bytes)

                Task.FromResult()
        Close = (scratch :> IDisposable).Dispose
    }

let private inBucket (place: ObjectPlace) (close: unit -> unit) =
    let client = new S3Client(place, StoreOptions.Default, null)
    let all = S3Blobs(client, "") :> IBlobStore

    let read () =
        task {
            let! names = namesOf all ""
            let mutable parts = Map.empty

            for name in names do
                let! found = client.GetAsync(place.Prefix + name, Int64.MaxValue, none)
                parts <- Map.add name found.Bytes parts

            return parts
        }

    {
        Open =
            fun options ->
                task {
                    let! store = S3Store.OpenAsync(place, options, null, none)
                    return store :> IStore
                }
        Read = read
        Write =
            fun parts ->
                task {
                    let! before = read ()
                    do! all.DeleteAsync(before.Keys |> Seq.filter (parts.ContainsKey >> not) |> Seq.toArray, none)

                    for name, bytes in Map.toList parts do
                        if before.TryFind name <> Some bytes then
                            do! all.PutAsync(name, ReadOnlySequence bytes, none)
                }
        Close =
            fun () ->
                client.DisposeAsync().AsTask().Wait()
                close ()
    }

let s3 () =
    let mock = new S3Mock.S3Mock(S3Mock.ordinary)
    let environment = S3Server.environment (mock.Endpoint 0)

    let place =
        S3Settings.Parse("test/damage", Func<string, string>(environment.TryFind >> Option.toObj))

    Task.FromResult(inBucket place (mock :> IDisposable).Dispose)

let azure () =
    task {
        let! endpoint = AzureServer.endpoint ()

        let place =
            AzureServer.settings (AzureServer.freshPlace ()) (AzureServer.environment endpoint)

        return inBucket place ignore
    }

/// For each column with bytes: the name of a row's part, the table, and the column.
let private columns = [
    "'cluster'", "cluster", "content"
    "'objects/' || name", "blob", "content"
    "'log-' || log || '/head/' || number", "entry", "head"
    "'log-' || log || '/payload/' || number", "entry", "payload"
    "'log-' || log || '/snapshot/' || number", "snapshot", "content"
]

/// A part is a column of a row, and the row goes with any of its parts. `Write` can only bring back rows that the
/// first `Read` has seen. The row of a log is a part without bytes.
let postgres () =
    task {
        let server = PostgresServer.shared.Value
        let! database = server.NewDatabase()
        let tables = [ "cluster"; "blob"; "entry"; "snapshot"; "log" ]

        let select =
            columns
            |> List.map (fun (name, table, column) -> $"SELECT {name}, {column} FROM tansu_{table}")
            |> List.append [ "SELECT 'row/' || name, ''::bytea FROM tansu_log" ]
            |> String.concat " UNION ALL "

        let read () =
            server.With(
                database,
                fun connection ->
                    task {
                        for table in tables do
                            use save =
                                new Npgsql.NpgsqlCommand(
                                    $"CREATE TABLE IF NOT EXISTS saved_{table} AS TABLE tansu_{table}",
                                    connection
                                )

                            save.ExecuteNonQuery() |> ignore

                        use command = new Npgsql.NpgsqlCommand(select, connection)
                        use rows = command.ExecuteReader()

                        return
                            Map [
                                while rows.Read() do
                                    rows.GetString 0, rows.GetFieldValue<byte[]> 1
                            ]
                    }
            )

        let write (parts: Parts) =
            let values =
                parts
                |> Seq.map (fun part -> $"('{part.Key}', '\\x{Convert.ToHexString part.Value}'::bytea)")
                |> String.concat ","

            let statements = [
                $"CREATE TEMPORARY TABLE part (part, bytes) AS VALUES {values}"
                for table in tables do
                    $"DELETE FROM tansu_{table}"
                    $"INSERT INTO tansu_{table} OVERRIDING SYSTEM VALUE TABLE saved_{table}"
                for name, table, column in columns do
                    $"DELETE FROM tansu_{table} WHERE {name} NOT IN (SELECT part FROM part)"
                    $"UPDATE tansu_{table} SET {column} = bytes FROM part WHERE part.part = {name}"
                "DELETE FROM tansu_log WHERE 'row/' || name NOT IN (SELECT part FROM part)"
            ]

            server.Execute(database, String.concat ";" statements)

        return {
            Open = fun options -> StoreUrl.OpenAsync(server.Url database, options, none)
            Read = read
            Write = write
            Close = ignore
        }
    }
