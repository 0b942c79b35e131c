"""Sockets and tasks for the client on asyncio. `_sync/runtime.py` has the same interface."""

import asyncio
import os
import ssl
from collections.abc import Callable, Coroutine

import httptools

from .._http import NOT_HTTP, NoAnswer, NotSent, Response, TimedOut, Unusable
from .._session import Session
from .._url import Server

sleep = asyncio.sleep

_STREAM_BYTES_MAX = 256 * 1024


class Connection(asyncio.Protocol):
    """Carries one request at a time, and never reconnects."""

    def __init__(self, server: Server, tls: ssl.SSLContext | None) -> None:
        self.server = server
        self.session: Session | None = None
        self._tls = tls
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()
        self._transport: asyncio.Transport | None = None
        self._parser = httptools.HttpResponseParser(self)
        self._failure: NoAnswer | None = None
        self._waiter: asyncio.Future[None] | None = None
        self._headers: dict[str, str] = {}
        self._body = bytearray()
        self._status = 0
        self._is_complete = False
        self._streams = False

    @property
    def is_reusable(self) -> bool:
        return self._failure is None and self._loop is asyncio.get_running_loop()

    async def request(
        self, method: str, target: str, headers: dict[str, str], body: bytes, timeout: float, streams: bool
    ) -> Response:
        """With `streams`, the body of a successful answer is left to `read`."""
        transport = self._transport or await self._connect(timeout)
        self._headers, self._status, self._is_complete, self._streams = {}, 0, False, streams
        lines = "".join([f"{name}: {text}\r\n" for name, text in headers.items()])
        head = (
            f"{method} {target} HTTP/1.1\r\nHost: {self.server}\r\nContent-Length: {len(body)}\r\n{lines}\r\n"
        )
        transport.write(head.encode() + body)
        while not self._is_complete and not (streams and self._status == 200):
            await self._await_progress(timeout)
        return Response(self._status, self._headers, b"" if streams and self._status == 200 else self._take())

    async def _connect(self, timeout: float) -> asyncio.Transport:
        try:
            async with asyncio.timeout(timeout):
                self._transport, _ = await self._loop.create_connection(
                    lambda: self, *self.server, ssl=self._tls
                )
        except ssl.SSLCertVerificationError as error:
            raise Unusable(f"its certificate is refused: {error.verify_message}") from None
        except OSError as error:
            raise NotSent(str(error) or "timed out") from None
        return self._transport

    async def read(self, timeout: float) -> bytes:
        """Returns the next bytes of a stream, or none at its end."""
        assert self._transport is not None
        while not self._body and not self._is_complete:
            if self._failure is None:
                self._transport.resume_reading()
            await self._await_progress(timeout)
        return self._take()

    def _take(self) -> bytes:
        return self._body.take_bytes()

    async def _await_progress(self, timeout: float) -> None:
        if self._failure is not None:
            raise self._failure
        self._waiter = self._loop.create_future()
        timer = self._loop.call_later(timeout, self._fail, TimedOut("timed out"))
        try:
            await self._waiter
        finally:
            timer.cancel()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def _fail(self, failure: NoAnswer) -> None:
        self._failure = self._failure or failure
        self._wake()

    def data_received(self, data: bytes) -> None:
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError as error:
            self._fail(NoAnswer(error) if self._status else Unusable(NOT_HTTP))
        if self._streams and len(self._body) > _STREAM_BYTES_MAX and self._transport is not None:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        self._fail(NoAnswer(error or "it has closed the connection"))

    def on_header(self, name: bytes, text: bytes) -> None:
        self._headers[name.decode("latin-1").lower()] = text.decode("latin-1")

    def on_headers_complete(self) -> None:
        self._status = self._parser.get_status_code()

    def on_body(self, body: bytes) -> None:
        self._body += body

    def on_message_complete(self) -> None:
        self._is_complete = True
        if not self._parser.should_keep_alive():
            self._fail(NoAnswer("it has closed the connection"))

    def interrupt(self) -> None:
        """Ends a request or a read that waits in another task."""
        self.close()

    def close(self) -> None:
        # In a child of a fork, the socket and the loop's poller are the parent's too.
        if os.getpid() != self._pid or self._loop.is_closed():
            return
        self._fail(NoAnswer("the connection was closed"))
        if self._transport is not None:
            self._transport.abort()


class Signal:
    """Set once, and awaited by any number of tasks."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self, timeout: float) -> bool:
        try:
            return await asyncio.wait_for(self._event.wait(), timeout)
        except TimeoutError:
            return False


class Background:
    """Runs a function beside the program, and does not keep the program from ending."""

    def __init__(self, run: Callable[[], Coroutine[None, None, None]]) -> None:
        self._task = asyncio.create_task(run(), name="kvraft")

    def cancel(self) -> None:
        self._task.cancel()
