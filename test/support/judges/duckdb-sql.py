"""Runs the statement that each line of the input has as JSON, on one thread. Prints a line with its rows as texts, and its time."""

import json
import sys
import time

import duckdb

database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
database.execute("set enable_progress_bar = false")
for line in sys.stdin:
    try:
        start = time.perf_counter()
        rows = database.execute(json.loads(line)).fetchall()
        ms = (time.perf_counter() - start) * 1000
        answer = {"rows": [[None if cell is None else str(cell) for cell in row] for row in rows], "ms": ms}
    except duckdb.Error as error:
        answer = {"error": str(error)}
    print(json.dumps(answer), flush=True)
