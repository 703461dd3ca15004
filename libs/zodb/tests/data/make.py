"""Makes the files beside it with ZODB 6 and its FileStorage: `python make.py`.

Each `Data.fs` has a list of what FileStorage's own iterator reads from it.
"""

import os
import tempfile
from base64 import encodebytes

from ZODB.Connection import TransactionMetaData
from ZODB.FileStorage import FileStorage
from ZODB.utils import p64, u64, z64
from persistent.TimeStamp import TimeStamp

BLOB = b"\x80\x03cZODB.blob\nBlob\nq\x00.\x80\x03N."
FIRST = TimeStamp(2026, 1, 2, 3, 4, 5.5).raw()


class History:
    """Commits transactions, a minute after each other."""

    def __init__(self, path):
        self.storage = FileStorage(path, create=True, blob_dir=path + ".blobs")
        self.tids = []

    def commit(self, *steps, user=b"", description=b"", extension=None):
        meta = TransactionMetaData(user, description, extension)
        tid = p64(u64(FIRST) + (len(self.tids) << 32))
        self.storage.tpc_begin(meta, tid)
        for step in steps:
            step(meta)
        self.storage.tpc_vote(meta)
        self.storage.tpc_finish(meta)
        self.tids.append(tid)
        return tid

    def serial(self, oid):
        position = self.storage._index.get(p64(oid))
        return self.storage._read_data_header(position).tid if position else z64

    def store(self, oid, data):
        return lambda meta: self.storage.store(p64(oid), self.serial(oid), data, "", meta)

    def blob(self, oid, content):
        def step(meta):
            with tempfile.NamedTemporaryFile(delete=False) as file:
                file.write(content)
            self.storage.storeBlob(p64(oid), self.serial(oid), BLOB, file.name, "", meta)
        return step

    def delete(self, oid):
        return lambda meta: self.storage.deleteObject(p64(oid), self.serial(oid), meta)

    def undo(self, tid):
        return lambda meta: self.storage.undo(encodebytes(tid).strip(), meta)

    def restore(self, oid, data, tid):
        def step(meta):
            self.storage.restore(p64(oid), self.storage._tid, data, "", tid, meta)
        return step


def everything(path):
    h = History(path)
    h.commit(h.store(0, b"root"), h.store(1, b"one"), h.store(2, b"two"), user=b"\xff\xfe", description=b"add",
             extension={"list": [1, "x"], "raw": b"\x80"})
    change = h.commit(h.store(1, b"ONE"), h.store(2, b"TWO"), user=b"/ me")
    undo = h.commit(h.undo(change), description=b"undo")
    h.commit(h.undo(undo), description=b"undo of undo")
    delete = h.commit(h.delete(2))
    h.commit(h.undo(delete))
    second = h.commit(h.store(1, b"second"))
    third = h.commit(h.store(1, b"third"))
    h.commit(h.undo(third), h.undo(second), description=b"several undos")
    add = h.commit(h.store(3, b"three"))
    h.commit(h.undo(add), description=b"undone creation")
    again = h.commit(h.store(3, b"again"))
    h.commit(h.undo(again), description=b"back to nothing")
    h.commit(description=b"nothing")
    h.commit(h.store(1, b"first"), h.store(1, b"last"), description=b"twice in one transaction")
    h.commit(h.restore(1, b"ONE", change), h.restore(2, None, None), h.restore(4, b"four", None))
    h.commit(h.blob(5, b"blob"))
    blob = h.commit(h.blob(5, b"changed"))
    h.commit(h.undo(blob))
    return h


def packed(path):
    h = everything(path)
    h.storage.pack(TimeStamp(h.tids[6]).timeTime(), lambda data: [p64(1), p64(2)] if data == b"root" else [])
    return h


def listing(storage):
    for transaction in storage.iterator():
        texts = transaction.user, transaction.description, transaction.extension_bytes
        yield " ".join(["txn", transaction.tid.hex(), repr(transaction.status), *(text.hex() or "-" for text in texts)])
        for record in transaction:
            if record.data_txn:
                data = "from " + record.data_txn.hex()
            else:
                data = "gone" if record.data is None else "data " + record.data.hex()
            yield f"obj {record.oid.hex()} {data}"


if __name__ == "__main__":
    here = os.path.dirname(os.path.abspath(__file__))
    for make in everything, packed:
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "Data.fs")
            history = make(path)
            with open(os.path.join(here, make.__name__ + ".txt"), "w") as file:
                file.writelines(line + "\n" for line in listing(history.storage))
            history.storage.close()
            os.replace(path, os.path.join(here, make.__name__ + ".fs"))
