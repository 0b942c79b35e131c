import math
import os
import re
from typing import Self

from .._entry import Entry
from .._errors import Error
from .._http import NoAnswer
from .._records import Record, record_of
from .._values import Query
from .cluster import Cluster, Request
from .runtime import Resumable
from .scan import Scan
from .watch import Watch

_LEASE_ID = re.compile(rb"[0-9a-fA-F]{16}")
_PAUSE = 0.1


class Observer:
    """Yields the value of an election's leader, or None while nobody leads: at once, and then after each change.

    It waits out an outage. After a compaction or a reverted cluster, it continues with the present leader.
    """

    def __init__(self, cluster: Cluster, name: bytes) -> None:
        self._cluster = cluster
        self._prefix = name + b"/"
        self._candidates: dict[bytes, Record] = {}
        self._revision: int | None = None
        """That of `_candidates`. None if the history no longer has it."""
        self._told: tuple[int, bytes | None] | None = None
        """The fence and the value of the last leader that was yielded."""
        self._watch: Watch | None = None
        self._reconnect = Resumable(self._connect)
        """A reader that polls may be cancelled sooner than a connection is made."""
        self._is_open = False
        self._entry = Entry("observe")
        self._pid = os.getpid()

    async def __aenter__(self) -> Self:
        self._entry.claim()
        self._is_open, self._pid = True, os.getpid()
        try:
            await self._connect()
        except BaseException:
            self._entry.release()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iteration, also one that waits in another thread or task."""
        self._is_open = False
        self._reconnect.cancel()
        if self._watch is not None:
            self._watch.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes | None:
        if not self._entry.is_claimed:
            raise ValueError("Cannot read an observer outside of its with statement")
        if self._pid != os.getpid():
            raise RuntimeError(
                "Cannot read the parent's observer in a child of a fork; call observe() in the child"
            )
        while self._is_open:
            first = min(self._candidates.values(), key=lambda record: record.created, default=None)
            leader = (0, None) if first is None else (first.created, first.value)
            if leader != self._told:
                self._told = leader
                return leader[1]
            try:
                await self._advance()
            except NoAnswer:
                pass
            except Error as error:
                if error.code in ("ErrCompacted", "ErrFutureRevision"):
                    self._revision = None
                elif error.code != "Deadline":
                    raise
            else:
                continue
            watch, self._watch = self._watch, None
            if watch is not None:
                watch.close()
            await self._cluster.pause(_PAUSE)
        raise StopAsyncIteration

    async def _advance(self) -> None:
        if (watch := self._watch) is None:
            return await self._reconnect(math.inf)
        try:
            change = await watch._next_change()
        except NoAnswer:
            self._revision = watch._progress or self._revision
            raise
        if change is not None:
            for event in change.events:
                self._candidates.pop(event.key, None)
                if event.record is not None and self._is_candidate(event.record):
                    self._candidates[event.key] = event.record
            self._revision = change.revision

    async def _connect(self) -> None:
        """A reverted cluster reuses revisions, so a watch resumes only if its revision has the same candidates."""
        query: Query = {"encoding": "hex", "prefix": self._prefix.hex()}
        candidates, revision = self._candidates, self._revision
        if revision is None or (await self._read(query | {"revision": revision}))[0] != candidates:
            candidates, revision = await self._read(query)
        watch = await Watch(self._cluster, query, revision, resumes=False).__aenter__()
        self._candidates, self._revision, self._watch = candidates, revision, watch
        if not self._is_open:
            watch.close()

    async def _read(self, query: Query) -> tuple[dict[bytes, Record], int]:
        scan = Scan(self._cluster, Request("GET", "/v1/kv", query, lane="starts", follows=True), record_of)
        return {record.key: record async for record in scan if self._is_candidate(record)}, scan.revision

    def _is_candidate(self, record: Record) -> bool:
        """The rule of src/client/lock/lock-queue.ts. etcd's clients omit the leading zeros of a lease's id."""
        name = record.key[len(self._prefix) :]
        if record.lease is None:
            return record.count > 1 and _LEASE_ID.fullmatch(name) is not None
        return _LEASE_ID.fullmatch(name) is not None or name.rjust(16, b"0") == record.lease.encode()
