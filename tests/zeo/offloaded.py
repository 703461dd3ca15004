"""Clients for the tests of offloading to S3: python tests/zeo/offloaded.py COMMAND ARGUMENTS"""

import json
import os
import random
import statistics
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import transaction
import ZODB
from BTrees.IOBTree import IOBTree
from persistent.mapping import PersistentMapping
from ZEO.ClientStorage import ClientStorage
from ZODB.blob import Blob
from ZODB.Connection import TransactionMetaData
from ZODB.FileStorage import FileStorage
from ZODB.POSException import StorageError
from ZODB.utils import load_current, p64, z64

import suites
from stock import parse_address

DOCUMENT_BYTES = 20_000


def body(seed, size):
    return random.Random(seed).randbytes(size)


def make(directory, mib):
    """Write a Data.fs of at least this size that does not compress, a sixth of it garbage, and a tenth as much in blobs."""
    size = int(mib) << 20
    database = ZODB.DB(FileStorage(f"{directory}/Data.fs", blob_dir=f"{directory}/blobs"))
    root = database.open().root()
    documents = root["documents"] = IOBTree()
    count = size // DOCUMENT_BYTES + 1
    for number in range(count):
        documents[number] = PersistentMapping(body=body(number, DOCUMENT_BYTES))
        if number % 50 == 49:
            transaction.commit()
    transaction.commit()
    # The first segments become mostly unused.
    for number in range(count // 4):
        if number % 3:
            del documents[number]
    blobs = root["blobs"] = IOBTree()
    for number in range(16):
        blobs[number] = Blob(body(number, size // 160))
        transaction.commit()
    root["counts"] = len(documents), len(blobs), size // 160
    transaction.commit()
    database.close()


def connect(address, **options):
    return ClientStorage(parse_address(address), "main", wait_timeout=30, **options)


def check(address):
    """Read everything that `make` wrote."""
    with tempfile.TemporaryDirectory() as blob_dir:
        database = ZODB.DB(connect(address, blob_dir=blob_dir))
        connection = database.open()
        root = connection.root()
        documents, blobs, blob_bytes = root["counts"]
        assert (len(root["documents"]), len(root["blobs"])) == (documents, blobs)
        for number, document in root["documents"].items():
            assert document["body"] == body(number, DOCUMENT_BYTES), number
            document._p_deactivate()
        for number, blob in root["blobs"].items():
            with blob.open() as file:
                assert file.read() == body(number, blob_bytes), number
        database.close()


def unreadable(address, expected):
    """A load fails with this message, and a commit still works."""
    storage = connect(address)
    try:
        load_current(storage, z64)
    except StorageError as error:
        assert expected in str(error), error
    else:
        raise AssertionError("the root object was readable")
    meta, oid = TransactionMetaData(), storage.new_oid()
    storage.tpc_begin(meta)
    storage.store(oid, z64, b"N.N.", "", meta)
    storage.tpc_vote(meta)
    storage.tpc_finish(meta)
    storage.close()


def times(address, directory):
    """Print the load times of 100 documents that lie far apart: first as they come, then from the server's cache."""
    count = (Path(directory) / "Data.fs").stat().st_size // (DOCUMENT_BYTES + 500)
    oids = [p64(oid) for oid in range(10, count, count // 100)][:100]
    for name in ("first load", "second load"):
        storage = connect(address)
        took = []
        for oid in oids:
            began = time.perf_counter()
            load_current(storage, oid)
            took.append((time.perf_counter() - began) * 1000)
        storage.close()
        print(f"{name}: median {statistics.median(took):.2f} ms, p95 {statistics.quantiles(took, n=20)[-1]:.2f} ms")


def is_offloaded(name):
    with urllib.request.urlopen(f"{os.environ['ONWARD_SERVER']}/v1/offload") as response:
        storages = json.load(response)["storages"]
    return all(storage["complete"] for storage in storages if storage["name"] == name)


def storage_tests(*arguments):
    """Run suites.py. Each test's first commits wait until they are offloaded, so that it reads their data from S3."""
    finish = ClientStorage.tpc_finish
    waits = iter(range(6))

    def finish_and_wait(storage, *arguments, **options):
        tid = finish(storage, *arguments, **options)
        if next(waits, None) is not None:
            while not is_offloaded(storage._storage):
                time.sleep(0.05)
        return tid

    ClientStorage.tpc_finish = finish_and_wait
    sys.argv[1:] = arguments
    sys.exit(suites.main())


if __name__ == "__main__":
    commands = {command.__name__: command for command in (make, check, unreadable, times, storage_tests)}
    commands[sys.argv[1]](*sys.argv[2:])
