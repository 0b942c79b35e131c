# Derived from ../_async/watch.py by derive.py. Do not edit.
import json
import math
import os
import re
import threading
from collections import deque
from collections.abc import Callable
from itertools import takewhile
from typing import Self

from .._entry import Entry
from .._errors import Error, error_of
from .._http import Limits, NoAnswer, TimedOut, now
from .._records import Change, Event, event_of
from .._values import Duration, Query, seconds_of
from .cluster import Cluster, Request
from .connection import Connection
from .runtime import Cancelled, Resumable

_SILENCE_MAX = 18
"""A member sends its progress every 15 s."""
_PAUSE = 0.1
_DATA = re.compile(rb"\ndata: (.*)")
_LAST_ID = re.compile(rb"(?s:.*)^id: (.*)", re.MULTILINE)


class Watch:
    """The changes of some keys, in their order. It resumes at any member without a gap or a repeat, or raises."""

    def __init__(self, cluster: Cluster, query: Query, after: int | None, resumes: bool = True) -> None:
        self._cluster = cluster
        self._query = query
        self._resumes = resumes
        """If not, the end of the stream raises NoAnswer."""
        self._position = None if after is None else str(after)
        """The id of the last event that has arrived. It has a dot if more events of that revision follow."""
        self._events: deque[Event] = deque()
        self._failure: Error | None = None
        """It is raised after the events."""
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
            while self._is_open and (self._connection is None or self._position is None):
                self._advance(math.inf)
                if self._failure is not None and not self._events:
                    raise self._failure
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
        # Most events of a replay have arrived already, and the checks of `_read` cost more than decoding them.
        if self._is_open and self._pid == os.getpid() and not self._reader.locked() and self._events:
            return self._events.popleft()
        if (event := self._read(self._take_event, math.inf)) is None:
            raise StopIteration
        return event

    def next_change(self, timeout: Duration | None = None) -> Change | None:
        """Returns all events of the next revision, or None after `timeout`. Once the watch is closed, it raises."""
        deadline = math.inf if timeout is None else now() + seconds_of("timeout", timeout, 0)
        change = self._next_change(deadline)
        if change is None and not self._is_open:
            raise Error("Cannot read the watch, because it is closed", "Closed", "not-done")
        return change

    def _next_change(self, deadline: float = math.inf) -> Change | None:
        return self._read(self._take_change, deadline)

    @property
    def _progress(self) -> int | None:
        """The revision that the stream has reached, if all of its events have been read."""
        return None if self._events or self._position is None else int(self._position)

    def _take_event(self) -> Event | None:
        return self._events.popleft() if self._events else None

    def _take_change(self) -> Change | None:
        events = self._events
        if not events or (events[0].revision == events[-1].revision and "." in str(self._position)):
            return None
        revision = events[0].revision
        taken = tuple(takewhile(lambda event: event.revision == revision, events))
        for _ in taken:
            events.popleft()
        return Change(revision, taken)

    def _read[T](self, take: Callable[[], T | None], deadline: float) -> T | None:
        """Returns None at the deadline, and when the watch is closed."""
        if not self._entry.is_claimed:
            raise ValueError("Cannot read a watch outside of its with statement")
        if self._pid != os.getpid():
            raise RuntimeError(
                "Cannot read the parent's watch in a child of a fork; call watch() in the child"
            )
        if not self._reader.acquire(blocking=False):
            raise RuntimeError("Cannot read a watch in two tasks or threads at once; call watch() in each")
        try:
            is_late = False
            while self._is_open:
                if (taken := take()) is not None or is_late:
                    return taken
                if self._failure is not None:
                    raise self._failure
                try:
                    self._advance(deadline)
                except Error as error:
                    if error.code != "Deadline":
                        raise
                is_late = now() >= deadline
            return None
        finally:
            self._reader.release()

    def _open(self) -> None:
        headers = {} if self._position is None else {"Last-Event-ID": self._position}
        request = Request(
            "GET", "/v1/watch", self._query, headers=headers, lane="starts", streams=True, follows=True
        )
        _, self._connection = self._cluster.open(request)
        if not self._is_open:
            self._disconnect()

    def _advance(self, deadline: float) -> None:
        self._is_reading = True
        try:
            if self._connection is None:
                self._connect(deadline - now())
            elif not self._is_open or self._cluster.is_closed:
                self._disconnect()
            elif (received := self._connection.read(Limits(_SILENCE_MAX, deadline))) is not None:
                self._parse(received)
        except Cancelled:
            # The connection stays, or a reader that polls would get no progress, and notice no silence.
            raise
        except NoAnswer as failure:
            if isinstance(failure, TimedOut) and self._connection is not None:
                self._cluster.router.leave(self._connection.route)
            self._disconnect()
            if self._is_open and self._failure is None:
                if not self._resumes:
                    raise
                self._cluster.pause(min(_PAUSE, deadline - now()))
        except BaseException:
            self._disconnect()
            raise
        finally:
            self._is_reading = False
            if not self._is_open:
                self._disconnect()

    def _parse(self, received: bytes) -> None:
        """Raises NoAnswer at the end of the stream."""
        if not received:
            raise NoAnswer
        searched = max(0, len(self._unparsed) - 1)
        self._unparsed += received
        end = self._unparsed.rfind(b"\n\n", searched)
        if end < 0:
            return
        text = self._unparsed.take_bytes(end + 2)
        # One call of the parser for all events is cheaper than a call for each.
        messages = json.loads(b"[%b]" % b",".join(_DATA.findall(text)))
        events = self._events + deque([event_of(fields) for fields in messages if "type" in fields])
        last_id = _LAST_ID.match(text)
        position = self._position if last_id is None else last_id[1].decode()
        # No signal's handler runs within this assignment, so Ctrl-C cannot make an event come twice.
        self._events, self._position = events, position
        if messages and "error" in messages[-1]:
            error = error_of(messages[-1]["error"])
            # After the end of a token or a member, the next request finds out whether the watch can go on.
            if error.outcome != "not-done" and error.code != "ErrUnauthenticated":
                self._failure = error
            elif self._connection is not None:
                self._cluster.router.leave(self._connection.route)
            raise NoAnswer

    def _disconnect(self) -> None:
        connection, self._connection = self._connection, None
        self._unparsed.clear()
        if connection is not None:
            connection.close()
