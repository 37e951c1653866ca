/// The tests of Tansu.Lake/Columns and Tansu.Lake/Parquet.
module Tansu.PropertyTests.Lake.ColumnsAndFiles

open Expecto

let tests =
    testList "lake files" [
        ColumnTests.tests
        ExactTests.tests
        InferenceTests.tests
        ParquetTests.tests
    ]
