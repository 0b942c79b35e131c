"""The client of `make bench NAME=python-calls`. Usage: bench_calls.py URL

It prints the median CPU time of the client's threads in microseconds, for ranges of several sizes.
"""

import itertools
import statistics
import sys
import time
import timeit

import kvraft

SIZES = [100, 1_000, 10_000, 100_000]
db = kvraft.connect(sys.argv[1], timeout=60)
rows: dict[str, list[str]] = {}


def measure(name, call, rounds=31):
    micros = 1e6 * statistics.median(timeit.repeat(call, timer=time.process_time, number=1, repeat=rounds))
    rows.setdefault(name, []).append(f"{micros:,.0f}")


def lookup_ratio(statement, cache, key):
    def seconds(mapping):
        names = {"mapping": mapping, "key": key}
        return timeit.timeit(statement, timer=time.thread_time, globals=names, number=200_000)

    snapshot = cache.snapshot()
    return f"{statistics.median(seconds(cache) / seconds(snapshot) for _ in range(7)):.1f}"


def enter(manager):
    with manager:
        pass


def measure_range(size):
    prefix = f"{size}/"
    keys = [f"{prefix}{at}" for at in range(size)]
    for batch in itertools.batched(keys, 1_000, strict=False):
        db.put_many(dict.fromkeys(batch, "x" * 100))
    measure("count", lambda: db.count(prefix=prefix), 5)
    measure("scan of keys", lambda: list(db.scan(prefix=prefix, keys_only=True)), 5)
    measure("get_many of a hundredth", lambda: db.get_many(keys[::100]), 5)
    measure("stale get", lambda: db.get(keys[0], stale=True))
    measure("expire and persist", lambda: (db.expire(keys[0], 60), db.persist(keys[0])))
    measure("start of a cache", lambda: enter(db.cache(prefix=prefix)), 5)
    with db.cache(prefix=prefix) as cache:
        measure("put and wait_for", lambda: cache.wait_for(db.put(keys[0], "y")))
        measure("snapshot", cache.snapshot, 5)
        for statement in ("mapping.get(key)", "mapping[key]"):
            rows.setdefault(f"`{statement}` / a dict's", []).append(lookup_ratio(statement, cache, keys[0]))
    with db.watch(prefix=prefix) as events:
        changed = dict.fromkeys(keys[::100], "z")
        measure(
            "put_many of a hundredth and next_change", lambda: (db.put_many(changed), events.next_change()), 5
        )
    with db.observe(f"leader{size}") as leaders, db.register(f"me{size}", "") as me:
        next(leaders)
        values = (f"{number}".ljust(size // 10) for number in itertools.count())
        measure("update of a tenth as many bytes", lambda: me.update(next(values)))
        measure(
            "elect, resign and observe",
            lambda: (enter(db.elect(f"leader{size}", next(values))), next(leaders), next(leaders)),
        )


for size in SIZES:
    measure_range(size)
for cells in [["keys", *SIZES], ["---"] * (len(SIZES) + 1), *([name, *row] for name, row in rows.items())]:
    print("|", " | ".join(map(str, cells)), "|")
