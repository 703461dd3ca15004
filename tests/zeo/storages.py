"""What programs rely on, besides the suites: a quota, history for a time, packs that take garbage and blobs, merges.

    ONWARD=path/to/onward python tests/zeo/storages.py
"""

import os
import re
import secrets
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from tempfile import TemporaryDirectory

import transaction
import ZODB
from BTrees.Length import Length
from BTrees.OOBTree import OOBTree
from persistent.mapping import PersistentMapping
from ZEO.ClientStorage import ClientStorage
from ZODB.blob import Blob
from ZODB.POSException import StorageError, UndoError
from ZODB.utils import z64
from zc.zlibstorage import ZlibStorage

from cluster import Node, running

PATIENCE = 30.0
MIB = 1 << 20


def onward(node: Node, *arguments: str) -> None:
    """Run a command of Onward."""
    subprocess.run([os.environ["ONWARD"], *arguments], env=os.environ | {"ONWARD_SERVER": node.http}, check=True)


def eventually(what: str, holds: Callable[[], bool]) -> None:
    """Wait until something holds."""
    deadline = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < deadline, what
        time.sleep(0.1)


def commit(db: ZODB.DB, value: object) -> bool:
    """Put a value into the root. Return whether the quota of the storage allowed it."""
    try:
        with db.transaction() as connection:
            connection.root()["value"] = value
    except StorageError as error:
        assert "quota" in str(error), error
        return False
    return True


def quota(node: Node) -> None:
    """A commit beyond the quota is refused, and a pack makes room."""
    onward(node, "object", "storage", "set", "small", "--quota-mib", "1")
    db = ZODB.DB(ClientStorage(node.zeo, "small"))
    quarter = secrets.token_bytes(MIB // 4)
    fitting = next(count for count in range(9) if not commit(db, quarter))
    assert fitting == 3, fitting  # The root and its overhead take a little of the quota.
    onward(node, "object", "storage", "pack", "small")
    eventually("the pack makes room", lambda: commit(db, quarter))
    db.close()


def history(node: Node) -> None:
    """A storage packs itself, once its history is older than it is to keep."""
    storage = ClientStorage(node.zeo, "young")
    db = ZODB.DB(storage)
    for number in range(5):
        commit(db, number)
    assert len(storage.history(z64, size=10)) > 5
    time.sleep(2)  # What is too young for the first pack would wait a minute for the next.
    onward(node, "object", "storage", "set", "young", "--history", "1s")
    eventually("what was replaced goes by itself", lambda: len(storage.history(z64, size=10)) == 1)
    with db.transaction() as connection:
        assert connection.root()["value"] == 4
    db.close()


def garbage(node: Node) -> None:
    """What nothing refers to goes with a pack, also where a program compresses its records."""
    storage = ClientStorage(node.zeo, "compressed")
    db = ZODB.DB(ZlibStorage(storage))
    text = "the same again and again " * 20
    commit(db, PersistentMapping(kept=PersistentMapping(text=text), dropped=PersistentMapping(text=text)))
    with db.transaction() as connection:
        del connection.root()["value"]["dropped"]
    assert len(storage) == 4
    onward(node, "object", "storage", "pack", "compressed")
    eventually("the object that was dropped goes", lambda: len(storage) == 3)
    with db.transaction() as connection:
        assert connection.root()["value"]["kept"]["text"] == text
    db.close()


def blobs(node: Node) -> None:
    """The cluster lets go of a blob with the last revision that it belongs to."""

    def kept() -> int:
        with urllib.request.urlopen(f"{node.http}/metrics") as answer:
            return int(re.findall(rb"(?m)^onward_files_bytes(?:{.*})? (\d+)", answer.read())[0])

    assert kept() == 0
    with TemporaryDirectory() as folder:
        db = ZODB.DB(ClientStorage(node.zeo, "pictures", blob_dir=folder))
        for picture in (b"the first", b"the second"):
            commit(db, Blob(picture))
        assert kept() == len(b"the first" b"the second")
        onward(node, "object", "storage", "pack", "pictures")
        eventually("the first picture goes", lambda: kept() == len(b"the second"))
        with db.transaction() as connection, connection.root()["value"].open() as picture:
            assert picture.read() == b"the second"
        db.close()
    onward(node, "object", "storage", "drop", "pictures", "--yes")
    eventually("the second picture goes with its storage", lambda: kept() == 0)


def undo(node: Node) -> None:
    """Something can be undone that changed since, if ZODB can merge that."""
    db = ZODB.DB(ClientStorage(node.zeo, "undone"))
    root = db.open().root()
    root.update(tree=OOBTree({"0": 0, "z": 0}), count=Length(), plain=PersistentMapping())
    transaction.commit()
    for key in "abc":
        root["tree"][key] = key
        root["count"].change(1)
        transaction.commit()
    first = db.undoLog(0, 3)[2]["id"]
    db.undo(first)
    transaction.commit()
    assert (list(root["tree"]), root["count"]()) == (["0", "b", "c", "z"], 2)
    for key in "ab":
        root["plain"][key] = key
        transaction.commit()
    db.undo(db.undoLog(0, 2)[1]["id"])
    try:
        transaction.commit()
    except UndoError:
        transaction.abort()
    else:
        raise AssertionError("a mapping was merged")
    assert list(root["plain"]) == ["a", "b"]
    db.close()


class Peak(Length):
    """A class of an application that merges in its own way."""

    def _p_resolveConflict(self, old: int, committed: int, wanted: int) -> int:
        return max(committed, wanted)


class Watched(ClientStorage):
    """A client that counts the conflicts which the server leaves to it."""

    resolved = 0

    def tryToResolveConflict(self, *arguments: bytes) -> bytes:
        self.resolved += 1
        return super().tryToResolveConflict(*arguments)


def counters(node: Node) -> None:
    """The server merges counters, and leaves all else to the client, which then sees what was committed."""
    storage = Watched(node.zeo, "counted")
    ours, theirs = ZODB.DB(storage), ZODB.DB(ClientStorage(node.zeo, "counted", server_sync=True))
    root = ours.open().root()

    def collide(*objects: Length) -> tuple[list[int], int]:
        """Another client adds 5 to each while this one adds 2; returns their values, and how many this one merged."""
        root["objects"] = objects
        transaction.commit()
        storage.resolved = 0
        for one in objects:
            one.change(2)
        with theirs.transaction() as connection:
            for one in connection.root()["objects"]:
                one.change(5)
        transaction.commit()
        values = [one() for one in objects]
        with theirs.transaction() as connection:
            assert [one() for one in connection.root()["objects"]] == values
        return values, storage.resolved

    assert collide(Length(1), Length(-300)) == ([8, -293], 0)
    assert collide(Length(1), Peak(1), Length(0.5)) == ([8, 6, 7.5], 2)
    assert collide(Length(2**63 - 7)) == ([2**63], 1)
    assert collide(*(Length() for _ in range(1100))) == ([7] * 1100, 100)
    ours.close()
    theirs.close()


def main() -> int:
    with running(nodes=1) as cluster:
        for check in (quota, history, garbage, blobs, undo, counters):
            check(cluster.nodes[0])
    return 0


if __name__ == "__main__":
    sys.exit(main())
