import asyncio
import copy
import dataclasses
import pickle
import shutil
import statistics
import threading
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import aclosing, closing
from datetime import UTC, datetime, timedelta
from itertools import islice
from subprocess import CalledProcessError

import pytest
from conftest import Servers, free_port, until

import kvraft
import kvraft.aio


def test_values_come_back_as_they_were_put(db):
    revision = db.put(b"shop/\xff/../a?b", b"\x00\xff", ttl=timedelta(hours=1))
    record = db.get_record(b"shop/\xff/../a?b")
    assert (record.value, record.modified, record.count) == (b"\x00\xff", revision, 1)
    assert record.expires > datetime.now(UTC)
    assert list(db.scan(prefix="shop/")) == [record]
    db.put_json(("shop", 7), {"name": "Zoë", "id": 2**70})
    assert db.get_json("shop/~a7") == {"name": "Zoë", "id": 2**70}
    for value in ("", "x" * 3_000_000):
        db.put("shop/text", value)
        assert db.get_text("shop/text") == value
    assert [db.delete("shop/text"), db.delete("shop/text"), db.get("shop/text")] == [True, False, None]


def test_a_false_condition_or_a_bound_changes_nothing(db):
    revision = db.put("shop/a", "1", if_missing=True)
    for condition in ({"if_missing": True}, {"if_revision": revision - 1}, {"if_revision": 0}):
        with pytest.raises(kvraft.Conflict):
            db.put("shop/a", "2", **condition)
    with pytest.raises(kvraft.Conflict):
        db.delete("shop/a", if_revision=revision - 1)
    with pytest.raises(kvraft.OutOfBounds, match="shop/a"):
        db.increment("shop/a", -2, min=0)
    assert db.put("shop/a", "5", if_revision=revision) == revision + 1
    assert db.increment("shop/a", 2**62) == 2**62 + 5


def test_a_refusal_has_its_code_and_fails_no_later_write(db, connect, server):
    with pytest.raises(kvraft.Error) as raised:
        db.put("other", "1")
    assert (raised.value.code, raised.value.outcome) == ("ErrPermission", "refused")
    assert db.increment("shop/n") == 1
    with pytest.raises(kvraft.Error, match="password is wrong"):
        connect(server.url.replace("shop:", "shop:x")).get("shop/n")


def test_a_transaction_returns_the_results_of_its_branch(db):
    def claim():
        then = [kvraft.put("shop/o", "me"), kvraft.increment("shop/n", 3), kvraft.delete("shop/x")]
        when = [kvraft.missing("shop/o"), kvraft.number("shop/n", "<", 1)]
        return db.txn(when=when, then=then, otherwise=[kvraft.get("shop/o"), kvraft.get("shop/x")])

    first, second = claim(), claim()
    assert (first.succeeded, first.results) == (True, [None, 3, 0])
    assert (second.succeeded, second.results) == (False, [db.get_record("shop/o"), None])
    assert db.txn(when=[kvraft.value("shop/o", "=", "me"), kvraft.exists("shop/n")])


def test_a_scan_has_the_records_of_gets_whatever_their_bytes_and_lifetimes(db):
    with db.lease(ttl=600) as lease:
        values = [b"", b"\xff\n\x00", '"\u2028ü\n'.encode(), b"x" * 700_000, b"y" * 700_000, b"last"]
        keys = [b"shop/%d\n\xfe" % at for at in range(len(values))]
        db.put_many(dict.fromkeys(keys, "first"))
        for key, value, lifetime in zip(keys, values, [{}, {"ttl": 600}, {"lease": lease}] * 2, strict=True):
            db.put(key, value, **lifetime)
        records = list(db.scan(prefix="shop/"))
        assert records == [db.get_record(key) for key in keys]
        assert [record.value for record in records] == values
        assert pickle.loads(pickle.dumps(records)) == records
        with pytest.raises(dataclasses.FrozenInstanceError):
            records[0].value = b""


def test_a_scan_shows_one_revision_and_a_large_prefix_is_deleted(db):
    for first in range(0, 12_000, 4000):
        db.put_many({("shop", at): "v" for at in range(first, first + 4000)})
    keys = [kvraft.encode_key(("shop", at)) for at in range(12_000)]

    def scanned(**bounds):
        return [record.key for record in db.scan(prefix=("shop",), **bounds)]

    assert scanned(after=("shop", 9), limit=2) == keys[10:12]
    assert scanned(after=("shop", 3), start=("shop", 1), end=("shop", 9), reverse=True) == [keys[2], keys[1]]
    scan = db.scan(prefix="shop/")
    assert next(scan).key == keys[0]
    assert db.delete_prefix("shop/") == 12_000
    assert [record.key for record in scan] == keys[1:]
    assert scanned() == []


