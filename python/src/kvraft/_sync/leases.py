# Derived from ../_async/leases.py by derive.py. Do not edit.
"""Leases that are renewed in the background, and the locks, elections and registrations that rest on them."""

import contextlib
import logging
import math
import os
import socket
from collections.abc import Callable
from datetime import timedelta
from typing import Self

from .. import _statements as statements
from .._entry import Entry
from .._errors import Error, LeaseLost, LockLost
from .._http import now
from .._records import field_bytes, record_of_headers
from .._values import Duration, Key, Query, Value, bytes_of, json_bytes, key_bytes, ttl_text
from .cluster import FIRST_ATTEMPT, Cluster, Request
from .pool import Queue
from .runtime import Background, Signal, finish

_log = logging.getLogger("kvraft")
_WAIT_MAX = 86_400
_WAITER_SILENCE_MAX = 10


class Lease:
    """Its keys are deleted when the with statement ends, or `ttl` seconds after the process has died."""

    ttl: float

    def __init__(self, cluster: Cluster, ttl: float, entry: Entry | None = None) -> None:
        self.ttl = ttl
        self._entry = entry
        self._cluster = cluster
        self._patience = min(FIRST_ATTEMPT, ttl / 6)
        self._id: str | None = None
        self._lost_at = -math.inf
        self._ended = Signal()
        self._renewals: Background | None = None
        self._is_revoked = False
        self._lock_key: tuple[bytes, int] | None = None
        """The key and the fence of a lock, without which its lease counts as lost."""
        self._pid = os.getpid()

    @property
    def id(self) -> str:
        if self._id is None:
            raise ValueError("Cannot use a lease or a lock outside of its with statement")
        return self._id

    @property
    def lost(self) -> bool:
        """True for good once nine tenths of the TTL have passed since the last confirmed renewal was sent."""
        return self._has_run_out or self._cluster.is_closed

    @property
    def _has_run_out(self) -> bool:
        if now() >= self._lost_at:
            self._lost_at = -math.inf
        return self._lost_at == -math.inf

    def wait_lost(self, timeout: Duration = math.inf) -> bool:
        """Returns `lost`, as soon as that is true, or after `timeout`."""
        deadline = now() + (timeout.total_seconds() if isinstance(timeout, timedelta) else timeout)
        while not self.lost and now() < deadline:
            # Timers stop while the machine sleeps, so look at the clock each second.
            self._cluster.pool.wait(self._ended, min(1, min(self._lost_at, deadline) - now()))
        return self.lost

    def __enter__(self) -> Self:
        assert self._entry is not None
        self._entry.claim()
        try:
            self._start()
        except BaseException:
            self._abandon(self._entry)
            raise
        return self

    def _start(self) -> None:
        """The caller must revoke the lease after any exception, which may come when the renewals already run."""
        self._pid = os.getpid()
        self._lost_at = self._grant() + 0.9 * self.ttl
        self._renewals = Background(self._keep_alive)

    def _abandon(self, entry: Entry) -> None:
        if self._id is None:
            entry.release()
        self.revoke()

    def __exit__(self, *_: object) -> None:
        self.revoke()

    def _grant(self) -> float:
        """Returns a time from which the lease lasts for its TTL. A lease that expires before that is known is replaced."""
        deadline = now() + self._cluster.timeout
        while True:
            sent_at = now()
            request = Request("POST", "/v1/leases", {"ttl": ttl_text(self.ttl)}, is_write=True, lane="starts")
            self._id = (self._cluster.call(request, deadline - now())).json()["id"]
            # A grant that has waited for an election says too little about when the lease ends.
            if now() - sent_at <= self.ttl / 3:
                return sent_at
            with contextlib.suppress(LeaseLost):
                return self._renew(deadline - now())

    def revoke(self) -> None:
        """Ends the lease. If no server answers, it expires instead. In a child of a fork, this does nothing."""
        if self._pid == os.getpid() and self._id is not None and not self._is_revoked:
            self._end()
            if self._renewals is not None:
                self._renewals.cancel()
            finish(self._revoke)

    def _revoke(self) -> None:
        try:
            self._is_revoked = True
            request = Request("DELETE", f"/v1/leases/{self.id}", is_write=True, lane="starts")
            self._cluster.release(request, min(self.ttl, self._cluster.timeout))
        except LeaseLost:
            pass
        except BaseException as error:
            self._is_revoked = False
            if not isinstance(error, Error):
                raise
            _log.warning("Cannot revoke the lease %s, which expires instead: %s", self.id, error)

    def _check_lock_key(self, timeout: float) -> None:
        """Raises LockLost if somebody has deleted the key, which gives the lock to the next client."""
        if self._lock_key is None:
            return
        key, fence = self._lock_key
        request = Request(
            "GET", f"/v1/kv/{key.hex()}", {"encoding": "hex"}, patience=self._patience, lane="renewals"
        )
        try:
            found = self._cluster.call(request, timeout)
            if record_of_headers(key, found.body, found.headers).created == fence:
                return
        except Error as error:
            if error.code != "ErrNoKey":
                raise
        raise LockLost("The lock was lost while it was in use: its key is gone", "LockLost", "not-done")

    def _end(self) -> None:
        self._lost_at = -math.inf
        self._ended.set()

    def _renew(self, timeout: float) -> float:
        """Returns when the confirmed attempt was sent."""
        sent_at = now()

        def note_attempt() -> Query:
            nonlocal sent_at
            sent_at = now()
            return {}

        self._cluster.call(
            Request(
                "POST", f"/v1/leases/{self.id}/renew", note_attempt, patience=self._patience, lane="renewals"
            ),
            timeout,
        )
        return sent_at

    def _keep_alive(self) -> None:
        why: object = "this process has not renewed it in time"
        try:
            pool = self._cluster.pool
            while not pool.wait(self._ended, self._lost_at - 0.6 * self.ttl - now()) and not self.lost:
                sent_at = self._renew(self._lost_at - now())
                if not self.lost:
                    self._lost_at = sent_at + 0.9 * self.ttl
                    self._check_lock_key(self._lost_at - now())
        except Error as error:
            why = error
        finally:
            is_expected = self._ended.is_set or self._cluster.is_closed
            # After the end of the client, a lock still excludes others until its time has run out.
            if not self._cluster.is_closed:
                self._end()
        if not is_expected:
            _log.warning("The lease %s is lost: %s", self.id, why)


