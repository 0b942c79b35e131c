"""The client of kvraft for asyncio. Errors, records, conditions and operations are those of `kvraft`."""

try:
    from ._async.client import Client, connect
except ModuleNotFoundError as error:
    error.add_note("kvraft.aio needs the extra aio; install kvraft[aio]")
    raise
from ._async.leases import Lease, Lock, Registration
from ._async.watch import Watch

__all__ = ["Client", "Lease", "Lock", "Registration", "Watch", "connect"]
