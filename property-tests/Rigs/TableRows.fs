/// Reads the rows of a table with the broker's own reader. The table must have no delete files.
module Tansu.PropertyTests.TableRows

open System.Text.Json.Nodes
open System.Threading
open System.Threading.Tasks
open Tansu.Lake
open Tansu.Lake.Tables

/// Returns the rows of the newest version.
let read (files: ILakeFiles) (name: string) (format: TableFormat) : JsonObject list =
    let none = CancellationToken.None
    let folder = TableFolder(files, name)

    let opening =
        match format with
        | TableFormat.Iceberg -> Iceberg.IcebergLog.OpenAsync(folder, Iceberg.IcebergFiles folder, none)
        | TableFormat.Delta -> Delta.DeltaLog(folder).OpenAsync none
        | _ -> Delta.PlainLog(folder).OpenAsync none

    let log = opening.Result

    [
        for file in log.FilesAsync(none).ToBlockingEnumerable() do
            let parquet = folder.OpenAsync(file.Path, file.Bytes, none).Result

            for rows in parquet.ReadAsync(log.Columns, format <> TableFormat.Iceberg, none).ToBlockingEnumerable() do
                yield! rows.ToJson()
    ]

/// Returns a column of a row as a number.
let number (column: string) (row: JsonObject) = int64 (row[column].ToJsonString())
