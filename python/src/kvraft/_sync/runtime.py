"""Sockets and threads for the synchronous client. `_async/runtime.py` has the same interface.

gevent and eventlet may patch the standard library after this import, so each of its names is looked up when it is used.
"""

import errno
import math
import os
import select
import socket
import threading
import weakref
from collections.abc import Callable

from .._http import PIECE_BYTES, Address, NoAnswer, TimedOut, failure_of, now, reraise_from_handler, tune

_CONNECT_SLICE = 0.05
"""Not each system lets another thread end the wait for a connection."""


class Cancelled(BaseException):
    """Never raised, because a thread cannot be cancelled."""


def _failure_of(error: OSError) -> NoAnswer:
    # The errors of a socket that never blocks all have a number.
    if error.errno is None:
        raise error
    return failure_of(error)


class Socket:
    """Waits only in `_is_ready`, which catches nothing, so that a signal handler's exception reaches the program."""

    _socket: socket.socket

    def __init__(self) -> None:
        self._is_open = self._is_interrupted = False
        # Windows and eventlet have no poll, and elsewhere a socket's number may be too high for select.
        self._poll = select.poll() if hasattr(select, "poll") else None
        _sockets.add(weakref.ref(self, _sockets.discard))

    def connect(self, address: Address, timeout: float) -> None:
        deadline = now() + timeout
        try:
            self._socket = socket.socket(socket.AF_INET if len(address) == 2 else socket.AF_INET6)
            self._is_open = True
            self._socket.setblocking(False)
            code = self._socket.connect_ex(address)
        except OSError as error:
            raise _failure_of(error) from None
        if code in (errno.EINPROGRESS, errno.EWOULDBLOCK):
            while not self._is_ready(True, min(_CONNECT_SLICE, deadline - now())):
                if now() >= deadline:
                    raise TimedOut
            code = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code != 0:
            raise NoAnswer(os.strerror(code))
        tune(self._socket)

    def _is_ready(self, writes: bool, timeout: float) -> bool:
        if self._is_interrupted:
            raise NoAnswer("the connection was closed")
        timeout = max(0, timeout)
        if self._poll is None:
            own = [self._socket]
            return any(select.select([] if writes else own, own if writes else [], own, timeout))
        self._poll.register(self._socket, select.POLLOUT if writes else select.POLLIN)
        return bool(self._poll.poll(timeout * 1000))

    @property
    def is_quiet(self) -> bool:
        """Whether this caller can use the socket, and neither bytes nor their end wait to be received."""
        is_usable = not self._is_interrupted and type(self._socket) is socket.socket
        return is_usable and not self._is_ready(False, 0)

    def send(self, data: bytes, timeout: float) -> None:
        while True:
            try:
                data = data[self._socket.send(data) :]
            except BlockingIOError:
                pass
            except OSError as error:
                raise _failure_of(error) from None
            if not data:
                return
            if not self._is_ready(True, timeout):
                raise TimedOut

    def receive(self, timeout: float) -> bytes:
        while self._is_ready(False, timeout):
            try:
                received = self._socket.recv(PIECE_BYTES)
            except BlockingIOError:
                continue
            except OSError as error:
                raise _failure_of(error) from None
            if not received:
                raise NoAnswer("it has closed the connection")
            return received
        raise TimedOut

    def interrupt(self) -> None:
        """Ends a wait from another thread or from a signal handler. The one who waits then closes the socket."""
        self._is_interrupted = True
        if self._is_open:
            try:
                self._socket.shutdown(socket.SHUT_RDWR)
            except OSError as error:
                reraise_from_handler(error)

    def close(self) -> None:
        self._is_interrupted = True
        if self._is_open:
            self._is_open = False
            self._socket.close()


_sockets: set[weakref.ref[Socket]] = set()
"""A WeakSet runs Python code when a member dies, which would swallow a signal handler's exception."""


def _close_inherited() -> None:
    """Later is too late: a daemon closes all descriptors, and its own files then get their numbers."""
    for reference in _sockets.copy():
        if inherited := reference():
            inherited.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)


def finish(run: Callable[[], None]) -> None:
    """Runs a function. A thread cannot be cancelled, and Ctrl-C should still end the program."""
    run()


class Resumable:
    """Runs a function that continues after a timeout of its caller. The next call then waits for that run."""

    def __init__(self, run: Callable[[], None]) -> None:
        self._run = run
        self._done: Signal | None = None
        self._error: Exception | None = None

    def __call__(self, timeout: float) -> None:
        if self._done is None:
            if timeout == math.inf:
                return self._run()
            self._done = done = Signal()
            Background(lambda: self._run_until(done))
        if self._done.wait(timeout):
            error, self._error, self._done = self._error, None, None
            if error is not None:
                raise error

    def _run_until(self, done: Signal) -> None:
        try:
            self._run()
        except Exception as error:
            self._error = error
        done.set()

    def cancel(self) -> None:
        pass


class Signal:
    """Set once, and awaited by any number of threads. Unlike `threading.Event`, a signal handler may set it."""

    __slots__ = ("_waiters", "is_set")

    def __init__(self) -> None:
        self.is_set = False
        self._waiters: dict[threading.Lock, bool] = {}

    def set(self) -> None:
        self.is_set = True
        for waiter in self._waiters.copy():
            if self._waiters.pop(waiter, False):
                waiter.release()

    def wait(self, timeout: float) -> bool:
        waiter = threading.Lock()
        waiter.acquire()
        self._waiters[waiter] = True
        try:
            return self.is_set or waiter.acquire(timeout=min(max(0, timeout), threading.TIMEOUT_MAX))
        finally:
            self._waiters.pop(waiter, False)


class Background:
    """Runs a function beside the program, and does not keep the program from ending."""

    def __init__(self, run: Callable[[], None]) -> None:
        threading.Thread(target=run, name="kvraft", daemon=True).start()

    def cancel(self) -> None:
        """A thread cannot be cancelled, so its function must watch a `Signal`."""
