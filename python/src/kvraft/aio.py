"""The client of kvraft for asyncio. Errors, records, conditions and operations are those of `kvraft`."""

from ._async.cache import Cache
from ._async.client import Client, connect
from ._async.leases import Leadership, Lease, Lock, Registration
from ._async.observer import Observer
from ._async.scan import Scan
from ._async.watch import Watch

__all__ = [
    "Cache",
    "Client",
    "Leadership",
    "Lease",
    "Lock",
    "Observer",
    "Registration",
    "Scan",
    "Watch",
    "connect",
]
