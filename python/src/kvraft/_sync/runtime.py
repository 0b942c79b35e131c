"""Sockets and threads for the synchronous client. `_async/runtime.py` has the same interface."""

import contextlib
import http.client
import os
import selectors
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator

from .._http import (
    NOT_HTTP,
    PIECE_BYTES,
    Limits,
    NoAnswer,
    NotSent,
    Response,
    TimedOut,
    Unusable,
    limit_unsent,
)
from .._session import Session
from .._url import Server

sleep = time.sleep

# A socket's number may be too high for select, and epoll would need a descriptor of its own.
_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)


class Cancelled(BaseException):
    """Never raised, because a thread cannot be cancelled."""


class Connection:
    """Carries one request at a time, and never reconnects."""

    def __init__(self, server: Server, tls: ssl.SSLContext | None) -> None:
        self.server = server
        self.session: Session | None = None
        self._http = (
            http.client.HTTPConnection(*server)
            if tls is None
            else http.client.HTTPSConnection(*server, context=tls)
        )
        self._socket: socket.socket | None = None
        self._stream: http.client.HTTPResponse | None = None
        self._pid = os.getpid()

    @property
    def is_reusable(self) -> bool:
        if self._http.sock is None:
            return False
        # An idle connection is readable only when the server has closed it.
        with _Selector() as selector:
            selector.register(self._http.sock, selectors.EVENT_READ)
            return not selector.select(0)

    def request(
        self, method: str, target: str, headers: dict[str, str], body: bytes, limits: Limits, streams: bool
    ) -> Response:
        """With `streams`, the body of a successful answer is left to `read`."""
        if self._socket is None:
            self._socket = self._connect(limits.next_wait())
        try:
            self._limit_wait(limits)
            headers = headers | {"Content-Length": str(len(body))}
            self._http.request(method, target, self._pieces(body, limits), headers)
            answer = self._http.getresponse()
            fields = {name.lower(): text for name, text in answer.getheaders()}
            if streams and answer.status == 200:
                self._stream = answer
                return Response(answer.status, fields, b"")
            return Response(answer.status, fields, self._read_body(answer, limits))
        except TimeoutError:
            raise TimedOut("timed out") from None
        except OSError as error:
            raise NoAnswer(error) from None
        except http.client.BadStatusLine:
            raise Unusable(NOT_HTTP) from None
        except (http.client.HTTPException, ValueError) as error:
            raise NoAnswer(error) from None

    def _limit_wait(self, limits: Limits) -> None:
        assert self._socket is not None
        wait = limits.next_wait()
        if wait != self._socket.gettimeout():
            self._socket.settimeout(wait)

    def _pieces(self, body: bytes, limits: Limits) -> Iterator[bytes]:
        for at in range(0, len(body), PIECE_BYTES):
            yield body[at : at + PIECE_BYTES]
            self._limit_wait(limits)

    def _read_body(self, answer: http.client.HTTPResponse, limits: Limits) -> bytes:
        pieces = []
        with answer:
            while piece := answer.read1(PIECE_BYTES):
                pieces.append(piece)
                if not answer.isclosed():
                    self._limit_wait(limits)
        if answer.length:
            raise NoAnswer("it has closed the connection")
        return b"".join(pieces)

    def _connect(self, timeout: float) -> socket.socket:
        self._http.timeout = timeout
        try:
            self._http.connect()
        except ssl.SSLCertVerificationError as error:
            raise Unusable(f"its certificate is refused: {error.verify_message}") from None
        except OSError as error:
            raise NotSent(error) from None
        limit_unsent(self._http.sock)
        return self._http.sock

    def read(self, patience: float) -> bytes:
        """Returns the next bytes of a stream, or none at its end."""
        assert self._socket is not None and self._stream is not None
        try:
            self._socket.settimeout(patience)
            return self._stream.read1()
        except TimeoutError:
            raise TimedOut("timed out") from None
        except (OSError, http.client.HTTPException, ValueError) as error:
            raise NoAnswer(error) from None

    def interrupt(self) -> None:
        """Ends a request or a read that waits in another thread, which then closes the connection."""
        # In a child of a fork, the socket is the parent's too.
        if self._socket is not None and os.getpid() == self._pid:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        if self._stream is not None:
            self._stream.close()
        self._http.close()

    def __del__(self) -> None:
        self.close()


def finish(run: Callable[[], None]) -> None:
    """Runs a function. A thread cannot be cancelled, and Ctrl-C should still end the program."""
    run()


class Resumable:
    """Nothing cancels a thread, so this only calls the function."""

    def __init__(self, run: Callable[[], None]) -> None:
        self._run = run

    def __call__(self) -> None:
        self._run()

    def cancel(self) -> None:
        pass


class Signal:
    """Set once, and awaited by any number of threads."""

    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    def wait(self, timeout: float) -> bool:
        return self._event.wait(timeout)


class Background:
    """Runs a function beside the program, and does not keep the program from ending."""

    def __init__(self, run: Callable[[], None]) -> None:
        threading.Thread(target=run, name="kvraft", daemon=True).start()

    def cancel(self) -> None:
        """A thread cannot be cancelled, so its function must watch a `Signal`."""
