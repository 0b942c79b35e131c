"""The client of kvraft for asyncio. Errors, records, conditions and operations are those of `kvraft`."""

from ._async.client import Client, connect
from ._async.leases import Lease, Lock, Registration
from ._async.watch import Watch

__all__ = ["Client", "Lease", "Lock", "Registration", "Watch", "connect"]
