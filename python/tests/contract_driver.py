"""Runs the calls of a scenario of test/e2e/contract on one form of the client. Usage: contract_driver.py sync|aio

Each line of the input is a call, which runs beside the others. `driver.ts` there has the same calls.
"""

import asyncio
import itertools
import json
import logging
import os
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from blocking import Blocking

import kvraft
import kvraft.aio

IS_SYNC = sys.argv[1] == "sync"
THREADS = 200
loop, output = asyncio.new_event_loop(), threading.Lock()
held, handles = {}, itertools.count()


def tell(**message):
    with output:
        print(json.dumps(message), flush=True)


def hold(manager):
    held[handle := next(handles)] = manager.__enter__()
    return handle


def connect(url, timeout_ms):
    global db
    client = (kvraft if IS_SYNC else kvraft.aio).connect(url, timeout=timeout_ms / 1000)
    db = client if IS_SYNC else Blocking(client, loop)


def put_at_once(prefix, count):
    keys = [f"{prefix}{at}" for at in range(count)]

    async def gather():
        return await asyncio.gather(*[db._target.put(key, "x") for key in keys], return_exceptions=True)

    if IS_SYNC:
        with ThreadPoolExecutor(THREADS) as pool:
            results = [each.exception() for each in [pool.submit(db.put, key, "x") for key in keys]]
    else:
        results = asyncio.run_coroutine_threadsafe(gather(), loop).result()
    return [each.outcome if isinstance(each, BaseException) else "ok" for each in results]


def next_event(watch):
    event = next(held[watch])
    return f"{event.key.decode()}={event.record.text}"


CALLS = {
    "connect": connect,
    "close": lambda: db.close(),
    "put": lambda key, value: db.put(key, value) and None,
    "increment": lambda key: db.increment(key),
    "putAtOnce": put_at_once,
    "peakMiB": lambda: int(re.search(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[1]) / 1024,
    "lock": lambda name, ttl_ms: hold(db.lock(name, ttl=ttl_ms / 1000)),
    "isLost": lambda lock: held[lock].lost,
    "register": lambda key, value, ttl_ms: hold(db.register(key, value, ttl=ttl_ms / 1000)),
    "update": lambda registration, value: held[registration].update(value),
    "getStale": lambda key: db.get_text(key, stale=True),
    "incrementWhileHeld": lambda key, lock: db.increment(key, while_held=held[lock]),
    "elect": lambda name, value, ttl_ms: hold(db.elect(name, value, ttl=ttl_ms / 1000)),
    "proclaim": lambda leadership, value: held[leadership].proclaim(value),
    "observe": lambda name: hold(db.observe(name)),
    "nextLeader": lambda observer: (value := next(held[observer])) and value.decode(),
    "cache": lambda prefix, stale=False: hold(db.cache(prefix=prefix, decode=bytes.decode, stale=stale)),
    "cached": lambda cache: held[cache].snapshot(),
    "waitFor": lambda cache, revision: held[cache].wait_for(revision),
    "isCurrent": lambda cache: held[cache].is_current,
    "release": lambda handle: held[handle].__exit__(None, None, None),
    "watch": lambda prefix: hold(db.watch(prefix=prefix)),
    "next": next_event,
}


def run(id, call, args):
    try:
        tell(id=id, value=CALLS[call](*args))
    except Exception as error:
        fields = {name: getattr(error, name, None) for name in ("code", "outcome")}
        tell(id=id, error=fields | {"message": f"{type(error).__name__}: {error}"})


class Warnings(logging.Handler):
    def emit(self, record):
        tell(warning=record.getMessage())


logging.getLogger("kvraft").addHandler(Warnings(logging.WARNING))
threading.Thread(target=loop.run_forever, daemon=True).start()
for line in sys.stdin:
    threading.Thread(target=run, kwargs=json.loads(line), daemon=True).start()
os._exit(0)
