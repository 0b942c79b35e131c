import re
from typing import Self

from .._entry import Entry
from .._errors import Error
from .._records import Record, record_of
from .._values import Query
from .cluster import Cluster, Request
from .scan import Scan
from .watch import Watch

_LEASE_ID = re.compile(rb"[0-9a-fA-F]{16}")


class Observer:
    """Yields the value of an election's leader, or None while nobody leads: at once, and then after each change.

    It waits out an outage. If the history is compacted meanwhile, it continues with the present leader.
    """

    def __init__(self, cluster: Cluster, name: bytes) -> None:
        self._cluster = cluster
        self._prefix = name + b"/"
        self._candidates: dict[bytes, Record] = {}
        self._told: tuple[int, bytes | None] | None = None
        """The fence and the value of the last leader that was yielded."""
        self._watch: Watch | None = None
        self._is_open = False
        self._entry = Entry("observe")

    async def __aenter__(self) -> Self:
        self._entry.claim()
        self._is_open = True
        try:
            await self._load()
        except BaseException:
            self._entry.release()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iteration, also one that waits in another thread or task."""
        self._is_open = False
        if self._watch is not None:
            self._watch.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes | None:
        if not self._entry.is_claimed:
            raise ValueError("Cannot read an observer outside of its with statement")
        while self._is_open:
            first = min(self._candidates.values(), key=lambda record: record.created, default=None)
            leader = (0, None) if first is None else (first.created, first.value)
            if leader != self._told:
                self._told = leader
                return leader[1]
            try:
                await self._advance()
            except Error as error:
                if error.code not in ("Deadline", "ErrCompacted", "ErrFutureRevision"):
                    raise
                watch, self._watch = self._watch, None
                if watch is not None:
                    watch.close()
        raise StopAsyncIteration

    async def _advance(self) -> None:
        if self._watch is None:
            await self._load()
        elif change := await self._watch._next_change():
            for event in change.events:
                self._candidates.pop(event.key, None)
                if event.record is not None and self._is_candidate(event.record):
                    self._candidates[event.key] = event.record

    async def _load(self) -> None:
        query: Query = {"encoding": "hex", "prefix": self._prefix.hex()}
        scan = Scan(self._cluster, Request("GET", "/v1/kv", query, lane="starts", follows=True), record_of)
        candidates = {record.key: record async for record in scan if self._is_candidate(record)}
        watch = await Watch(self._cluster, query, scan.revision).__aenter__()
        self._candidates, self._watch = candidates, watch
        if not self._is_open:
            watch.close()

    def _is_candidate(self, record: Record) -> bool:
        """The rule of src/client/lock/lock-queue.ts. etcd's clients omit the leading zeros of a lease's id."""
        name = record.key[len(self._prefix) :]
        if record.lease is None:
            return record.count > 1 and _LEASE_ID.fullmatch(name) is not None
        return _LEASE_ID.fullmatch(name) is not None or name.rjust(16, b"0") == record.lease.encode()
