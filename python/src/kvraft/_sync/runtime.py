"""Sockets and threads for the synchronous client. `_async/runtime.py` has the same interface."""

import contextlib
import http.client
import os
import selectors
import socket
import ssl
import threading
import time
from collections.abc import Callable

from .._http import NOT_HTTP, NoAnswer, NotSent, Response, TimedOut, Unusable
from .._session import Session
from .._url import Server

sleep = time.sleep

# A socket's number may be too high for select, and epoll would need a descriptor of its own.
_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)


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
        self, method: str, target: str, headers: dict[str, str], body: bytes, timeout: float, streams: bool
    ) -> Response:
        """With `streams`, the body of a successful answer is left to `read`."""
        if self._socket is None:
            self._socket = self._connect(timeout)
        try:
            self._socket.settimeout(timeout)
            self._http.request(method, target, None if method == "GET" else body, headers)
            answer = self._http.getresponse()
            self._stream = answer if streams and answer.status == 200 else None
            fields = {name.lower(): text for name, text in answer.getheaders()}
            return Response(answer.status, fields, b"" if self._stream else answer.read())
        except TimeoutError:
            raise TimedOut("timed out") from None
        except OSError as error:
            raise NoAnswer(error) from None
        except http.client.BadStatusLine:
            raise Unusable(NOT_HTTP) from None
        except (http.client.HTTPException, ValueError) as error:
            raise NoAnswer(error) from None

    def _connect(self, timeout: float) -> socket.socket:
        self._http.timeout = timeout
        try:
            self._http.connect()
        except ssl.SSLCertVerificationError as error:
            raise Unusable(f"its certificate is refused: {error.verify_message}") from None
        except OSError as error:
            raise NotSent(error) from None
        return self._http.sock

    def read(self, timeout: float) -> bytes:
        """Returns the next bytes of a stream, or none at its end."""
        assert self._socket is not None and self._stream is not None
        try:
            self._socket.settimeout(timeout)
            return self._stream.read1()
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


class Signal:
    """Set once, and awaited by any number of threads."""

    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def wait(self, timeout: float) -> bool:
        return self._event.wait(timeout)


class Background:
    """Runs a function beside the program, and does not keep the program from ending."""

    def __init__(self, run: Callable[[], None]) -> None:
        threading.Thread(target=run, name="kvraft", daemon=True).start()

    def cancel(self) -> None:
        """A thread cannot be cancelled, so its function must watch a `Signal`."""
