"""Writes the result of a query to Parquet twice, and prints the least CPU seconds."""

import sys
import time

import duckdb

database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
spent = []
for _ in range(2):
    begun = time.process_time()
    database.sql(f"copy ({sys.argv[1]}) to 'peer.parquet' (compression zstd)")
    spent.append(time.process_time() - begun)
print(min(spent))
