"""The waits of the client on asyncio, without a server."""

import asyncio
import signal
import threading

from kvraft._async.runtime import Signal


def test_a_signal_handler_wakes_a_loop_that_sleeps():
    async def main():
        asyncio.get_running_loop().call_later(20, rescued.append, True)
        threading.Timer(0.5, signal.pthread_kill, [threading.get_ident(), signal.SIGUSR1]).start()
        await ended.wait(60)

    ended, rescued = Signal(), []
    before = signal.signal(signal.SIGUSR1, lambda *_: ended.set())
    try:
        asyncio.run(main())
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert not rescued


def test_waits_that_begin_together_end_at_their_own_timeouts_on_each_loop():
    async def main():
        waits = [asyncio.create_task(Signal().wait(timeout)) for timeout in (0, 0.3, 600)]
        assert await asyncio.wait_for(asyncio.gather(*waits[:2]), 20) == [False, False]
        assert not waits[2].done()
        # This loop ends before the shared timer of its last wait.
        waits.append(asyncio.create_task(Signal().wait(600)))
        await asyncio.sleep(0)

    asyncio.run(main())
    asyncio.run(main())
