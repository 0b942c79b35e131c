"""The client of `make bench NAME=python`. Usage: bench_load.py kvraft|etcd SETTINGS

For each input line "WORKLOAD CALLERS SECONDS", it prints its rate and its CPU time for each call, in microseconds.
One caller uses the synchronous client. More are tasks on kvraft, and threads on etcd, whose client has no asyncio.
Scans and watches use each key and value, because a client may decode them only then.
"""

import asyncio
import itertools
import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

kind, settings = sys.argv[1], json.loads(sys.argv[2])
SMALL = os.urandom(int(os.environ.get("BYTES", 256)) // 2).hex().encode()
LARGE = os.urandom(500_000).hex().encode()
SCANNED, BATCH = 10_000, 100

if kind == "etcd":
    import pyetcd

    db = pyetcd.client(**settings, grpc_options=[("grpc.max_receive_message_length", -1)])

    def put_many(items):
        db.transaction([], [db.transactions.put(*item) for item in items.items()], [])

    def scan():
        return {metadata.key: value for value, metadata in db.get_prefix("scan/")}

    def replay():
        events, cancel = db.watch_prefix("scan/", start_revision=first_revision + 1)
        values = {event.key: event.value for event in itertools.islice(events, SCANNED)}
        cancel()
        return values

    first_revision = db.put("large", LARGE).header.revision
else:
    import kvraft
    import kvraft.aio

    db, aio = kvraft.connect(**settings), kvraft.aio.connect(**settings)
    put_many = db.put_many

    def scan():
        return {record.key: record.value for record in db.scan(prefix="scan/")}

    def replay():
        with db.watch(prefix="scan/", after=first_revision) as events:
            return {event.key: event.record.value for event in itertools.islice(events, SCANNED)}

    first_revision = db.put("large", LARGE)


def check(values):
    assert len(values) == SCANNED


CALLS = {
    "get": lambda db, number: db.get(f"k{number % BATCH}"),
    "put": lambda db, number: db.put(f"k{number % BATCH}", SMALL),
    "get-1m": lambda db, _: db.get("large"),
    "put-1m": lambda db, _: db.put("large", LARGE),
    "scan": lambda *_: check(scan()),
    "watch": lambda *_: check(replay()),
}


def repeat(call, until):
    for number in itertools.count(1):
        call(db, number)
        if time.monotonic() > until:
            return number


async def repeat_in_tasks(call, until, callers):
    async def task():
        for number in itertools.count(1):
            await call(aio, number)
            if time.monotonic() > until:
                return number

    return sum(await asyncio.gather(*(task() for _ in range(callers))))


put_many({f"k{number}": SMALL for number in range(BATCH)})
for start in range(0, SCANNED, BATCH):
    put_many({f"scan/{number}": SMALL for number in range(start, start + BATCH)})
with asyncio.Runner() as runner, ThreadPoolExecutor(64) as pool:
    for line in sys.stdin:
        name, callers, seconds = line.split()
        call, callers = CALLS[name], int(callers)
        started, cpu = time.monotonic(), time.process_time()
        until = started + float(seconds)
        if callers > 1 and kind == "kvraft":
            count = runner.run(repeat_in_tasks(call, until, callers))
        else:
            count = sum(pool.map(repeat, [call] * callers, [until] * callers))
        print(count / (time.monotonic() - started), 1e6 * (time.process_time() - cpu) / count, flush=True)
