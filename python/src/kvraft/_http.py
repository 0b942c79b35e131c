"""What both runtimes share: an answer, the ways to get none, and the clock."""

import contextlib
import json
import socket
import sys
import time
from typing import Any, NamedTuple

from ._errors import Error, error_of


class Response(NamedTuple):
    status: int
    headers: dict[str, str]
    """The names are in lower case."""
    body: bytes

    def json(self) -> Any:
        return json.loads(self.body)

    def error(self) -> Error:
        try:
            return error_of(self.json()["error"])
        except ValueError, KeyError, TypeError:
            return Error(f"a proxy has answered with status {self.status}", "Unreachable", "unknown")


class NoAnswer(Exception):
    """The request may have reached the server."""


class TimedOut(NoAnswer):
    """The server is silent."""


class NotSent(NoAnswer):
    """No byte of the request has left."""


class Unusable(NotSent):
    """The server's certificate or protocol is wrong, so waiting does not help."""


NOT_HTTP = (
    "it does not speak HTTP on this port; that needs a secure server of 0.17.0 or later, with http in its "
    "setting protocols, or else an http:// URL with the port of the setting http"
)


PIECE_BYTES = 64 * 1024
"""A body is sent in pieces, and each piece that leaves is a sign of life."""


def limit_unsent(connected: socket.socket) -> None:
    """Otherwise the kernel takes megabytes at once, and a slow upload looks like a silent server."""
    # Some builds of Python lack the name of this option, although their kernel has it.
    option = getattr(socket, "TCP_NOTSENT_LOWAT", {"linux": 25, "darwin": 0x201}.get(sys.platform))
    if option is not None:
        with contextlib.suppress(OSError):
            connected.setsockopt(socket.IPPROTO_TCP, option, PIECE_BYTES)


class Limits(NamedTuple):
    patience: float
    """The longest time in which no byte moves."""
    deadline: float

    def next_wait(self) -> float:
        left = self.deadline - now()
        if left <= 0:
            raise TimedOut("timed out")
        return min(self.patience, left)


def now() -> float:
    """A monotonic clock that also runs while the machine sleeps, as the servers' clocks do meanwhile."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()
