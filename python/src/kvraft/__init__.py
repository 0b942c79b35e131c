"""The client of kvraft. `kvraft.aio` has the same calls for asyncio."""

from ._errors import Compacted, Conflict, Error, LeaseLost, LockLost, LockTimeout, OutOfBounds
from ._records import Event, Record, TxnResult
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
from ._sync.client import Client, connect
from ._sync.leases import Lease, Lock, Registration
from ._sync.watch import Watch
from ._values import Duration, Key, encode_key

__all__ = [
    "Client",
    "Compacted",
    "Condition",
    "Conflict",
    "Duration",
    "Error",
    "Event",
    "Key",
    "Lease",
    "LeaseLost",
    "Lock",
    "LockLost",
    "LockTimeout",
    "Operation",
    "OutOfBounds",
    "Record",
    "Registration",
    "TxnResult",
    "Watch",
    "connect",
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
