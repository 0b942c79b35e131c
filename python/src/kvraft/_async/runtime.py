"""Sockets and tasks for the client on asyncio. `_sync/runtime.py` has the same interface."""

import asyncio
import contextlib
import math
import os
from collections.abc import AsyncGenerator, Callable, Coroutine
from typing import Any, cast

from .._http import PIECE_BYTES, Address, NoAnswer, TimedOut, failure_of, tune

Cancelled = asyncio.CancelledError

_UNREAD_BYTES_MAX = 256 * 1024
_BATCH_AGE_MAX = 0.25


def _settle(future: asyncio.Future[bool], result: bool) -> None:
    if not future.done():
        future.set_result(result)


class _Batch:
    """Waits that begin together share one timer. Only the few that outlast it get their own."""

    current: _Batch | None = None

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.deadlines: dict[asyncio.Future[bool], float] = {}
        loop.call_later(_BATCH_AGE_MAX, self._end)

    def _end(self) -> None:
        _Batch.current = None
        for future, deadline in self.deadlines.copy().items():
            _time_out(future, deadline)


def _time_out(future: asyncio.Future[bool], deadline: float) -> None:
    timer = future.get_loop().call_at(deadline, _settle, future, False)
    future.add_done_callback(lambda _: timer.cancel())


async def _await_settled(future: asyncio.Future[bool], timeout: float) -> bool:
    loop, batch = future.get_loop(), _Batch.current
    if timeout <= _BATCH_AGE_MAX:
        _time_out(future, loop.time() + max(0, timeout))
        return await future
    if batch is None or batch.loop is not loop:
        batch = _Batch.current = _Batch(loop)
    batch.deadlines[future] = loop.time() + timeout
    try:
        return await future
    finally:
        del batch.deadlines[future]


class Socket(asyncio.BufferedProtocol):
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()
        self._dial: asyncio.Task[Any] | None = None
        self._transport: asyncio.Transport | None = None
        self._failure: BaseException | None = None
        self._waiter: asyncio.Future[bool] | None = None
        self._unread = bytearray()
        # For a plain Protocol, asyncio would allocate 256 KiB for each read.
        self._buffer = memoryview(bytearray(PIECE_BYTES))
        self._is_full = False
        self._closer = self._close_with_loop()

    async def connect(self, address: Address, timeout: float) -> None:
        host = f"{address[0]}%{address[3]}" if len(address) == 4 and address[3] else address[0]
        await anext(self._closer, None)
        dial = self._dial = asyncio.create_task(self._loop.create_connection(lambda: self, host, address[1]))
        dial.add_done_callback(self._dialled)
        await self._await(lambda: dial.done() and self._failure is None and self._transport, timeout)

    def _dialled(self, dial: asyncio.Task[Any]) -> None:
        if not dial.cancelled() and dial.exception() is not None:
            self.connection_lost(dial.exception())
        self._wake()

    async def _close_with_loop(self) -> AsyncGenerator[None]:
        """Only its loop can close a socket, and only generators are told that asyncio.run ends."""
        try:
            yield
        finally:
            self.close()

    @property
    def is_quiet(self) -> bool:
        """Whether this caller can use the socket, and neither bytes nor their end wait to be received."""
        return self._failure is None and not self._unread and self._loop is asyncio.get_running_loop()

    async def send(self, data: bytes, timeout: float) -> None:
        assert self._transport is not None
        if self._is_full:
            await self._await(lambda: not self._is_full, timeout)
        if self._transport.is_closing():
            raise self._failure or NoAnswer("it has closed the connection")
        self._transport.write(data)

    async def receive(self, timeout: float) -> bytes:
        """A cancellation loses nothing."""
        assert self._transport is not None
        await self._await(self._unread.__len__, timeout)
        if len(self._unread) > _UNREAD_BYTES_MAX and not self._transport.is_closing():
            self._transport.resume_reading()
        return self._unread.take_bytes()

    async def _await(self, is_ready: Callable[[], object], timeout: float) -> None:
        # Bytes that have arrived count, also if the program has blocked the loop until after the timeout.
        is_in_time = True
        while not is_ready():
            if self._failure is not None:
                raise self._failure
            if not is_in_time:
                raise TimedOut
            self._waiter = asyncio.Future(loop=self._loop)
            is_in_time = await _await_settled(self._waiter, timeout)

    def _wake(self) -> None:
        if self._waiter is not None:
            _settle(self._waiter, True)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(PIECE_BYTES)
        tune(transport.get_extra_info("socket"))

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False
        self._wake()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._unread += self._buffer[:nbytes]
        if len(self._unread) > _UNREAD_BYTES_MAX and self._transport is not None:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, error: BaseException | None) -> None:
        try:
            failure = NoAnswer("it has closed the connection") if error is None else failure_of(error)
            self._failure = self._failure or failure
        except Exception as raised:
            self._failure = raised
        self.close()

    def interrupt(self) -> None:
        """Ends a wait from another task, another thread or a signal handler."""
        # In a child of a fork, the socket and the loop's poller are the parent's too.
        if os.getpid() == self._pid and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self.close)

    def close(self) -> None:
        if os.getpid() != self._pid or asyncio._get_running_loop() is not self._loop:
            return self.interrupt()
        self._failure = self._failure or NoAnswer("the connection was closed")
        self._wake()
        if self._dial is not None:
            self._dial.cancel()
        if self._transport is not None:
            self._transport.abort()
        # The garbage collector would start a task for this, on a loop that may never run again.
        with contextlib.suppress(StopIteration, RuntimeError):
            self._closer.aclose().send(None)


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
    """Runs a function that outlasts its caller's timeout or cancellation. The next call then waits for that run."""

    def __init__(self, run: Callable[[], Coroutine[None, None, None]]) -> None:
        self._run = run
        self._task: asyncio.Task[None] | None = None

    async def __call__(self, timeout: float) -> None:
        if self._task is None or self._task.cancelled():
            self._task = asyncio.create_task(self._run(), name="kvraft")
            # A caller may never come back for the error.
            self._task.add_done_callback(lambda done: done.cancelled() or done.exception())
        task = self._task
        await asyncio.wait([task], timeout=None if timeout == math.inf else max(0, timeout))
        if task.done():
            self._task = None
            if not task.cancelled():
                task.result()

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()


class Signal:
    """Set once, and awaited by any number of tasks. Another thread or a signal handler may set it."""

    __slots__ = ("_waiters", "is_set")

    def __init__(self) -> None:
        self.is_set = False
        self._waiters: list[asyncio.Future[bool]] = []

    def set(self) -> None:
        self.is_set = True
        for waiter in self._waiters.copy():
            loop = waiter.get_loop()
            # Waking a loop costs system calls. Only a running task proves that it is awake.
            if loop is asyncio._get_running_loop() and asyncio.current_task():
                try:
                    waiter.set_result(True)
                except asyncio.InvalidStateError:
                    pass
            elif not loop.is_closed():
                loop.call_soon_threadsafe(_settle, waiter, True)

    async def wait(self, timeout: float) -> bool:
        waiter: asyncio.Future[bool] = asyncio.Future()
        self._waiters.append(waiter)
        try:
            return self.is_set or await _await_settled(waiter, timeout) or self.is_set
        finally:
            self._waiters.remove(waiter)


class Background:
    """Runs a function beside the program, and does not keep the program from ending."""

    def __init__(self, run: Callable[[], Coroutine[None, None, None]]) -> None:
        self._task = asyncio.create_task(run(), name="kvraft")

    def cancel(self) -> None:
        self._task.cancel()
