"""A copy of a range in memory, which a thread or a task keeps up to date."""

import logging
import os
import threading
from collections.abc import Callable, ItemsView, Iterator, KeysView, Mapping, ValuesView
from typing import Any, Self, overload

from .._entry import Entry
from .._errors import Compacted, Error
from .._http import NoAnswer, now, reraise_from_handler
from .._records import Change, record_of
from .._values import Duration, Key, Query, key_bytes, seconds_of, whole
from .cluster import Cluster, Request
from .runtime import Background, Signal
from .scan import Scan
from .watch import Watch

_log = logging.getLogger("kvraft")
_LEADER_PATIENCE = 2
"""Long enough for an election."""
_RELOAD_AFTER = 1
_RELOAD_PAUSE = 0.25
_KEY_OVERHEAD_BYTES = 256
_CURED_BY_A_LOAD = ("Deadline", "ErrCompacted", "ErrFutureRevision", "ErrStandby")
_MISSING: Any = object()
_HIDDEN: dict[Any, Any] = {}

_following: dict[int, Cache[Any]] = {}


def _hide_from_child() -> None:
    while _following:
        _following.popitem()[1]._shown = _HIDDEN


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_hide_from_child)


class Cache[V](Mapping[str, V]):
    """A read-only map of whole keys that follows the cluster. Any thread may read it, and no read waits for a server.

    It changes by whole revisions, so use `snapshot` or `items` to read several keys of one revision. Keys are in no
    particular order, and bytes of a key that are not UTF-8 are surrogate escapes. After its end, each read raises.
    """

    def __init__(
        self, cluster: Cluster, query: Query, decode: Callable[[bytes], V], stale: bool, max_bytes: int
    ) -> None:
        self._cluster, self._query, self._decode = cluster, query, decode
        self._may_start_stale, self._max_bytes = stale, max_bytes
        self._values: dict[str, V] = {}
        self._shown: dict[Any, Any] = _HIDDEN
        """`_values` while a lookup needs neither the lock nor a check, and otherwise `_HIDDEN`."""
        self._stored: dict[str, bytes] = {}
        """The undecoded values, also the invalid ones."""
        self._bytes = self._revision = 0
        self._lock = threading.RLock()
        self._changed = Signal()
        self._is_open = self._is_current = False
        self._end: Error | None = None
        self._watch: Watch | None = None
        self._follower: Background | None = None
        self._entry = Entry("cache")
        self._pid = os.getpid()

    def __repr__(self) -> str:
        return f"<kvraft cache of {len(self._values)} keys at revision {self._revision}>"

    @overload
    def get(self, key: Key, /) -> V | None: ...
    @overload
    def get[D](self, key: Key, /, default: D) -> V | D: ...
    def get(self, key: Key, /, default: Any = None) -> Any:
        shown = self._shown
        value = shown.get(key, _MISSING)
        if value is not _MISSING:
            return value
        return default if shown is not _HIDDEN and type(key) is str else self._find(key, default)

    def __getitem__(self, key: Key) -> V:
        value: V = self._shown.get(key, _MISSING)
        if value is _MISSING and (value := self._find(key, _MISSING)) is _MISSING:
            raise KeyError(key)
        return value

    def __contains__(self, key: Any) -> bool:
        return self.get(key, _MISSING) is not _MISSING

    def _find(self, key: Key, default: Any) -> Any:
        name = key if isinstance(key, str) else _name_of(key_bytes(key))
        self._check_readable()
        with self._lock:
            return self._values.get(name, default)

    def __len__(self) -> int:
        self._check_readable()
        with self._lock:
            return len(self._values)

    def snapshot(self) -> dict[str, V]:
        """Returns a copy of one revision. It shares the decoded values with the cache, so do not change them."""
        self._check_readable()
        with self._lock:
            return self._values.copy()

    def __iter__(self) -> Iterator[str]:
        return iter(self.snapshot())

    def keys(self) -> KeysView[str]:
        return self.snapshot().keys()

    def values(self) -> ValuesView[V]:
        return self.snapshot().values()

    def items(self) -> ItemsView[str, V]:
        return self.snapshot().items()

    @property
    def revision(self) -> int:
        """The revision that the cache shows."""
        return self._revision

    @property
    def is_current(self) -> bool:
        """False after a stale start, during an outage, and after the end. A silent member is noticed within 18 s."""
        has_ended = self._end is not None or self._cluster.is_closed or self._pid != os.getpid()
        return self._is_current and not has_ended

    def _check_readable(self) -> None:
        if not self._is_open:
            raise ValueError("Cannot read a cache outside of its with statement")
        if self._pid != os.getpid():
            raise RuntimeError(
                "Cannot read the parent's cache in a child of a fork; call cache() in the child"
            )
        if self._end is not None or self._cluster.is_closed:
            why = self._end or "the client is closed"
            text = f"Cannot read the cache, which gets no more changes: {why}"
            raise Error(text, "Closed", "not-done") from self._end

    async def wait_for(self, revision: int, timeout: Duration | None = None) -> None:
        """Returns when the cache shows `revision` or a later one, to read your own write.

        A revision that has changed none of the cache's keys costs a second and a reload. After `timeout`, or that of
        the client, it raises an Error with the code Deadline.
        """
        whole("revision", revision, 0)
        deadline = now() + (self._cluster.timeout if timeout is None else seconds_of("timeout", timeout, 0))
        reload_at = now() + _RELOAD_AFTER
        while True:
            changed = self._changed
            self._check_readable()
            if self._revision >= revision:
                return
            if now() >= deadline:
                text = f"Cannot wait any longer for revision {revision}: the cache is at {self._revision}"
                raise Error(text, "Deadline", "not-done")
            if now() >= reload_at:
                reload_at = now() + _RELOAD_AFTER
                self._close_watch()
            await self._cluster.pool.wait(changed, min(deadline, reload_at) - now())

    async def __aenter__(self) -> Self:
        self._entry.claim()
        self._pid = os.getpid()
        try:
            await self._start()
        except BaseException:
            self._close_watch()
            self._entry.release()
            raise
        self._is_open, self._shown = True, self._values
        _following[id(self)] = self
        self._follower = Background(self._follow)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._is_open = False
        if self._pid == os.getpid() and self._follower is not None:
            self._stop(Error("it is closed", "Closed", "not-done"))
            self._follower.cancel()

    async def _start(self) -> None:
        patience = min(_LEADER_PATIENCE, self._cluster.timeout / 2) if self._may_start_stale else None
        while True:
            try:
                return await self._connect(Request("GET", "/v1/kv", self._query), patience)
            except Compacted:
                pass
            except Error as error:
                if not self._may_start_stale or error.code != "Deadline":
                    raise
                await self._load(Request("GET", "/v1/kv", self._query, is_stale=True))
                _log.warning("A cache has started with stale data, and keeps trying: %s", error)
                return

    async def _follow(self) -> None:
        end = Error("its thread or task has ended", "Closed", "not-done")
        reload = Request("GET", "/v1/kv", self._query, lane="starts", follows=True)
        try:
            while self._end is None:
                try:
                    if self._watch is None:
                        await self._connect(reload, _LEADER_PATIENCE if self._is_current else None)
                    await self._apply_changes()
                except (NoAnswer, Error) as error:
                    if isinstance(error, Error) and error.code not in _CURED_BY_A_LOAD:
                        raise
                    if self._is_current and not self._cluster.is_closed:
                        _log.info("A cache is no longer current, and loads its keys again")
                    self._is_current = False
                    await self._cluster.pause(_RELOAD_PAUSE)
        except Error as error:
            end = error
            if self._end is None and not self._cluster.is_closed:
                _log.error("A cache has ended, and each read of it now raises: %s", error)
        finally:
            self._stop(end)

    async def _connect(self, request: Request, timeout: float | None) -> None:
        """During an outage the cluster may be reverted, and reuse revisions. So each watch follows a load of its own."""
        await self._load(request, timeout)
        self._watch = await Watch(self._cluster, self._query, self._revision, resumes=False).__aenter__()
        self._is_current = True

    async def _apply_changes(self) -> None:
        """Returns when the watch is closed."""
        assert self._watch is not None
        try:
            while self._end is None and (change := await self._watch._next_change()) is not None:
                self._apply(change)
        finally:
            self._close_watch()
            self._watch = None

    def _close_watch(self) -> None:
        if (watch := self._watch) is not None:
            watch.close()

    def _stop(self, end: Error) -> None:
        with self._lock:
            self._end, self._shown = self._end or end, _HIDDEN
        _following.pop(id(self), None)
        self._close_watch()
        self._changed.set()

    async def _load(self, request: Request, timeout: float | None = None) -> None:
        stored: dict[str, bytes] = {}
        values: dict[str, V] = {}
        size = 0
        scan = Scan(self._cluster, request, record_of, timeout=timeout)
        async for record in scan:
            name, value = _name_of(record.key), record.value
            stored[name] = value
            size = self._checked(size + _size_of(name, value))
            is_known = self._stored.get(name) == value
            decoded = self._values.get(name, _MISSING) if is_known else self._decoded(name, value)
            if decoded is not _MISSING:
                values[name] = decoded
        with self._lock:
            self._stored, self._values = stored, values
            self._show(scan.revision, size)

    def _apply(self, change: Change) -> None:
        size = self._bytes
        decoded: dict[str, V] = {}
        for event in change.events:
            name = _name_of(event.key)
            if name in self._stored:
                size -= _size_of(name, self._stored.pop(name))
            if event.record is None:
                decoded[name] = _MISSING
            else:
                self._stored[name] = event.record.value
                size += _size_of(name, event.record.value)
                decoded[name] = self._decoded(name, event.record.value)
        self._checked(size)
        with self._lock:
            self._shown = _HIDDEN
            for name, value in decoded.items():
                if value is _MISSING:
                    self._values.pop(name, None)
                else:
                    self._values[name] = value
            self._show(change.revision, size)

    def _show(self, revision: int, size: int) -> None:
        self._revision, self._bytes = revision, size
        if self._is_open and self._end is None:
            self._shown = self._values
        changed, self._changed = self._changed, Signal()
        changed.set()

    def _decoded(self, name: str, value: bytes) -> V:
        """Returns the last valid value, or `_MISSING`, in place of an invalid one."""
        try:
            return self._decode(value)
        except Exception as error:
            reraise_from_handler(error)
            # The text of the exception may quote the value.
            _log.warning(
                "A cache ignores the value of %r, for which decode raises %s", name, type(error).__name__
            )
            return self._values.get(name, _MISSING)

    def _checked(self, size: int) -> int:
        if size > self._max_bytes:
            text = f"Cannot cache the keys: they take more than {self._max_bytes} bytes"
            raise Error(f"{text}; raise max_bytes, or cache fewer keys", "ErrTooLarge", "refused")
        return size


def _name_of(key: bytes) -> str:
    return key.decode(errors="surrogateescape")


def _size_of(name: str, value: bytes) -> int:
    return len(name) + len(value) + _KEY_OVERHEAD_BYTES
