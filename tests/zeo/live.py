"""Move a database while it is being written: python tests/zeo/live.py DIRECTORY ZEO_ADDRESS"""

import filecmp
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

import transaction
import ZEO
import ZODB
from persistent.mapping import PersistentMapping
from ZODB.blob import Blob
from ZODB.Connection import TransactionMetaData
from ZODB.FileStorage import FileStorage
from ZODB.POSException import POSError

DIRECTORY = Path(sys.argv[1])
HOST, PORT = sys.argv[2].split(":")


def onward(*arguments):
    return [os.environ["ONWARD"], "object", *map(str, arguments)]


def fails(command, text):
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode != 0 and text in result.stderr, result


def eventually(condition: Callable[[], bool]):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def write_to_onward(storage):
    """Return the error of a commit, if any."""
    database = ZEO.DB((HOST, int(PORT)), storage=storage)
    try:
        with database.transaction() as connection:
            connection.root.moved = PersistentMapping()
    except POSError as error:
        return error
    finally:
        database.close()


class Original:
    """A FileStorage with commits, blobs, undos and aborted votes."""

    def __init__(self, name):
        self.name, self.file, self.blobs = name, DIRECTORY / f"{name}.fs", DIRECTORY / f"{name}.blobs"
        self.storage = FileStorage(str(self.file), blob_dir=str(self.blobs))
        self.database = ZODB.DB(self.storage)
        self.manager = transaction.TransactionManager()
        self.root = self.database.open(self.manager).root()
        self.random = random.Random(1)

    def write(self, steps):
        for _ in range(steps):
            key = self.random.randrange(20)
            kind = self.random.choice(["value", "value", "blob", "undo", "abort"])
            self.root[key] = Blob(self.random.randbytes(500)) if kind == "blob" else PersistentMapping(text="x" * key * 300)
            self.manager.commit()
            if kind == "undo":
                self.database.undo(self.database.undoLog(0, 1)[0]["id"], self.manager.get())
                self.manager.commit()
            elif kind == "abort":
                self.storage.tpc_abort(self.vote())

    def vote(self):
        metadata = TransactionMetaData()
        self.storage.tpc_begin(metadata)
        self.storage.store(self.storage.new_oid(), bytes(8), b"never committed" * 5000, "", metadata)
        self.storage.tpc_vote(metadata)
        return metadata

    def command(self, flag):
        return onward("import", self.file, "--storage", self.name, "--blobs", self.blobs, flag)

    def imported(self):
        result = subprocess.run(onward("storage", "list", "-o", "json"), capture_output=True, check=True)
        return next((it for it in json.loads(result.stdout)["items"] if it["name"] == self.name), {})

    def await_follower(self):
        eventually(lambda: self.imported().get("tid") == self.storage.lastTransaction().hex())

    def export(self, *flags):
        file, blobs = DIRECTORY / f"{self.name}-export.fs", DIRECTORY / f"{self.name}-export.blobs"
        subprocess.run(onward("export", file, "--storage", self.name, "--blobs", blobs, *flags), check=True)
        for blob in self.blobs.rglob("*.blob"):
            assert filecmp.cmp(blob, blobs / blob.relative_to(self.blobs), shallow=False), blob
        return file


def killed_followers_lose_nothing():
    original = Original("killed")
    original.write(100)
    fails(onward("import", "/dev/null", "--storage", "killed", "--finish"), "nothing has been imported")
    fails(onward("import", original.file, "--storage", "killed", "--follow"), "--blobs DIR")
    fails(original.command("--finish"), "stop the old server")
    for _ in range(4):
        before = original.imported().get("tid")
        with subprocess.Popen(original.command("--follow")) as follower:
            writer = threading.Thread(target=original.write, args=(40,))
            writer.start()
            eventually(lambda before=before: original.imported().get("tid") != before)
            follower.kill()
            writer.join()
        original.write(5)
    with subprocess.Popen(original.command("--follow")) as follower:
        metadata = original.vote()
        original.await_follower()
        original.storage.tpc_abort(metadata)
        assert write_to_onward("killed") is not None
        fails(original.command("--follow"), "another import")
        original.write(5)
        original.await_follower()
        follower.kill()
    original.write(20)
    original.database.close()
    subprocess.run(original.command("--finish"), check=True)
    subprocess.run(original.command("--finish"), check=True)
    assert filecmp.cmp(original.file, original.export(), shallow=False)

    # Once the storage has its own history, nothing more is imported.
    assert write_to_onward("killed") is None
    fails(original.command("--finish"), "not in this file")


def a_pack_of_the_original_is_followed():
    original = Original("packed")
    original.write(30)
    with subprocess.Popen(original.command("--follow")) as follower:
        original.await_follower()
        for _ in range(2):
            original.write(30)
            original.database.pack()
            original.write(10)
            original.await_follower()
        follower.send_signal(signal.SIGINT)
    assert follower.returncode == 0
    original.write(10)
    original.database.close()
    committed = original.file.stat().st_size
    with original.file.open("ab") as file:
        file.write(b"\x04 the server crashed")
    subprocess.run(original.command("--finish"), check=True)
    os.truncate(original.file, committed)
    # A pack can overtake the upload of a blob that it removes. `export` still compares every blob that the original has.
    exported = original.export("--without-blobs")
    source, copy = (FileStorage(str(file), read_only=True) for file in (original.file, exported))
    assert source.lastTransaction() == copy.lastTransaction()
    for record in (record for entry in source.iterator() for record in entry if record.data):
        assert copy.loadSerial(record.oid, record.tid) == record.data


killed_followers_lose_nothing()
a_pack_of_the_original_is_followed()
