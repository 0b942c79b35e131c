"""A worker of `make chaos-python`. It counts, also in bulk and in forks, takes a lock and watches, and prints all that.

Usage: chaos_worker.py sync|aio SEED WORKERS [FAULT], where FAULT is a deliberate one of `plant`.
"""

import asyncio
import contextlib
import importlib
import json
import os
import random
import sys
import threading
import time
import traceback
import warnings
from concurrent.futures import ThreadPoolExecutor

from blocking import Blocking

import kvraft
import kvraft.aio
from kvraft._session import Session

form, seed, workers, *faults = sys.argv[1:]
choices = random.Random(seed)
stop = threading.Event()
TTL = 2
BULK = 300
warnings.filterwarnings("ignore", ".*use of fork", DeprecationWarning)


def tell(kind, **fields):
    os.write(1, f"{json.dumps({'kind': kind, **fields})}\n".encode())


def plant(fault):
    package = "kvraft._sync" if form == "sync" else "kvraft._async"
    leases = importlib.import_module(f"{package}.leases")
    watch = importlib.import_module(f"{package}.watch").Watch
    disconnect = watch._disconnect
    client = Blocking if form == "aio" else kvraft.Client

    def increment_or_pretend(self, key):
        return 1 if choices.random() < 0.01 else self.txn(then=[kvraft.increment(key)]).results[0]

    def forget_position(self):
        disconnect(self)
        self._position = None

    match fault:
        case "repeat-in-new-session":
            Session.header = property(lambda self: f"{Session(0).name}, 1, {self.born_ms}")
        case "failure-taken-for-success":
            client.increment = increment_or_pretend
        case "early-expiry-not-reported":
            leases.Lock.lost = property(lambda _: False)
            leases.ttl_text = lambda ttl: f"{round(250 * ttl)}ms"
        case "watch-resumes-at-present":
            watch._disconnect = forget_position
        case _:
            raise ValueError(fault)


def count():
    while not stop.wait(choices.uniform(0, 0.02)):
        tell("sum", value=db.increment("counted/n"))


def count_in_bulk():
    async def gather():
        return await asyncio.gather(*[db._target.increment("counted/n") for _ in range(BULK)])

    while not stop.wait(choices.uniform(2, 10)):
        if form == "sync":
            with ThreadPoolExecutor(64) as pool:
                sums = list(pool.map(db.increment, ["counted/n"] * BULK))
        else:
            sums = asyncio.run_coroutine_threadsafe(gather(), loop).result()
        for value in sums:
            tell("sum", value=value)


def count_in_forks():
    """Each child uses the client of its parent, whose other threads are in the middle of their calls."""
    while not stop.wait(choices.uniform(0, 1)):
        if (child := os.fork()) == 0:
            try:
                value = (
                    db.increment("counted/n")
                    if form == "sync"
                    else asyncio.run(db._target.increment("counted/n"))
                )
                tell("sum", value=value)
            except Exception:
                tell("failure", text=traceback.format_exc())
            finally:
                os._exit(0)
        if status := os.waitpid(child, 0)[1]:
            tell("failure", text=f"a child has ended with the status {status}")


def hold():
    while not stop.is_set():
        with contextlib.suppress(kvraft.LockLost), db.lock("lock", ttl=TTL) as lock:
            until = time.monotonic() + choices.uniform(0, TTL)
            # All workers share this clock. It is read before `lost`, so the lock was held at that time or later.
            while (at := time.monotonic()) and not lock.lost:
                tell("held", fence=lock.fence, at=at)
                value = db.get_json("guarded", 0) + 1
                db.put_json("guarded", value, while_held=lock)
                tell("guarded", value=value)
                if at > until:
                    break
                time.sleep(0.05)


def follow():
    ended = 0
    with db.watch(prefix="counted/", after=0) as events:
        for event in events:
            if event.key == b"counted/n":
                tell("event", value=event.record.json())
            elif (ended := ended + 1) == int(workers):
                return


def start(work):
    def run():
        try:
            work()
        except Exception:
            tell("failure", text=traceback.format_exc())

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


for fault in faults:
    plant(fault)
if form == "sync":
    db = kvraft.connect(timeout=120)
else:
    loop = asyncio.new_event_loop()
    start(loop.run_forever)
    db = Blocking(kvraft.aio.connect(timeout=120), loop)
follower = start(follow)
writers = [start(work) for work in (count, count, count_in_bulk, count_in_forks, hold)]
sys.stdin.read()
stop.set()
for writer in writers:
    writer.join(120)
    if writer.is_alive():
        tell("failure", text="a call hangs")
db.put(f"counted/end/{seed}", "")
follower.join(60)