def test_a_scan_can_be_closed_like_a_generator(db, server):
    db.put_many({"shop/a": "1", "shop/b": "2"})
    with closing(kvraft.connect(server.url)) as other, closing(other.scan(prefix="shop/")) as scan:
        assert next(scan).key == b"shop/a"
    assert list(scan) == []

    async def leave_early():
        async with kvraft.aio.connect(server.url) as other, aclosing(other.scan(prefix="shop/")) as scan:
            assert (await anext(scan)).key == b"shop/a"
        return [record async for record in scan]

    assert asyncio.run(leave_early()) == []


def test_concurrent_modifications_lose_nothing_and_keep_the_lifetime(db):
    assert db.modify_json("shop/new", lambda items: [*items, 1], default=[]) == [1]
    db.put_json("shop/n", 0, ttl=3600)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: db.modify_json("shop/n", lambda count: count + 1), range(40)))
    record = db.get_record("shop/n")
    assert (record.json(), record.expires is None) == (40, False)
    with pytest.raises(TypeError, match="returned None"):
        db.modify_json("shop/new", lambda items: items.append(2))


def test_modify_json_keeps_the_digits_of_the_numbers_that_it_does_not_change(db):
    stored = (
        '{"é\\"":[0.12345678901234567890123,1.10,1e400],"id":12345678901234567890,"price":2.50,"tags":[]}'
    )
    db.put("shop/o", stored)
    db.modify_json(
        "shop/o",
        lambda order: (
            copy.deepcopy(order) | {"price": order["price"] * 2, "mean": statistics.mean([order["price"]])}
        ),
    )
    assert db.get_text("shop/o") == stored.replace("2.50", "5.0")[:-1] + ',"mean":2.5}'


def test_a_watch_yields_each_change_until_it_is_closed(db):
    before = db.put("shop/a", "0")
    with db.watch(prefix="shop/") as events, ThreadPoolExecutor() as pool:
        db.put_many({"shop/a": "1", "shop/b": "x" * 1_000_000})
        db.delete("shop/a")
        seen = [(event.type, event.key, event.revision - before) for event in islice(events, 3)]
        assert seen == [("put", b"shop/a", 1), ("put", b"shop/b", 1), ("delete", b"shop/a", 2)]
        rest = pool.submit(list, events)
        until(lambda: events._is_reading)
        events.close()
        assert rest.result() == []
    with db.watch("shop/a", after=before - 1) as events:
        assert [event.record.text for event in islice(events, 2)] == ["0", "1"]


def test_a_watch_that_cannot_go_on_raises(db, server):
    revision = db.put("shop/a", "1")
    db.put("shop/a", "2")
    server.administer("compact", str(db.put("shop/a", "3")))
    with pytest.raises(kvraft.Compacted), db.watch("shop/a", after=revision - 1) as events:
        next(events)
    with pytest.raises(kvraft.Error, match="Permission"), db.watch(prefix="other/"):
        pass


def test_the_end_of_all_tokens_goes_unnoticed(db, server):
    with db.watch("shop/n") as events:
        server.administer("auth", "revoke-tokens")
        assert db.increment("shop/n") == 1
        assert next(events).record.text == "1"


def test_a_lease_outlasts_its_ttl_and_its_keys_end_with_it(db):
    with db.lease(ttl=3) as lease:
        db.put("shop/a", "1", lease=lease)
        assert not lease.wait_lost(4)
        assert db.get_record("shop/a").lease == lease.id
    assert (db.get("shop/a"), lease.lost) == (None, True)


def test_a_lock_excludes_other_clients_and_fences_its_writes(db, server):
    def take():
        with db.lock("shop/l") as lock:
            return lock.fence

    with ThreadPoolExecutor() as pool:
        with db.lock("shop/l") as lock:
            assert db.increment("shop/n", while_held=lock) == 1
            with pytest.raises(CalledProcessError) as busy:
                server.administer("lock", "shop/l", "--wait=100ms", "--", "true")
            assert busy.value.returncode == 1
            with pytest.raises(kvraft.LockTimeout), db.lock("shop/l", wait=0.1):
                pass
            waiter = pool.submit(take)
            until(lambda: len(list(db.scan(prefix="shop/l/"))) == 2)
        assert waiter.result() > lock.fence
    with pytest.raises(kvraft.LockLost):
        db.put("shop/n", "late", while_held=lock)
    assert [record.key for record in db.scan(prefix="shop/")] == [b"shop/n"]


def test_a_revoked_lock_reports_its_loss(db, server):
    with pytest.raises(kvraft.LockLost), db.lock("shop/l", ttl=3) as lock:
        server.administer("lease", "revoke", next(db.scan(prefix="shop/l/")).lease)
        assert lock.wait_lost(60)


