"""What both forms share: an answer, the ways to get none, the limits of a wait, and the clock."""

import errno
import json
import socket
import sys
import time
import traceback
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
        except (ValueError, KeyError, TypeError) as error:
            reraise_from_handler(error)
            return Error(f"a proxy has answered with status {self.status}", "Unreachable", "unknown")


class NoAnswer(Exception):
    """The attempt has failed in a way that another one may not."""


class TimedOut(NoAnswer):
    """The server is silent."""

    def __init__(self) -> None:
        super().__init__("timed out")


class Unusable(NoAnswer):
    """The server's certificate, protocol or cluster is wrong, so waiting does not help."""


class NoSocket(NoAnswer):
    """This machine has no descriptor or no memory for a connection, which says nothing about the server."""


def failure_of(error: BaseException) -> NoAnswer:
    reraise_from_handler(error)
    is_local = isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOBUFS)
    return (NoSocket if is_local else NoAnswer)(error)


NOT_HTTP = (
    "it does not speak HTTP on this port; that needs a secure server of 0.17.0 or later, with http in its "
    "setting protocols, or else an http:// URL with the port of the setting http"
)

PIECE_BYTES = 64 * 1024
"""A body is sent in pieces, and each piece that leaves is a sign of life."""

type Address = tuple[Any, ...]
"""An IP address and a port, as `getaddrinfo` gives them."""


def reraise_from_handler(error: BaseException) -> None:
    """Raises `error` if it comes from a signal handler of the program, which may raise any class.

    Python gives a handler the frame that it interrupts, which is the one before it in the traceback.
    """
    caller = None
    for frame, _ in traceback.walk_tb(error.__traceback__):
        values = list(frame.f_locals.values())
        values += [each for value in values if type(value) is tuple for each in value]
        if caller is not None and any(value is caller for value in values):
            raise error
        caller = frame


def tune(connected: socket.socket) -> None:
    """Without a limit, the kernel takes megabytes at once, and a slow upload looks like a silent server."""
    # Some builds of Python lack the name of this option, although their kernel has it.
    option = getattr(socket, "TCP_NOTSENT_LOWAT", {"linux": 25, "darwin": 0x201}.get(sys.platform))
    try:
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if option is not None:
            connected.setsockopt(socket.IPPROTO_TCP, option, PIECE_BYTES)
    except OSError as error:
        reraise_from_handler(error)


class Limits(NamedTuple):
    patience: float
    """The longest time in which no byte moves."""
    deadline: float

    def next_wait(self) -> float:
        left = self.deadline - now()
        if left <= 0:
            raise TimedOut
        return min(self.patience, left)


def now() -> float:
    """A monotonic clock that also runs while the machine sleeps, as the servers' clocks do meanwhile."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    return time.monotonic()
