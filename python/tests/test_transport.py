"""The client in a process that lacks descriptors or a resolver, is interrupted, becomes a daemon, or ends."""

import asyncio
import errno
import gc
import itertools
import os
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE, ROOT, Servers, free_port, until

import kvraft
import kvraft.aio


def test_a_lack_of_descriptors_leaves_the_open_connections_in_use(db, monkeypatch):
    def fail(*_, **__):
        raise OSError(errno.EMFILE, "Too many open files")

    db.put("shop/a", "1")
    pool = db._cluster.pool
    with monkeypatch.context() as patch:
        patch.setattr(socket.socket, "__init__", fail)
        # As if another call used the only connection.
        busy, db._cluster.timeout = pool._pop(), 0.2
        with pytest.raises(kvraft.Error, match="Too many open files"):
            db.get("shop/a")
        pool.keep(busy)
        db._cluster.timeout = 10
        assert db.get("shop/a") == b"1"


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    port = free_port()
    http = {"listen": f"127.0.0.1:{port}", "allowWrites": True, "hosts": ["db.test", "slow.test"]}
    with Servers(tmp_path_factory.mktemp("open"), 1, secure=False, http=http):
        with kvraft.connect(f"http://127.0.0.1:{port}", timeout=PATIENCE) as db:
            db.put("a", "1")
        yield port


class Resolver:
    """Answers with the loopback address, or with `error`. Each lookup of slow.test first waits for a permit."""

    def __init__(self):
        self.error, self.permits, self.lookups = None, threading.Semaphore(0), 0
        self.look_up = socket.getaddrinfo

    def __call__(self, host, *given, **named):
        if host.endswith(".test") and not named.get("flags"):
            self.lookups += 1
            if host == "slow.test":
                assert self.permits.acquire(timeout=10), "the client has waited for the lookup"
            if self.error:
                raise socket.gaierror(self.error, "No address")
            host = "127.0.0.1"
        return self.look_up(host, *given, **named)


@pytest.fixture
def resolver(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", resolver := Resolver())
    yield resolver
    resolver.permits.release(100)


def get_after_a_search(db):
    db._cluster.router.route = None
    return db.get("a")


def test_a_lookup_that_hangs_delays_no_other_server(connect, port, resolver):
    assert connect(f"http://slow.test:{port},db.test:{port}").get("a") == b"1"


def test_a_lookup_outlasts_its_call_and_its_late_answer_is_used(connect, port, resolver):
    db = connect(f"http://slow.test:{port}", timeout=0.2)
    for _ in range(2):
        with pytest.raises(kvraft.Error, match="timed out"):
            db.get("a")
    assert until(lambda: resolver.lookups) == 1
    resolver.permits.release()
    db._cluster.timeout = 8
    assert [db.get("a"), get_after_a_search(db)] == [b"1", b"1"]


def test_the_last_addresses_serve_while_the_resolver_fails_but_not_after_it_has_answered(
    connect, port, resolver
):
    db = connect(f"http://db.test:{port}", timeout=10)
    db.get("a")
    resolver.error = socket.EAI_AGAIN
    assert get_after_a_search(db) == b"1"
    db._cluster.timeout = 0.1

    def fails_with(text):
        try:
            get_after_a_search(db)
        except kvraft.Error as error:
            return text in str(error)

    resolver.error = socket.EAI_NONAME
    until(lambda: fails_with("No address"))
    resolver.error, db._cluster.timeout = None, 10
    assert get_after_a_search(db) == b"1"


def test_a_lookup_needs_no_thread_of_the_executor(port, resolver):
    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        done = threading.Event()
        job = asyncio.get_running_loop().run_in_executor(None, done.wait)
        try:
            async with kvraft.aio.connect(f"http://db.test:{port}", timeout=10) as db:
                return await db.get("a")
        finally:
            done.set()
            await job

    assert asyncio.run(main()) == b"1"


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_an_exception_at_any_point_of_a_queue_costs_no_place_and_no_connection(server):
    """A signal handler runs where a function begins, and after a call of a built-in one."""

    def interrupt(frame, event, _):
        if event in ("call", "c_return") and frame.f_code.co_qualname.startswith("Queue."):
            if next(points) == chosen:
                raise KeyboardInterrupt

    with kvraft.connect(server.url, timeout=PATIENCE) as db, db.register("shop/r", "up", ttl=600) as own:
        cluster, pool = db._cluster, db._cluster.pool
        for chosen in itertools.count():
            points = itertools.count()
            cluster.router.route = cluster._token = None
            sys.setprofile(interrupt)
            try:
                own.update("up")
                break
            except KeyboardInterrupt:
                queues = [*pool.lanes.values(), pool.searches, pool.logins, own._writers]
                assert not any(queue._tickets for queue in queues), chosen
            finally:
                sys.setprofile(None)
        assert chosen > 10
        gc.collect()
        assert len(pool._open) == len(pool._idle)


DAEMON = """
import asyncio, gc, os, sys, kvraft, kvraft.aio
db = sys.modules[sys.argv[1]].connect(sys.argv[2], timeout=60)
get = lambda: db.get("a") if sys.argv[1] == "kvraft" else asyncio.run(db.get("a"))
get()
if os.fork() == 0:
    os.closerange(3, 256)
    files = [os.open(os.devnull, os.O_WRONLY) for _ in range(12)]
    get()
    gc.collect()
    print(all(os.path.samestat(os.fstat(each), os.stat(os.devnull)) for each in files), flush=True)
    os._exit(0)
os.wait()
print(get())
"""


@pytest.mark.parametrize("form", ["kvraft", "kvraft.aio"])
def test_a_daemon_keeps_the_files_that_have_the_numbers_of_its_parents_sockets(port, form):
    command = [sys.executable, "-c", DAEMON, form, f"http://127.0.0.1:{port}"]
    env = {**os.environ, "PYTHONPATH": str(ROOT / "python/src")}
    assert subprocess.check_output(command, env=env, text=True, timeout=120) == "True\nb'1'\n"


def test_with_statements_release_their_keys_after_close(connect, db, server, caplog, monkeypatch):
    for form in ("_sync", "_async"):
        monkeypatch.setattr(f"kvraft.{form}.cluster._AFTER_CLOSE_MAX", PATIENCE)
    other = connect(server.url)
    with db.lock("shop/l", ttl=600), db.register("shop/r", "up", ttl=600), db.lease(ttl=600) as lease:
        db.put("shop/a", "1", lease=lease)
        db.close()
        assert other.count(prefix="shop/") == 3
    assert (other.count(prefix="shop/"), caplog.text) == (0, "")
    with pytest.raises(kvraft.Error, match="the client is closed"):
        db.get("shop/a")


def test_a_release_after_close_does_not_wait_for_the_end_of_an_outage(connect, tmp_path, caplog):
    port = free_port()
    with Servers(tmp_path, 1, secure=False, http=port) as servers:
        db = connect(f"http://127.0.0.1:{port}", timeout=PATIENCE + 1)
        with db.lock("l", ttl=600):
            servers.kill(0)
            closed_at = time.monotonic()
            db.close()
        assert "expires instead" in caplog.text
        assert time.monotonic() - closed_at < PATIENCE
