"""Stores numbered records in ZODB. Each line of input is a number, `list` or `restart`, and gets a response.

The arguments are the servers' IP addresses. The client keeps its cache across reconnections, as a long-running app does.
"""

import logging
import sys
from contextlib import closing

import transaction
import ZEO
import ZODB
from BTrees.IIBTree import IITreeSet

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
servers = [(address, 7490) for address in sys.argv[1:]]
database = None

for line in sys.stdin:
    try:
        if line.strip() == "restart":
            database = database and database.close()
            print("ok", flush=True)
            continue
        database = database or ZODB.DB(ZEO.client(servers, wait_timeout=3))
        manager = transaction.TransactionManager()
        with closing(database.open(manager)) as connection, manager:
            records = connection.root().setdefault("records", IITreeSet())
            if line.strip() == "list":
                response = " ".join(map(str, records))
            else:
                records.add(int(line))
                response = ""
        print("ok", response, flush=True)
    except Exception as error:  # noqa: BLE001 - the test judges every failure
        print("failed", repr(error), flush=True)
