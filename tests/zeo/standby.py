"""A ZEO client with a persistent cache: python tests/zeo/standby.py ADDRESS CACHE_DIRECTORY write|read|observe VALUE"""

import sys

import transaction
import ZEO
from ZODB.POSException import ReadOnlyError

ADDRESS, CACHE, ACTION, VALUE = sys.argv[1:]
HOST, PORT = ADDRESS.split(":")

options = {"read_only_fallback": True} if ACTION == "observe" else {"client": "standby", "var": CACHE}
database = ZEO.DB((HOST, int(PORT)), wait_timeout=60, **options)
root = database.open().root()
if ACTION == "write":
    root["value"] = VALUE
    transaction.commit()
else:
    assert root["value"] == VALUE, root["value"]
if ACTION == "observe":
    root["value"] = "changed"
    try:
        transaction.commit()
    except ReadOnlyError:
        transaction.abort()
    else:
        raise AssertionError("an observer accepted a commit")
database.close()
