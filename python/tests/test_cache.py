"""What test/e2e/contract cannot say of a cache: threads, decoding, keys of each kind, its end and its costs."""

import logging
import sys
import threading

import pytest

import kvraft


def bare(cache):
    """Reads need no event loop, so both forms are read from this thread."""
    return getattr(cache, "_target", cache)


def test_a_cache_is_a_map_of_its_range_and_takes_each_kind_of_key(db):
    db.put_many({"shop/c/a": "1", ("shop", "c", 7): "2", b"shop/c/\xff": "3", "shop/d": "4"})
    with db.cache(prefix="shop/c/") as entered:
        cache = bare(entered)
        assert cache.is_current
        assert cache.snapshot() == {"shop/c/a": b"1", "shop/c/~a7": b"2", "shop/c/\udcff": b"3"}
        assert [cache[b"shop/c/a"], cache["shop", "c", 7], cache.get(b"shop/c/\xff")] == [b"1", b"2", b"3"]
        assert [cache.get("shop/d"), cache.get("shop/d", 5), "shop/d" in cache] == [None, 5, False]
        with pytest.raises(KeyError):
            cache["shop/d"]
        with pytest.raises(TypeError):
            cache.get(7)
        done = db.txn(then=[kvraft.delete("shop/c/a"), kvraft.put(("shop", "c", 7), "")])
        entered.wait_for(done.revision)
        assert (cache.revision, len(cache), sorted(cache.values())) == (done.revision, 2, [b"", b"3"])
        entered.wait_for(elsewhere := db.put("shop/d", "5"))
        assert (cache.revision, cache.is_current) == (elsewhere, True)
        with pytest.raises(kvraft.Error, match="Cannot wait any longer"):
            entered.wait_for(elsewhere + 1000, timeout=0.05)
    assert not cache.is_current
    with pytest.raises(ValueError, match="outside of its with statement"):
        cache.get("shop/c/~a7")


def test_an_invalid_value_leaves_the_last_valid_one_and_is_logged_without_its_text(db, caplog):
    db.put_many({"shop/a": "1", "shop/b": "SECRET"})
    with db.cache(prefix="shop/", end="shop/c", decode=int) as cache:
        cache.wait_for(db.put("shop/a", "SECRET"))
        assert cache.snapshot() == {"shop/a": 1}
        # This revision changes none of the keys, so the cache loads them again.
        cache.wait_for(db.put("shop/z", ""))
        assert cache.snapshot() == {"shop/a": 1}
        db.delete("shop/a")
        cache.wait_for(db.put_many({"shop/a": "SECRET", "shop/b": "2"}))
        assert cache.snapshot() == {"shop/b": 2}
    assert [each.levelno for each in caplog.records] == [logging.WARNING] * 3
    assert "'shop/a'" in caplog.text
    assert "SECRET" not in caplog.text


def test_a_cache_ends_loudly_above_its_size_and_with_its_client(db, caplog):
    db.put("shop/a", bytes(1000))
    with pytest.raises(kvraft.Error, match="raise max_bytes"), db.cache(prefix="shop/", max_bytes=1000):
        pass
    with db.cache(prefix="shop/", max_bytes=2000) as small, db.cache(prefix="shop/") as large:
        for _ in range(5):
            small.wait_for(db.put("shop/a", bytes(1000)))
        with pytest.raises(kvraft.Error, match=r"no more changes.*raise max_bytes"):
            small.wait_for(db.put("shop/b", bytes(1000)))
        for read in (len, list, dict, lambda cache: cache.get("shop/a"), lambda cache: "shop/x" in cache):
            with pytest.raises(kvraft.Error, match="no more changes"):
                read(bare(small))
        db.close()
        with pytest.raises(kvraft.Error, match="the client is closed"):
            large.snapshot()
        assert [small.is_current, large.is_current] == [False, False]
    assert [each.levelno for each in caplog.records] == [logging.ERROR]


def test_no_reader_sees_a_part_of_a_revision(db):
    """Each transaction moves 100 keys to the other half of the range, which makes 200 changes."""

    def move(turn):
        puts = [kvraft.put(f"shop/{turn % 2}/{at}", str(turn)) for at in range(100)]
        return db.txn(then=puts + [kvraft.delete(f"shop/{1 - turn % 2}/{at}") for at in range(100)]).revision

    def write():
        for turn in range(1, 10**6):
            if is_over.is_set():
                return
            move(turn)

    move(0)
    is_over, interval, seen, reads = threading.Event(), sys.getswitchinterval(), set(), 0
    with db.cache(prefix="shop/", decode=int) as entered:
        cache, writer = bare(entered), threading.Thread(target=write)
        sys.setswitchinterval(1e-5)
        writer.start()
        try:
            while reads < 100_000 or len(seen) < 50:
                snapshot = cache.snapshot()
                (turn,) = set(snapshot.values())
                assert len(snapshot) == 100
                first, last = cache.get("shop/0/0"), cache.get("shop/0/99")
                assert first is None or last == first or cache.snapshot().get("shop/0/0") != first
                seen.add(turn)
                reads += 1
        finally:
            sys.setswitchinterval(interval)
            is_over.set()
            writer.join()
