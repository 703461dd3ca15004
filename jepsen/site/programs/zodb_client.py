"""Stores numbered records in ZODB. Reads `list` or a number from each line of input, and responds with a line.

The arguments are the servers' IP addresses. The client keeps its cache across reconnections, as a long-running app does.
"""

import sys

import ZEO
import ZODB
from BTrees.IIBTree import IITreeSet

servers = [(address, 7490) for address in sys.argv[1:]]
database = None

for line in sys.stdin:
    try:
        database = database or ZODB.DB(ZEO.client(servers, wait_timeout=3))
        with database.transaction() as connection:
            records = connection.root().setdefault("records", IITreeSet())
            if line.strip() == "list":
                response = " ".join(map(str, records))
            else:
                records.add(int(line))
                response = ""
        print("ok", response, flush=True)
    except Exception as error:
        print("failed", repr(error), flush=True)
