# Derived from ../_async/watch.py by derive.py. Do not edit.
import json
import math
import os
import threading
from collections import deque
from typing import Self

from .._entry import Entry
from .._errors import Error, error_of
from .._http import Limits, NoAnswer, TimedOut
from .._records import Event, event_of
from .._values import Query
from .cluster import Cluster, Request
from .connection import Connection
from .runtime import Cancelled, Resumable

_SILENCE_MAX = 18
"""A member sends its progress every 15 s."""
_PAUSE = 0.1


class Watch:
    """The changes of some keys, in their order. It resumes at any member without a gap or a repeat, or raises."""

    def __init__(self, cluster: Cluster, query: Query, after: int | None) -> None:
        self._cluster = cluster
        self._query = query
        self._position = None if after is None else str(after)
        """The id of the last event that has arrived."""
        self._events: deque[Event | Error] = deque()
        self._unparsed = bytearray()
        self._connection: Connection | None = None
        self._connect = Resumable(self._open)
        """A reader that polls may be cancelled sooner than a connection is made."""
        self._is_open = False
        self._is_reading = False
        self._entry = Entry("watch")
        self._reader = threading.Lock()
        self._pid = os.getpid()

    def __enter__(self) -> Self:
        self._entry.claim()
        self._is_open = True
        self._pid = os.getpid()
        try:
            # The first event has the position, from which no later change may be missed.
            while self._connection is None or self._position is None:
                self._advance()
                if self._events and isinstance(self._events[0], Error):
                    raise self._events[0]
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iteration, also one that waits in another thread or task."""
        self._is_open = False
        self._connect.cancel()
        connection = self._connection
        if connection is not None and self._is_reading:
            connection.interrupt()
        else:
            self._disconnect()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        if not self._entry.is_claimed:
            raise ValueError("Cannot read a watch outside of its with statement")
        if self._pid != os.getpid():
            raise RuntimeError(
                "Cannot read the parent's watch in a child of a fork; call watch() in the child"
            )
        if not self._reader.acquire(blocking=False):
            raise RuntimeError("Cannot read a watch in two tasks or threads at once; call watch() in each")
        try:
            return self._next_event()
        finally:
            self._reader.release()

    def _next_event(self) -> Event:
        while self._is_open and not self._events:
            try:
                self._advance()
            except Error as error:
                if error.code != "Deadline":
                    raise
        if not self._is_open:
            raise StopIteration
        if isinstance(self._events[0], Error):
            raise self._events[0]
        event = self._events.popleft()
        assert isinstance(event, Event)
        return event

    def _open(self) -> None:
        headers = {} if self._position is None else {"Last-Event-ID": self._position}
        request = Request("GET", "/v1/watch", self._query, headers=headers, lane="starts", streams=True)
        _, self._connection = self._cluster.open(request)

    def _advance(self) -> None:
        self._is_reading = True
        try:
            if self._connection is None:
                self._connect()
            elif not self._is_open or self._cluster.is_closed:
                self._disconnect()
            elif not self._parse(self._connection.read(Limits(_SILENCE_MAX, math.inf))):
                raise NoAnswer
        except Cancelled:
            # The connection stays, or a reader that polls would get no progress, and notice no silence.
            raise
        except NoAnswer as failure:
            if isinstance(failure, TimedOut) and self._connection is not None:
                self._cluster.router.leave(self._connection.route)
            self._disconnect()
            if self._is_open:
                self._cluster.pause(_PAUSE)
        except BaseException:
            self._disconnect()
            raise
        finally:
            self._is_reading = False
            if not self._is_open:
                self._disconnect()

    def _parse(self, received: bytes) -> bool:
        """Returns whether the stream goes on."""
        searched = max(0, len(self._unparsed) - 1)
        self._unparsed += received
        end = self._unparsed.rfind(b"\n\n", searched)
        events, position, goes_on = self._events.copy(), self._position, len(received) > 0
        texts = self._unparsed.take_bytes(end + 2).decode().split("\n\n")[:-1] if end >= 0 else []
        blocks = [dict([line.split(": ", 1) for line in text.split("\n")]) for text in texts]
        # One call of the parser for all events is cheaper than a call for each.
        for fields, data in zip(
            blocks, json.loads(f"[{','.join([each['data'] for each in blocks])}]"), strict=True
        ):
            if fields.get("event") == "failure":
                error = error_of(data["error"])
                # After the end of a token or a member, the next request finds out whether the watch can go on.
                if error.outcome != "not-done" and error.code != "ErrUnauthenticated":
                    events.append(error)
                elif self._connection is not None:
                    self._cluster.router.leave(self._connection.route)
                goes_on = False
                break
            if "event" not in fields:
                events.append(event_of(data))
            position = fields["id"]
        # No signal's handler runs within this assignment, so Ctrl-C cannot make an event come twice.
        self._events, self._position = events, position
        return goes_on

    def _disconnect(self) -> None:
        connection, self._connection = self._connection, None
        self._unparsed.clear()
        if connection is not None:
            connection.close()