class Lock:
    """Excludes the holders of all clients. Leaving its with statement raises LockLost if it was lost before."""

    fence: int
    """A number that is higher for each later holder."""

    def __init__(
        self, cluster: Cluster, name: bytes, ttl: float, wait: float, value: bytes | None = None
    ) -> None:
        self.fence = 0
        self._cluster = cluster
        self._path = f"/v1/locks/{name.hex()}"
        self._value = value
        self._wait = wait
        self._key = b""
        # A delayed request could take the lock again after its release, unless its lease ends with it.
        self._lease = Lease(cluster, ttl)
        self._entry = Entry("lock" if value is None else "elect")
        self._pid = os.getpid()

    @property
    def lost(self) -> bool:
        """Turns true before the lease can expire, and at the first renewal after a deletion of the key."""
        return self._lease.lost

    def wait_lost(self, timeout: Duration = math.inf) -> bool:
        """Returns `lost`, as soon as that is true, or after `timeout`."""
        return self._lease.wait_lost(timeout)

    @property
    def is_held(self) -> statements.Condition:
        """The condition under which `while_held` writes."""
        if self.fence == 0:
            raise ValueError("Cannot use a lock outside of its with statement")
        return statements.compare("created", self._key, "=", operand=self.fence)

    def __enter__(self) -> Self:
        self._entry.claim()
        self._pid, deadline = os.getpid(), now() + self._wait
        try:
            self._lease._start()
            while not self._acquire(deadline):
                if self._lease.lost:
                    self._lease.revoke()
                    self._lease = Lease(self._cluster, self._lease.ttl)
                    self._lease._start()
            self._lease._lock_key = (self._key, self.fence)
        except BaseException:
            self._lease._abandon(self._entry)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            if kind is None and self._pid == os.getpid():
                self._check_held()
        finally:
            self._lease.revoke()

    def _check_held(self) -> None:
        if self._lease._has_run_out:
            raise LockLost("The lock was lost while it was in use", "LockLost", "not-done")
        try:
            self._lease._check_lock_key(min(self._lease._lost_at - now(), self._cluster.timeout))
        except LockLost:
            raise
        except Error as error:
            if error.code != "Closed":
                _log.warning("Cannot check that the key of the lock still exists: %s", error)

    def _acquire(self, deadline: float) -> bool:
        holder = self._value or json_bytes({"host": socket.gethostname(), "pid": os.getpid()})
        query: Query = {"encoding": "hex", "lease": self._lease.id, "holder": f"%{holder.hex('%')}"}
        left: Callable[[], float] = lambda: min(_WAIT_MAX, max(0, deadline - now()))  # noqa: E731
        request = Request("POST", self._path, lambda: query | {"wait": f"{math.ceil(left() * 1000)}ms"})
        request.patience, request.lane, request.waits = _WAITER_SILENCE_MAX, "starts", True
        try:
            held = (self._cluster.call(request, left() + self._cluster.timeout)).json()
        except LeaseLost:
            self._lease._end()
            return False
        except Error as error:
            if error.code == "LockLost" or (error.code in ("Locked", "Deadline") and now() < deadline):
                return False
            raise
        self._key, self.fence = field_bytes(held, "key"), held["fence"]
        return not self._lease.lost


