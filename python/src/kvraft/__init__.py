"""The client of kvraft. `kvraft.aio` has the same calls for asyncio."""

from ._errors import Compacted, Conflict, Error, LeaseLost, LockLost, LockTimeout, Outcome, OutOfBounds
from ._records import Change, Event, ListedKey, Record, TxnResult
from ._statements import (
    Condition,
    Operation,
    delete,
    exists,
    get,
    increment,
    missing,
    modified,
    number,
    put,
    value,
)
from ._sync.cache import Cache
from ._sync.client import Client, connect
from ._sync.leases import Leadership, Lease, Lock, Registration
from ._sync.observer import Observer
from ._sync.scan import Scan
from ._sync.watch import Watch
from ._values import Duration, Keep, Key, Value, decode_key, encode_key

__all__ = [
    "Cache",
    "Change",
    "Client",
    "Compacted",
    "Condition",
    "Conflict",
    "Duration",
    "Error",
    "Event",
    "Keep",
    "Key",
    "Leadership",
    "Lease",
    "LeaseLost",
    "ListedKey",
    "Lock",
    "LockLost",
    "LockTimeout",
    "Observer",
    "Operation",
    "OutOfBounds",
    "Outcome",
    "Record",
    "Registration",
    "Scan",
    "TxnResult",
    "Value",
    "Watch",
    "connect",
    "decode_key",
    "delete",
    "encode_key",
    "exists",
    "get",
    "increment",
    "missing",
    "modified",
    "number",
    "put",
    "value",
]
