/// Archives of whole stores, one file each: a directory's files, a database's rows, or the objects below an S3
/// prefix.
module Tansu.PropertyTests.StoredData.Archives

open System
open System.Formats.Tar
open System.IO
open System.IO.Compression
open System.Text
open System.Threading
open System.Threading.Tasks
open Amazon.Runtime
open Amazon.S3
open Amazon.S3.Model
open Tansu.Adapters.Stores
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

/// Place for one store, which the tests write, archive and restore.
type Home = {
    /// Value for `--storage-engine`.
    Engine: string
    /// Environment variables that a broker needs for it, such as credentials.
    Environment: (string * string) list
    /// Opens the store in this process.
    Open: StoreOptions -> Task<IStore>
    /// Writes all that the store holds into an archive. The store must not be in use.
    Save: string -> Task<unit>
    /// Restores an archive into this place, which must be empty.
    Fill: string -> Task<unit>
    /// Deletes the store if it takes room on a disk. The end of the process does so too.
    Clear: unit -> unit
}

/// Returns the path of a file or folder of a directory store.
let pathIn (home: Home) (name: string) =
    Path.Combine(Uri(home.Engine).LocalPath, name)

let private writing (archive: string) =
    new GZipStream(File.Create archive, CompressionLevel.SmallestSize)

let private reading (archive: string) =
    new GZipStream(File.OpenRead archive, CompressionMode.Decompress)

/// Time of last change for all files of a copy. A restored backup has other times than its original, so no store may
/// rely on them.
let private longAgo = DateTime(2001, 1, 1, 0, 0, 0, DateTimeKind.Utc)

let private remove (folder: string) =
    if Directory.Exists folder then
        Directory.Delete(folder, true)

/// Returns the place of a store in `parent`, whose archive has the folder `archived`.
let private directoryIn (parent: string) (archived: string) (clear: unit -> unit) =
    let path = Path.Combine(parent, "store")

    // Clean up after a failed test too.
    AppDomain.CurrentDomain.ProcessExit.Add(fun _ -> clear ())

    let save (archive: string) =
        task {
            // The reserve is megabytes of random bytes, which a broker writes again.
            for reserve in Directory.GetFiles(archived, "room.reserve", SearchOption.AllDirectories) do
                File.Delete reserve

            // .NET's TarFile restores hard links, but would archive them as separate files.
            let options = [ "--create"; "--gzip"; "--sort=name"; "--numeric-owner" ]
            let names = [ for entry in DirectoryInfo(archived).GetFileSystemInfos() -> entry.Name ]
            do! shell "tar" (options @ [ $"--file={archive}"; $"--directory={archived}" ] @ List.sort names) "" :> Task
        }

    let fill archive =
        task {
            Directory.CreateDirectory archived |> ignore
            use packed = reading archive
            do! TarFile.ExtractToDirectoryAsync(packed, archived, false)

            for file in Directory.GetFiles(archived, "*", SearchOption.AllDirectories) do
                File.SetLastWriteTimeUtc(file, longAgo)
        }

    {
        Engine = $"file://{path}"
        Environment = []
        Open = fun options -> StoreUrl.OpenAsync($"file://{path}", options, CancellationToken.None)
        Save = save
        Fill = fill
        Clear = clear
    }

let private directory () =
    let parent = Directory.CreateTempSubdirectory("tansu-").FullName
    directoryIn parent (Path.Combine(parent, "store")) (fun () -> remove parent)

/// Folder of a site, lake or pair. A fork refers to its parent, and a table to its files, by absolute paths. So the
/// folder is always the same, and test runs take turns.
let fixedFolder (name: string) = $"/tmp/tansu-{name}"

let rec private fixedPlace (folder: string) =
    try
        let turn =
            File.Open(folder + ".lock", FileMode.OpenOrCreate, FileAccess.Read, FileShare.None)

        remove folder

        directoryIn folder folder (fun () ->
            if turn.CanRead then
                remove folder
                turn.Dispose())
    with :? IOException when File.Exists(folder + ".lock") ->
        Thread.Sleep 100
        fixedPlace folder

/// Runs statements in a PostgreSQL store.
let sql (engine: string) (statements: string) =
    task {
        let! _ =
            shell "psql" [ "--quiet"; "--set=ON_ERROR_STOP=1"; "--no-psqlrc"; engine ] statements

        return ()
    }

let private postgres () =
    task {
        let server = PostgresServer.shared.Value
        let! database = server.NewDatabase()
        let url = server.Url database

        let save archive =
            task {
                let! script = shell "pg_dump" [ "--no-owner"; url ] ""
                use packed = new StreamWriter(writing archive)

                for line in script.Split '\n' do
                    // Older versions of psql do not know these commands of newer ones.
                    if
                        not (
                            line.StartsWith(@"\restrict", StringComparison.Ordinal)
                            || line.StartsWith @"\unrestrict"
                        )
                    then
                        packed.Write(line + "\n")
            }

        let fill archive =
            task {
                use packed = new StreamReader(reading archive, Encoding.UTF8)
                do! sql url (packed.ReadToEnd())
            }

        return {
            Engine = url
            Environment = []
            Open = fun options -> StoreUrl.OpenAsync(url, options, CancellationToken.None)
            Save = save
            Fill = fill
            Clear = ignore
        }
    }