def test_a_lock_whose_key_is_deleted_reports_its_loss_at_a_renewal(db):
    with pytest.raises(kvraft.LockLost), db.lock("shop/l", ttl=3) as lock:
        db.delete_prefix("shop/l")
        assert lock.wait_lost(20)


def test_a_lock_whose_key_is_deleted_reports_its_loss_at_its_end(db):
    with pytest.raises(kvraft.LockLost, match="its key is gone"), db.lock("shop/l", ttl=600):
        db.delete_prefix("shop/l")


def test_a_watch_refuses_a_second_reader_and_ends_with_its_client(db):
    with ThreadPoolExecutor() as pool, db.watch("shop/a") as events:
        readers = as_completed([pool.submit(next, events) for _ in range(2)], 10)
        with pytest.raises(RuntimeError, match="at once"):
            next(readers).result()
        db.close()
        with pytest.raises(kvraft.Error, match="the client is closed"):
            next(readers).result()


def test_a_registration_comes_back_after_its_lease_has_ended(db, server):
    with db.register("shop/w", "up", ttl=3):
        server.administer("lease", "revoke", db.get_record("shop/w").lease)
        assert until(lambda: db.get("shop/w")) == b"up"
    assert db.get("shop/w") is None


def test_a_registration_undoes_a_modify_and_warns_once_of_a_plain_put(db, caplog):
    with db.register("shop/w", "up", ttl=600) as me:
        db.modify("shop/w", lambda _: b"modified")
        me.update("up")
        assert (db.get("shop/w"), caplog.messages) == (b"up", [])
        db.put("shop/w", "put")
        for _ in range(2):
            me.update("draining")
        assert db.get("shop/w") == b"put"
        assert ["another write has replaced it" in message for message in caplog.messages] == [True]


def test_an_open_server_names_the_remedy_and_serves_on_its_http_port(connect, tmp_path):
    http = f"127.0.0.1:{free_port()}"
    with Servers(tmp_path, 1, secure=False, http=http, protocols=["native"]) as servers:
        assert connect(f"http://{http}").increment("n") == 1
        with pytest.raises(kvraft.Error, match="does not speak HTTP") as raised:
            connect(f"kvraft://{servers.addresses[0]}", timeout=3).get("n")
        assert raised.value.outcome == "not-done"


def test_proxy_variables_are_ignored_and_a_foreign_certificate_is_refused(connect, server, monkeypatch):
    for name in ("https_proxy", "HTTPS_PROXY", "all_proxy"):
        monkeypatch.setenv(name, "http://127.0.0.1:1")
    monkeypatch.setenv("no_proxy", "")
    assert connect(server.url).get("shop/none") is None
    with pytest.raises(kvraft.Error, match="certificate is refused"):
        connect(server.url.partition("?")[0]).get("shop/none")


@pytest.mark.parametrize(
    "call", [["lock", "shop/l"], ["lease"], ["register", "shop/w", "up"], ["watch", "shop/a"]]
)
def test_only_one_of_several_threads_or_tasks_enters_one_object(db, call):
    shared, together = getattr(db, call[0])(*call[1:]), threading.Barrier(4)
    with ThreadPoolExecutor(4) as pool:
        entries = [pool.submit(lambda: (together.wait(), shared.__enter__())) for _ in range(4)]
    assert sorted(type(each.exception()).__name__ for each in entries) == ["NoneType", *["ValueError"] * 3]
    assert not getattr(shared, "lost", False)
    shared.__exit__(None, None, None)


@pytest.mark.parametrize("result", [1, True, "a", {7: 1, "7": 2}])
def test_modify_json_refuses_what_would_lose_an_object(db, result):
    db.put_json("shop/o", {"a": 1})
    with pytest.raises((TypeError, ValueError), match="Cannot"):
        db.modify_json("shop/o", lambda _: result)
    assert db.get_json("shop/o") == {"a": 1}


def test_a_url_without_tls_names_the_remedy_at_a_secure_server(connect, server):
    with pytest.raises(kvraft.Error, match="kvrafts://"):
        connect(f"kvraft://{server.addresses[0]}", timeout=5).get("a")


def test_a_value_that_is_too_large_is_refused_at_once(db):
    with pytest.raises(kvraft.Error) as raised:
        db.put("shop/a", bytes(20_000_000))
    assert (raised.value.code, raised.value.outcome) == ("ErrTooLarge", "refused")


