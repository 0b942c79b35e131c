"""Sockets and tasks for the client on asyncio. `_sync/runtime.py` has the same interface."""

import asyncio
import contextlib
import math
import os
import ssl
from collections.abc import AsyncGenerator, Callable, Coroutine

import httptools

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
    now,
)
from .._session import Session
from .._url import Server

sleep = asyncio.sleep
Cancelled = asyncio.CancelledError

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
        self._is_full = False
        self._moved_at = now()
        self._closer = self._close_with_loop()

    @property
    def is_reusable(self) -> bool:
        return self._failure is None and self._loop is asyncio.get_running_loop()

    async def request(
        self, method: str, target: str, headers: dict[str, str], body: bytes, limits: Limits, streams: bool
    ) -> Response:
        """With `streams`, the body of a successful answer is left to `read`."""
        transport = self._transport or await self._connect(limits.next_wait())
        self._headers, self._status, self._is_complete, self._streams = {}, 0, False, streams
        lines = "".join([f"{name}: {text}\r\n" for name, text in headers.items()])
        head = (
            f"{method} {target} HTTP/1.1\r\nHost: {self.server}\r\nContent-Length: {len(body)}\r\n{lines}\r\n"
        )
        self._moved_at = now()
        transport.write(head.encode() + body[:PIECE_BYTES])
        for at in range(PIECE_BYTES, len(body), PIECE_BYTES):
            while self._is_full and not self._is_complete:
                await self._await_progress(limits)
            if self._is_complete or transport.is_closing():
                self._fail(NoAnswer("it has not taken the whole request"))
                break
            transport.write(body[at : at + PIECE_BYTES])
        while not self._is_complete and not (streams and self._status == 200):
            await self._await_progress(limits)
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
        limit_unsent(self._transport.get_extra_info("socket"))
        self._transport.set_write_buffer_limits(PIECE_BYTES)
        await anext(self._closer, None)
        return self._transport

    async def _close_with_loop(self) -> AsyncGenerator[None]:
        """Only its loop can close a socket, and only generators are told that asyncio.run ends."""
        try:
            yield
        finally:
            self.close()

    async def read(self, patience: float) -> bytes:
        """Returns the next bytes of a stream, or none at its end. A cancellation loses nothing."""
        assert self._transport is not None
        while not self._body and not self._is_complete:
            if self._failure is None and not self._transport.is_reading():
                self._moved_at = now()
                self._transport.resume_reading()
            await self._await_progress(Limits(patience, math.inf))
        return self._take()

    def _take(self) -> bytes:
        return self._body.take_bytes()

    async def _await_progress(self, limits: Limits) -> None:
        if self._failure is not None:
            raise self._failure
        limits.next_wait()
        self._waiter = self._loop.create_future()
        moved_at = self._moved_at
        left = min(moved_at + limits.patience, limits.deadline) - now()
        timer = self._loop.call_later(left, self._wake)
        try:
            await self._waiter
        finally:
            timer.cancel()
        # Bytes that have arrived count, also if the program has blocked the loop since.
        if self._moved_at == moved_at and now() >= moved_at + limits.patience:
            raise TimedOut("timed out")

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def _fail(self, failure: NoAnswer) -> None:
        self._failure = self._failure or failure
        self._wake()

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full, self._moved_at = False, now()
        self._wake()

    def data_received(self, data: bytes) -> None:
        self._moved_at = now()
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError as error:
            self._fail(NoAnswer(error) if self._status else Unusable(NOT_HTTP))
        if self._streams and len(self._body) > _STREAM_BYTES_MAX and self._transport is not None:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        self._fail(NoAnswer(error or "it has closed the connection"))
        # The garbage collector would start a task for this, on a loop that may never run again.
        with contextlib.suppress(StopIteration):
            self._closer.aclose().send(None)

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


async def finish(run: Callable[[], Coroutine[None, None, None]]) -> None:
    """Runs a function to its end, and only then passes a cancellation on."""
    task = asyncio.create_task(run(), name="kvraft")
    cancelled = None
    while not task.done():
        try:
            await asyncio.wait([task])
        except Cancelled as error:
            cancelled = error
    if cancelled is not None:
        raise cancelled
    task.result()


class Resumable:
    """Runs a function that goes on when its caller is cancelled. The next call then waits for that run."""

    def __init__(self, run: Callable[[], Coroutine[None, None, None]]) -> None:
        self._run = run
        self._task: asyncio.Task[None] | None = None

    async def __call__(self) -> None:
        if self._task is None or self._task.cancelled():
            self._task = asyncio.create_task(self._run(), name="kvraft")
            # A caller may never come back for the error.
            self._task.add_done_callback(lambda done: done.cancelled() or done.exception())
        task = self._task
        await asyncio.wait([task])
        self._task = None
        if not task.cancelled():
            task.result()

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()


class Signal:
    """Set once, and awaited by any number of tasks."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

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