/// Number of objects that are read or written at once.
[<Literal>]
let private ObjectsAtOnce = 32

let private s3 () =
    task {
        let! endpoint = S3Server.endpoint ()
        let place = S3Server.freshPlace ()
        let prefix = place.Substring(place.IndexOf '/' + 1) + "/"

        let connect () =
            new AmazonS3Client(
                BasicAWSCredentials("testaccess", "testsecretkey"),
                AmazonS3Config(
                    ServiceURL = endpoint,
                    ForcePathStyle = true,
                    // Ceph 16 does not support trailing checksums.
                    RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
                    ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED
                )
            )

        let keys (client: AmazonS3Client) =
            task {
                let keys = ResizeArray<string>()
                let request = ListObjectsV2Request(BucketName = "test", Prefix = prefix)
                let mutable isMore = true

                while isMore do
                    let! page = client.ListObjectsV2Async request
                    keys.AddRange(page.S3Objects |> Seq.map _.Key)
                    request.ContinuationToken <- page.NextContinuationToken
                    isMore <- page.IsTruncated.GetValueOrDefault()

                return keys
            }

        let save (archive: string) =
            task {
                use client = connect ()
                let! keys = keys client
                use packed = writing archive
                use tar = new TarWriter(packed, TarEntryFormat.Pax)

                for key in keys do
                    use! found = client.GetObjectAsync("test", key)
                    use content = new MemoryStream()
                    do! found.ResponseStream.CopyToAsync content
                    content.Position <- 0L
                    let entry = PaxTarEntry(TarEntryType.RegularFile, key.Substring prefix.Length)
                    entry.DataStream <- content
                    do! tar.WriteEntryAsync entry
            }

        let fill (archive: string) =
            task {
                use client = connect ()
                use packed = reading archive
                use tar = new TarReader(packed)
                let mutable entry = tar.GetNextEntry true
                let entries = ResizeArray<TarEntry>()

                while not (isNull entry) do
                    entries.Add entry
                    entry <- tar.GetNextEntry true

                let put (entry: TarEntry) (_: CancellationToken) =
                    task {
                        let content =
                            match entry.DataStream with
                            | null -> new MemoryStream() :> Stream
                            | content -> content

                        let! _ =
                            client.PutObjectAsync(
                                PutObjectRequest(
                                    BucketName = "test",
                                    Key = prefix + entry.Name,
                                    InputStream = content,
                                    UseChunkEncoding = false
                                )
                            )

                        return ()
                    }
                    :> Task
                    |> ValueTask

                do!
                    Parallel.ForEachAsync(
                        entries,
                        ParallelOptions(MaxDegreeOfParallelism = ObjectsAtOnce),
                        Func<_, _, _> put
                    )
            }

        return {
            Engine = "s3://" + place
            Environment = Map.toList (S3Server.environment endpoint)
            Open =
                fun options ->
                    task {
                        let! store = S3Server.openWith { S3Server.at place with options = options }
                        return store :> IStore
                    }
            Save = save
            Fill = fill
            Clear = ignore
        }
    }

/// Returns the kind of store that a name begins with.
let kindOf (name: string) = name.Split('-')[0]

/// Creates an empty place for a store of kind `file`, `postgres` or `s3`, or for the directories of a `site`, `lake`
/// or `pair`.
let fresh (name: string) =
    match kindOf name with
    | "file" -> Task.FromResult(directory ())
    | "site"
    | "lake"
    | "pair" -> Task.FromResult(fixedPlace (fixedFolder name))
    | "postgres" -> postgres ()
    | "s3" -> s3 ()
    | _ -> invalidArg (nameof name) name

/// Lists what an archive holds: files or objects, with the format version from a log file's first bytes, or tables
/// with rows.
let contents (archive: string) =
    if (Path.GetFileName archive).StartsWith "postgres" then
        use packed = new StreamReader(reading archive, Encoding.UTF8)
        let lines = packed.ReadToEnd().Split '\n'

        [
            for index in 0 .. lines.Length - 2 do
                if lines[index].StartsWith "COPY " && lines[index + 1] <> @"\." then
                    lines[index].Split([| ' '; '.' |])[2]
        ]
    else
        use packed = reading archive
        use tar = new TarReader(packed)
        let names = ResizeArray<string>()
        let mutable entry = tar.GetNextEntry()

        while not (isNull entry) do
            if entry.EntryType <> TarEntryType.Directory then
                names.Add entry.Name

                if entry.Name.EndsWith ".log" && not (isNull entry.DataStream) then
                    let start = Array.zeroCreate<byte> 6
                    entry.DataStream.ReadExactly start
                    names.Add $"{entry.Name} of format {start[4]}"

            entry <- tar.GetNextEntry()

        List.ofSeq names
