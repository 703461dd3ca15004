"""The way of a Data.fs to a server and back."""

import unittest
from pathlib import Path

import transaction
import ZODB
from persistent.mapping import PersistentMapping
from ZODB.blob import Blob
from ZODB.Connection import TransactionMetaData
from ZODB.FileStorage import FileStorage
from ZODB.tests.StorageTestBase import StorageTestBase

import remote
from compare import answers, differences, questions


def fill(path: str, with_blobs: bool = True) -> None:
    """Write a database with all that a Data.fs can hold: undo, deletions, extensions, blobs, empty transactions."""
    storage = FileStorage(path, blob_dir=f"{path}.blobs")
    database = ZODB.DB(storage)
    manager = transaction.TransactionManager()
    connection = database.open(manager)
    root = connection.root()

    def commit(note: str, user: str = "", **extension: object) -> None:
        current = manager.get()
        current.note(note)
        if user:
            current.setUser(user)
        for name, value in extension.items():
            current.setExtendedInfo(name, value)
        manager.commit()

    for number in range(5):
        root[number] = PersistentMapping(value=number)
        commit(f"create {number}")
    root["blob"] = Blob(b"first") if with_blobs else PersistentMapping()
    commit("add a blob", "jürgen", request_type="POST", numbers={"one": 1, "half": 0.5}, nothing=None)
    if with_blobs:
        with root["blob"].open("w") as file:
            file.write(b"second")
    else:
        root["blob"]["content"] = b"second"
    commit("ändern", "/ jane")
    root[0]["value"] = 100
    root[1]["value"] = 101
    commit("change two objects", flag=True, big=2**40, data=b"\x00\xff")

    def undo(count: int, first: int = 0) -> None:
        database.undoMultiple([entry["id"] for entry in database.undoLog(first, first + count)], manager.get())
        commit(f"undo {count}")
        connection.sync()

    undo(1)
    undo(1)
    undo(2, 2)
    root["new"] = PersistentMapping(text="x" * 100_000)
    commit("create what is undone next")
    undo(1)

    garbage = root[4]._p_oid
    del root[4]
    commit("unlink an object")
    meta = TransactionMetaData("", "delete it", {})
    storage.tpc_begin(meta)
    storage.deleteObject(garbage, storage.getTid(garbage), meta)
    storage.tpc_vote(meta)
    storage.tpc_finish(meta)
    meta = TransactionMetaData("", "nothing at all", {})
    storage.tpc_begin(meta)
    storage.tpc_vote(meta)
    storage.tpc_finish(meta)
    root["last"] = "ready"
    commit("end")
    database.close()


class Migration(StorageTestBase):
    """A copy by copyTransactionsFrom."""

    def setUp(self) -> None:
        super().setUp()
        fill("Data.fs", with_blobs=False)
        self._source = FileStorage("Data.fs", read_only=True)
        self._storage = remote.connect(remote.fresh_name())
        self._storage.copyTransactionsFrom(self._source)

    def tearDown(self) -> None:
        self._source.close()
        super().tearDown()

    def testRoundTrip(self) -> None:
        """The file that comes back is the one that went out, byte for byte."""
        copy = FileStorage("Copy.fs")
        copy.copyTransactionsFrom(self._storage)
        copy.close()
        self.assertEqual(Path("Data.fs").read_bytes(), Path("Copy.fs").read_bytes())

    def testBlobsAreNotLeftBehind(self) -> None:
        """ZEO's client copies none of their files."""
        fill("Blobs.fs")
        source, copy = FileStorage("Blobs.fs", read_only=True), remote.connect(remote.fresh_name())
        self.addCleanup(source.close)
        self.addCleanup(copy.close)
        self.assertRaisesRegex(Exception, "onward object import", copy.copyTransactionsFrom, source)

    def testNoFolderIsShared(self) -> None:
        database = ZODB.DB(remote.connect(remote.fresh_name(), blob_dir="shared", shared_blob_dir=True))
        self.addCleanup(database.close)
        manager = transaction.TransactionManager()
        database.open(manager).root()["picture"] = Blob(b"a cat")
        self.assertRaisesRegex(Exception, "shared-blob-dir off", manager.commit)
        manager.abort()

    def testAnswers(self) -> None:
        """The server answers as FileStorage does, at each transaction."""
        records = [(record.oid, entry.tid) for entry in self._source.iterator() for record in entry]
        asked = list(questions(sorted({oid for oid, _ in records}), sorted({tid for _, tid in records})))
        self.assertGreater(len(asked), 200)
        found = differences(answers(self._source, asked), answers(self._storage, asked))
        if found:
            self.fail("\n".join([*found[:20], f"{len(found)} of {len(asked)} answers differ: {found[0]:.300}"]))


def suite() -> unittest.TestSuite:
    return remote.methods(Migration)