def test_several_keys_are_read_at_once_counted_and_listed(db):
    large = {f"shop/{at}": bytes([at]) * 500_000 for at in range(3)}
    revision = db.put_many(large)
    records = db.get_many([*large, "shop/none", "shop/0"])
    assert [record and record.value for record in records] == [*large.values(), None, large["shop/0"]]
    assert db.get_many([]) == []
    assert [db.count(prefix="shop/"), db.count(prefix="shop/", start="shop/1", stale=True)] == [3, 2]
    keys = db.scan(prefix="shop/", keys_only=True, stale=True)
    assert (list(keys), keys.revision) == ([kvraft.ListedKey(key.encode()) for key in large], revision)
    for empty in (db.scan(prefix="shop/none/"), db.scan(prefix="shop/", limit=0)):
        assert (list(empty), empty.revision) == ([], revision)
    with pytest.raises(AttributeError):
        records[0].value = b""


def test_a_lifetime_is_changed_or_kept(db):
    assert [db.expire("shop/a", 60), db.persist("shop/a"), db.get("shop/a")] == [False, False, None]
    with db.lease() as lease, db.lock("shop/lock") as lock:
        db.put("shop/a", "1", lease=lease)
        assert db.expire("shop/a", 600, while_held=lock)
        first = db.get_record("shop/a")
        assert (first.value, first.lease, first.expires is None) == (b"1", lease.id, False)
        db.put("shop/a", "2", if_revision=first.modified, ttl="keep", lease="keep")
        db.put_many({"shop/a": "3"}, ttl="keep", lease="keep")
        kept = db.get_record("shop/a")
        assert (kept.value, kept.lease, kept.expires is None) == (b"3", lease.id, False)
        assert db.persist("shop/a")
        last = db.get_record("shop/a")
        assert (last.value, last.lease, last.expires) == (b"3", lease.id, None)


def test_a_watch_continues_a_scan_with_whole_revisions(db):
    records = db.scan(prefix="shop/")
    assert list(records) == []
    large = db.put_many({f"shop/{at:04}": "x" * 300 for at in range(3000)})
    small = db.put_many({"shop/a": "1", "shop/b": "2"})
    with db.watch(prefix="shop/", after=records.revision) as events:
        # A reader that never waits gets the large revision in many pieces.
        first = until(lambda: events.next_change(timeout=0))
        assert (first.revision, len(first.events)) == (large, 3000)
        assert next(events).key == b"shop/a"
        rest = events.next_change()
        assert (rest.revision, [event.key for event in rest.events]) == (small, [b"shop/b"])
        assert events.next_change(timeout=0.05) is None
    with pytest.raises(kvraft.Error, match="closed"):
        events.next_change()


def test_wait_lost_takes_a_timedelta_and_a_time_that_has_passed(db):
    with db.lock("shop/l", ttl=600) as lock:
        assert [lock.wait_lost(timedelta(milliseconds=1)), lock.wait_lost(-1)] == [False, False]


def test_an_observer_sees_only_the_leaders_of_its_election(db):
    db.put_many({"shop/leader/1": "data", "shop/leader/00000000000000aa": "a key without a lease"})
    with db.elect("shop/leader/nested", "other"), db.observe("shop/leader") as leaders:
        assert next(leaders) is None
        with db.elect("shop/leader", "a b&\u00fc") as leadership:
            with pytest.raises(kvraft.LockTimeout), db.elect("shop/leader", "late", wait=0):
                pass
            leadership.proclaim("second")
        assert [next(leaders) for _ in range(3)] == ["a b&\u00fc".encode(), b"second", None]
        with pytest.raises(kvraft.LockLost):
            leadership.proclaim("third")
    assert list(leaders) == []


def test_an_update_of_a_registration_outlasts_its_lease_and_a_refused_one_is_forgotten(db, server):
    def revoke():
        server.administer("lease", "revoke", db.get_record("shop/me").lease)

    with db.register("shop/me", "up", ttl=3) as me:
        revoke()
        me.update("busy")
        assert db.get("shop/me") == b"busy"
        with pytest.raises(kvraft.Error) as raised:
            me.update(bytes(9_000_000))
        assert raised.value.outcome == "refused"
        revoke()
        assert until(lambda: db.get("shop/me")) == b"busy"
    assert db.get("shop/me") is None
    with db.register("shop/me", "up") as me:
        db.close()
        with pytest.raises(kvraft.Error, match="closed"):
            me.update("late")


def test_an_update_of_a_registration_says_to_restart_after_another_cluster_has_the_address(connect, tmp_path):
    with Servers(tmp_path, 1, secure=False, dataDir="data", protocols=["native", "http"]) as servers:
        db = connect(f"kvraft://{servers.addresses[0]}")
        with db.register("me", "up", ttl=600) as me:
            servers.kill(0)
            shutil.rmtree(tmp_path / "data")
            servers.start(0)
            with pytest.raises(kvraft.Error, match="restart") as raised:
                me.update("busy")
            assert raised.value.code == "Unreachable"
