"""No server runs here, so each refusal comes before anything is sent."""

import gc
import json
import pickle
import time
from datetime import datetime

import pytest
from conftest import ROOT

import kvraft
import kvraft.aio
from kvraft._http import now
from kvraft._url import parse_url

KEYS = json.loads((ROOT / "test/support/vectors/array-keys.json").read_text("utf-8"))
URLS = json.loads((ROOT / "test/support/vectors/urls.json").read_text("utf-8"))


def parts_of(vector):
    def part_of(part):
        if not isinstance(part, dict):
            return part
        return int(part["integer"]) if "integer" in part else datetime.fromisoformat(part["date"])

    return tuple(map(part_of, vector))


def test_a_tuple_gives_the_bytes_of_an_array_key():
    for vector in KEYS["keys"]:
        assert kvraft.encode_key(parts_of(vector["parts"])) == vector["key"].encode()
        assert kvraft.decode_key(vector["key"].encode()) == parts_of(vector["parts"])
    for key in [*KEYS["invalidKeys"], b"\xff"]:
        with pytest.raises(ValueError, match=r"Cannot decode|surrogate"):
            kvraft.decode_key(key)
    for vector in KEYS["invalidArrays"]:
        with pytest.raises((TypeError, ValueError)):
            kvraft.encode_key(parts_of(vector))


@pytest.mark.parametrize("vector", URLS["urls"])
def test_a_url_means_what_it_means_in_javascript(vector):
    url = parse_url(vector["url"])
    assert [str(server) for server in url.servers] == vector["servers"]
    assert url.login == (tuple(vector["login"]) if "login" in vector else None)
    assert (None if url.authorities is None else len(url.authorities)) == vector.get("authorities")


@pytest.mark.parametrize("vector", URLS["invalid"])
def test_an_invalid_url_is_refused_without_its_password(vector):
    with pytest.raises(ValueError, match=vector["problem"]) as raised:
        kvraft.connect(vector["url"])
    assert "SECRET" not in str(raised.value)


@pytest.mark.filterwarnings("ignore:.* without a with statement")
@pytest.mark.parametrize(
    "call",
    [
        lambda db: db.get(5),
        lambda db: db.get(["a"]),
        lambda db: db.get("\ud800"),
        lambda db: db.get((datetime(2027, 1, 1),)),
        lambda db: db.put("a", 5),
        lambda db: db.put("a", "1", ttl=0),
        lambda db: db.put("a", "1", ttl="5s"),
        lambda db: db.put("a", "1", ttl=float("nan")),
        lambda db: db.put("a", "1", lease="00000000000000aa"),
        lambda db: db.put("a", "1", lease=db.lease()),
        lambda db: db.put("a", "1", while_held=db.lock("a")),
        lambda db: db.put("a", "1", if_revision=3, if_missing=True),
        lambda db: db.put_json("a", [float("nan")]),
        lambda db: db.put_json("a", [{"b": {7: 1, "7": 2}}]),
        lambda db: db.put_json("a", {None: 1, "null": 2}),
        lambda db: pickle.dumps(db._cluster),
        lambda db: kvraft.connect("kvraft://a", connections=0),
        lambda db: db.put_many([("a", "1")]),
        lambda db: db.delete_prefix(""),
        lambda db: db.increment("a", 1.5),
        lambda db: db.increment("a", 2**63),
        lambda db: db.scan(limit=-1),
        lambda db: db.txn(when=[kvraft.put("a", "1")]),
        lambda db: kvraft.value("a", "==", "1"),
        lambda db: db.watch(),
        lambda db: next(db.watch("a")),
        lambda db: db.lock(""),
        lambda db: db.elect("a", ""),
        lambda db: db.elect("a", b"1"),
        lambda db: db.observe(""),
        lambda db: next(db.observe("a")),
        lambda db: db.get("a", stale="no"),
        lambda db: db.get_many("ab"),
        lambda db: db.get_many(("a", 1)),
        lambda db: db.scan().revision,
        lambda db: db.expire("a", "keep"),
        lambda db: db.increment("a", ttl="keep"),
        lambda db: db.cache(decode="json"),
        lambda db: db.cache().get("a"),
        lambda db: db.watch("a").next_change(-1),
        lambda db: db.register("a", "1").update("2"),
    ],
)
def test_bad_input_is_refused(connect, call):
    with pytest.raises((TypeError, ValueError), match=r"Cannot|surrogate|JSON"):
        call(connect("kvraft://127.0.0.1:1", timeout=0.01))
    gc.collect()


@pytest.mark.parametrize("form", [kvraft, kvraft.aio])
@pytest.mark.parametrize(
    "call",
    [
        ["register", "a", "1"],
        ["lock", "a"],
        ["lease"],
        ["watch", "a"],
        ["cache"],
        ["elect", "a", "1"],
        ["observe", "a"],
    ],
)
def test_a_call_that_needs_a_with_statement_warns_without_one(form, call):
    with pytest.warns(RuntimeWarning, match=rf"{call[0]}\(\) does nothing without a with statement"):
        getattr(form.connect("kvraft://127.0.0.1:1"), call[0])(*call[1:])
        gc.collect()


def test_the_clock_of_a_mac_runs_while_it_sleeps(monkeypatch):
    monkeypatch.setattr("sys.platform", "darwin")
    monkeypatch.setattr("time.clock_gettime", lambda clock: clock)
    assert now() == time.CLOCK_MONOTONIC


def test_an_empty_variable_is_refused(monkeypatch):
    monkeypatch.setenv("KVRAFT_URL", "")
    with pytest.raises(ValueError, match="KVRAFT_URL"):
        kvraft.connect()


def test_the_client_and_its_errors_show_no_password_and_errors_can_be_pickled():
    db = kvraft.connect("kvraft://shop:SECRET@127.0.0.1:1", timeout=0.05)
    with pytest.raises(kvraft.Error) as raised:
        db.put("a", "1")
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (copy.code, copy.outcome, str(copy)) == ("Deadline", "not-done", str(raised.value))
    assert "SECRET" not in repr([db, vars(db), vars(db._cluster), copy])