class Leadership(Lock):
    """The lock that the leader of an election holds. Other clients can observe its value."""

    def proclaim(self, value: str) -> None:
        """Changes the value without a new election. Raises LockLost if the leadership has ended."""
        when = [self.is_held.fields]
        then = [statements.put(self._key, election_value(value), lease=self._lease).fields]
        request = Request("POST", "/v1/txn", body=json_bytes({"if": when, "then": then}), is_write=True)
        if (self._cluster.call(request)).json()["branch"] == "else":
            raise LockLost("The leadership has ended, so nothing has changed", "LockLost", "done")


def election_value(value: str) -> bytes:
    if not isinstance(value, str):
        raise TypeError(f"Cannot use a {type(value).__name__} as the value of an election: wanted a str")
    if not value:
        raise ValueError("Cannot use an empty value in an election; give one, such as this process's address")
    return value.encode()


class Registration:
    """A key that exists while its with statement runs, and comes back after an outage."""

    def __init__(self, cluster: Cluster, key: Key, value: Value, ttl: float) -> None:
        self._cluster = cluster
        self._key, self._value = key_bytes(key), bytes_of(value)
        self._writers = Queue(1)
        self._is_taken = False
        self._lease = Lease(cluster, ttl)
        self._entry = Entry("register")
        self._stopped = Signal()
        self._pid = os.getpid()
        self._keeper: Background | None = None

    def __enter__(self) -> Self:
        self._entry.claim()
        self._pid = os.getpid()
        try:
            self._lease._start()
            self._put([])
            self._keeper = Background(self._keep)
        except BaseException:
            if self._lease._id is not None:
                self._stopped.set()
            self._lease._abandon(self._entry)
            raise
        return self

    def __exit__(self, *_: object) -> None:
        keeper, self._keeper = self._keeper, None
        if keeper is not None and self._pid == os.getpid():
            self._stopped.set()
            keeper.cancel()
            self._lease.revoke()

    def update(self, value: Value) -> None:
        """Changes the value. While another process has taken the key over, the value waits until the key is free.

        After an Error with the outcome `unknown`, as in an outage, the value is written as soon as possible.
        """
        if self._keeper is None or self._pid != os.getpid():
            raise ValueError("Cannot update a registration outside of its with statement or its process")
        earlier, self._value = self._value, (own := bytes_of(value))
        try:
            self._restore()
        except Error as error:
            if error.outcome == "refused" and self._value is own:
                self._value = earlier
            if error.outcome == "refused" or error.code == "Closed":
                raise
            text = f"Cannot update the registration now ({error.code}); it writes the value as soon as it can"
            if error.code == "Unreachable":
                text = f"Cannot update the registration: {error}"
            raise Error(text, error.code, "unknown") from None

    def _put(self, when: list[dict[str, object]]) -> bool:
        then = [statements.put(self._key, self._value, lease=self._lease).fields]
        body = json_bytes({"if": when, "then": then})
        done = self._cluster.call(Request("POST", "/v1/txn", body=body, is_write=True, lane="starts"))
        return bool(done.json()["branch"] == "then")

    def _keep(self) -> None:
        logged = None
        while not self._cluster.pool.wait(self._stopped, self._lease.ttl / 3):
            try:
                self._restore()
                logged = None
            except Error as error:
                if error.code != logged and not self._stopped.is_set and not self._cluster.is_closed:
                    _log.warning("A registration is delayed, and will be retried: %s", error)
                logged = error.code

    def _restore(self) -> None:
        """Writes the key if it is gone or outdated. While another process has taken it over, it stays that one's."""
        ticket, deadline = Signal(), now() + self._cluster.timeout
        try:
            has_turn = self._cluster.pool.enter(self._writers, ticket, deadline)
            while has_turn and now() < deadline:
                if self._stopped.is_set:
                    raise Error("The registration or its client is closed", "Closed", "not-done")
                try:
                    if self._try_to_restore():
                        return
                except LeaseLost:
                    self._lease._end()
            raise Error("Cannot write the key of the registration in time", "Deadline", "not-done")
        finally:
            try:
                self._writers.leave(ticket)
            finally:
                self._writers.leave(ticket)
            # The with statement may have ended during the grant of a new lease.
            if self._stopped.is_set:
                self._lease.revoke()

    def _try_to_restore(self) -> bool:
        if self._lease.lost:
            self._lease.revoke()
            self._lease = Lease(self._cluster, self._lease.ttl)
            self._lease._start()
        modified = 0
        try:
            request = Request("GET", f"/v1/kv/{self._key.hex()}", {"encoding": "hex"}, lane="starts")
            found = self._cluster.call(request)
            record = record_of_headers(self._key, found.body, found.headers)
            was_taken, self._is_taken = self._is_taken, record.lease != self._lease.id
            if self._is_taken and not was_taken:
                _log.warning(
                    "The registration %r waits until its key is gone, because another write has replaced it; "
                    "give each process a key of its own, and change the value only with update",
                    self._key,
                )
            if self._is_taken or record.value == self._value:
                return True
            modified = record.modified
        except Error as error:
            if error.code != "ErrNoKey":
                raise
        return self._put([statements.modified(self._key, "=", modified).fields])
