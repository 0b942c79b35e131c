# Derived from ../_async/pool.py by derive.py. Do not edit.
"""What a client has in one process. A child of a fork begins with a new pool.

Threads share it through atomic operations alone, because a signal handler may call `close` while a lock is held.
"""

import os
import ssl
import weakref
from typing import Literal

from .._http import Limits, NoAnswer, now
from .._url import Server
from .._wire import tls_context
from .connection import Connection, Route
from .lookup import Lookup
from .runtime import Signal

type Lane = Literal["calls", "renewals", "starts"]
"""No lane waits for another. `starts` has grants, revocations, and the handshakes of watches and of waits for locks."""

_SMALL_LANE = 8


class Queue:
    """Admits the first `size` tickets, in the order of their arrival."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._tickets: list[Signal] = []

    def join(self, ticket: Signal) -> bool:
        """Returns whether the ticket is admitted. If it is not, it is set when its turn comes."""
        self._tickets.append(ticket)
        return ticket in self._tickets[: self._size]

    def leave(self, ticket: Signal) -> None:
        """A signal handler's exception can end this at any point, so call it again after an exception."""
        if ticket in self._tickets:
            self._tickets.remove(ticket)
        admitted = self._tickets[: self._size]
        # Tickets are set in their order, so only the last ones can be unset.
        first_unset = len(admitted)
        while first_unset > 0 and not admitted[first_unset - 1].is_set:
            first_unset -= 1
        for each in admitted[first_unset:]:
            each.set()


class Pool:
    def __init__(self, authorities: list[bytes] | None, connections: int) -> None:
        self.pid = os.getpid()
        self.is_closed = False
        self.lanes: dict[Lane, Queue] = {
            "calls": Queue(connections),
            "renewals": Queue(_SMALL_LANE),
            "starts": Queue(_SMALL_LANE),
        }
        self.searches, self.logins = Queue(1), Queue(1)
        self.lookups: dict[Server, Lookup] = {}
        self._authorities = authorities
        self._tls: ssl.SSLContext | None = None
        self._idle_max = connections + 2 * _SMALL_LANE
        self._idle: list[Connection] = []
        self._open: set[weakref.ref[Connection]] = set()
        self._awaited: dict[object, Signal] = {}

    def close(self) -> None:
        self.is_closed = True
        for reference in self._open.copy():
            if connection := reference():
                connection.interrupt()
        for signal in self._awaited.copy().values():
            signal.set()
        self._close_idle()

    def _close_idle(self) -> None:
        while connection := self._pop():
            connection.close()

    __del__ = _close_idle

    def wait(self, signal: Signal, timeout: float) -> bool:
        """Returns whether the signal is set within the timeout. The end of the client sets it."""
        self._awaited[key := object()] = signal
        try:
            return self.is_closed or signal.wait(timeout)
        finally:
            del self._awaited[key]

    def enter(self, queue: Queue, ticket: Signal, deadline: float) -> bool:
        """Returns whether the ticket's turn has come in time. The caller must leave the queue in each case."""
        return queue.join(ticket) or self.wait(ticket, deadline - now())

    def new(self, route: Route) -> Connection:
        return Connection(route, self._open)

    def open(self, connection: Connection, limits: Limits) -> None:
        """Closes the connection if it fails."""
        try:
            if self.is_closed:
                raise NoAnswer("the client is closed")
            if self._tls is None and self._authorities is not None:
                self._tls = tls_context(self._authorities)
            connection.open(self._tls, limits)
        except BaseException:
            connection.close()
            raise

    def take(self, route: Route, limits: Limits) -> Connection:
        while connection := self._pop():
            if connection.route is route and connection.is_reusable:
                return connection
            connection.close()
        connection = self.new(route)
        self.open(connection, limits)
        return connection

    def _pop(self) -> Connection | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def keep(self, connection: Connection) -> None:
        if len(self._idle) >= self._idle_max:
            return connection.close()
        self._idle.append(connection)
        if self.is_closed:
            self._close_idle()
