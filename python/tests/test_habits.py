"""Forks, signals, cancellations and exits, each in a program of its own."""

import os
import subprocess
import sys
import textwrap

import pytest
from conftest import ROOT


@pytest.fixture
def run(server):
    def run(program, *flags):
        env = {**os.environ, "KVRAFT_URL": server.url, "PYTHONPATH": str(ROOT / "python/src")}
        start = "import asyncio, os, signal, threading, time, kvraft\nkvraft.connect(timeout=60).delete_prefix('shop/')\n"
        command = [sys.executable, *flags, "-c", start + textwrap.dedent(program)]
        done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=120)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    return run


def test_a_child_of_a_fork_shares_no_session_and_releases_no_lock(run):
    program = """
        db = kvraft.connect(timeout=60)
        with db.lock("shop/l", ttl=60) as lock, db.watch("shop/n") as events:
            db.increment("shop/n")
            child = os.fork()
            for _ in range(20):
                db.increment("shop/n")
            if child:
                os.waitpid(child, 0)
                db.put("shop/done", "", while_held=lock)
                print(db.get_text("shop/n"), [next(events).record.json() for _ in range(41)][-1])
        db.close()
    """
    assert run(program, "-Wignore::DeprecationWarning") == "41 41\n"


def test_ctrl_c_leaves_no_waiter_in_the_queue_of_a_lock(run):
    program = """
        db = kvraft.connect(timeout=60)
        queue = lambda: len(list(db.scan(prefix="shop/l/")))
        def interrupt():
            while queue() < 2:
                time.sleep(0.01)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with db.lock("shop/l", ttl=600):
            threading.Thread(target=interrupt).start()
            try:
                with db.lock("shop/l", ttl=600):
                    pass
            except KeyboardInterrupt:
                print(queue())
    """
    assert run(program, "-Xdev") == "1\n"


def test_a_cancelled_task_leaks_no_lock_and_misses_no_event(run):
    program = """
        import kvraft.aio
        async def main():
            async with kvraft.aio.connect(timeout=60) as db:
                async def hold():
                    async with db.lock("shop/l", ttl=600):
                        await asyncio.Event().wait()
                tasks = [asyncio.create_task(hold()) for _ in range(2)]
                while len([each async for each in db.scan(prefix="shop/l/")]) < 2:
                    await asyncio.sleep(0.01)
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)
                print([each async for each in db.scan(prefix="shop/l/")])
                async with db.watch("shop/a") as events:
                    try:
                        await asyncio.wait_for(anext(events), 0.05)
                    except TimeoutError:
                        await db.put("shop/a", "1")
                    print((await anext(events)).record.text)
        asyncio.run(main())
    """
    assert run(program, "-Werror") == "[]\n1\n"


def test_a_program_ends_without_close(run):
    assert run('kvraft.connect(timeout=60).lease(600).__enter__(); print("end")', "-Werror") == "end\n"


def test_a_client_for_asyncio_serves_one_loop_after_another(run):
    program = """
        import kvraft.aio
        db = kvraft.aio.connect(timeout=60)
        print([asyncio.run(db.increment("shop/n")) for _ in range(2)])
        db.close()
    """
    assert run(program, "-Werror") == "[1, 2]\n"


def test_a_child_of_a_fork_cannot_take_the_events_of_its_parent(run):
    program = """
        db = kvraft.connect(timeout=60)
        with db.watch("shop/a") as events:
            if os.fork() == 0:
                try:
                    db.put("shop/a", "1")
                    next(events)
                except RuntimeError:
                    print("refused", flush=True)
                os._exit(0)
            os.wait()
            db.put("shop/a", "2")
            print(next(events).record.text)
    """
    assert run(program) == "refused\n1\n"


def test_events_that_have_arrived_are_for_neither_a_child_nor_a_closed_watch(run):
    program = """
        db = kvraft.connect(timeout=60)
        revision = db.put_many({"shop/1": "", "shop/2": "", "shop/3": ""})
        with db.watch(prefix="shop/", after=revision - 1) as events:
            next(events)
            if os.fork() == 0:
                try:
                    next(events)
                except RuntimeError:
                    print("refused", flush=True)
                os._exit(0)
            os.wait()
            print(next(events).key.decode())
        print(list(events))
    """
    assert run(program) == "refused\nshop/2\n[]\n"


def test_a_child_of_a_fork_cannot_read_the_cache_of_its_parent(run):
    program = """
        db = kvraft.connect(timeout=60)
        db.put("shop/a", "1")
        with db.cache(prefix="shop/") as cache:
            if child := os.fork():
                os.waitpid(child, 0)
                cache.wait_for(db.put("shop/a", "2"))
            try:
                print(cache.is_current, end=" ")
                print(cache.get("shop/a"))
            except RuntimeError as error:
                print(error)
    """
    refusal = "Cannot read the parent's cache in a child of a fork; call cache() in the child"
    assert run(program, "-Wignore::DeprecationWarning") == f"False {refusal}\nTrue b'2'\n"


def test_a_child_of_a_fork_cannot_read_the_observer_of_its_parent(run):
    program = """
        db = kvraft.connect(timeout=60)
        with db.observe("shop/leader") as leaders:
            if child := os.fork():
                os.waitpid(child, 0)
            try:
                print(next(leaders))
            except RuntimeError as error:
                print(error)
    """
    refusal = "Cannot read the parent's observer in a child of a fork; call observe() in the child"
    assert run(program, "-Wignore::DeprecationWarning") == f"{refusal}\nNone\n"


def test_a_lease_that_a_pause_has_cost_is_logged(run):
    program = """
        import kvraft.aio, logging, sys
        logging.basicConfig(stream=sys.stdout)
        async def main():
            async with kvraft.aio.connect(timeout=60) as db, db.lease(ttl=1):
                await asyncio.sleep(0)
                time.sleep(1)
                await asyncio.sleep(0.1)
        asyncio.run(main())
    """
    assert "is lost: this process has not renewed it in time" in run(program)


def test_a_holder_that_is_cancelled_again_and_again_releases_its_lock(run):
    program = """
        import kvraft.aio
        async def hold(held):
            async with kvraft.aio.connect(timeout=60) as db, db.lock("shop/l", ttl=600):
                held.set()
                # A cancelled call closes its connection, so the revocation has to wait for a new one.
                while True:
                    await db.get("shop/a")
        async def main():
            held = asyncio.Event()
            task = asyncio.create_task(hold(held))
            await held.wait()
            while task.cancel():
                await asyncio.sleep(0)
            print(task.cancelled())
        asyncio.run(main())
        print(list(kvraft.connect(timeout=60).scan(prefix="shop/l/")))
    """
    assert run(program, "-Werror") == "True\n[]\n"


def test_the_first_tasks_of_a_client_share_one_login(run):
    program = """
        import kvraft.aio
        from kvraft._async import cluster
        cluster.FIRST_ATTEMPT, paths, ask = 60, [], cluster.Cluster._ask
        cluster.Cluster._ask = lambda *given: paths.append(given[3]) or ask(*given)
        async def main():
            db = kvraft.aio.connect(timeout=60)
            get = lambda: db._cluster.call(cluster.Request("GET", "/v1/members", patience=60))
            await asyncio.gather(*[get() for _ in range(8)])
        asyncio.run(main())
        print(paths.count("/v1/login"))
    """
    assert run(program) == "1\n"


@pytest.mark.parametrize("error", ["TimeoutError()", "OSError(110, 'alarm')", "ValueError()"])
def test_the_exception_of_a_signal_handler_ends_a_wait(run, error):
    program = f"""
        db, error = kvraft.connect(timeout=60), {error}
        def ring(*_):
            raise error
        signal.signal(signal.SIGALRM, ring)
        with db.lock("shop/l", ttl=600), db.watch("shop/a") as events:
            for wait in (db.lock("shop/l", wait=5).__enter__, events.__next__):
                signal.setitimer(signal.ITIMER_REAL, 0.3)
                try:
                    wait()
                except Exception as raised:
                    print(raised is error)
    """
    assert run(program) == "True\nTrue\n"


def test_the_exception_of_a_signal_handler_is_not_lost_in_the_parser_or_in_a_socket(run):
    program = """
        from kvraft import _wire
        from kvraft._sync.runtime import socket
        db, error = kvraft.connect(timeout=5), OSError(104, "alarm")
        def ring(number, frame):
            raise error
        signal.signal(signal.SIGALRM, ring)
        for owner, name in ((_wire.Parser, "on_body"), (socket.socket, "recv")):
            before = getattr(owner, name)
            setattr(owner, name, lambda *_: signal.raise_signal(signal.SIGALRM))
            try:
                db.get("shop/a")
            except Exception as raised:
                print(raised is error)
            setattr(owner, name, before)
    """
    assert run(program) == "True\nTrue\n"


@pytest.mark.parametrize("form", ["kvraft", "kvraft.aio"])
def test_a_signal_handler_that_closes_the_client_ends_a_wait_for_a_lock(run, form):
    program = f"""
        import kvraft.aio, logging
        logging.disable()
        db = {form}.connect(timeout=60)
        signal.signal(signal.SIGALRM, lambda *_: db.close())
        with kvraft.connect(timeout=60).lock("shop/l", ttl=600):
            from kvraft import _async, _sync
            _async.leases._WAITER_SILENCE_MAX = _sync.leases._WAITER_SILENCE_MAX = 600
            signal.alarm(1)
            lock = db.lock("shop/l", ttl=600)
            try:
                lock.__enter__() if isinstance(lock, kvraft.Lock) else asyncio.run(lock.__aenter__())
            except kvraft.Error as error:
                print(error.code)
    """
    assert run(program) == "Closed\n"


def test_a_fork_waits_for_the_handshake_of_another_thread_and_its_child_has_its_own_context(run):
    program = """
        import ssl
        db, inside, steps = kvraft.connect(timeout=60), threading.Event(), []
        shake = ssl.SSLObject.do_handshake
        def slowly(tls):
            steps.append(tls.context)
            if not inside.is_set():
                inside.set()
                time.sleep(0.3)
                steps.append("left")
            shake(tls)
        ssl.SSLObject.do_handshake = slowly
        (thread := threading.Thread(target=db.get, args=["shop/a"])).start()
        inside.wait()
        if os.fork() == 0:
            db.get("shop/a")
            print("left" in steps, steps[-1] is not steps[0], flush=True)
            os._exit(0)
        os.wait()
        thread.join()
    """
    assert run(program, "-Wignore::DeprecationWarning") == "True True\n"


PATCHES = {
    "gevent": "import gevent as green, gevent.monkey; gevent.monkey.patch_all()",
    "eventlet": "import eventlet as green; green.monkey_patch()",
}


@pytest.mark.parametrize("patch", PATCHES)
def test_a_client_from_before_a_patch_serves_green_threads_and_a_timeout_leaves_no_lease(run, patch):
    program = f"""
        import logging
        logging.disable()
        db, turns = kvraft.connect(timeout=60), []
        db.get("shop/a")
        {PATCHES[patch]}
        def work():
            with db.lock("shop/l", wait=30):
                turns.append("in")
                time.sleep(0.2)
                turns.append("out")
        for each in [green.spawn(work) for _ in range(2)]:
            each.get() if hasattr(each, "get") else each.wait()
        start = threading.Thread.start
        def start_and_wait(thread):
            start(thread)
            with green.Timeout(0.01):
                time.sleep(60)
        threading.Thread.start, lock = start_and_wait, db.lock("shop/l", ttl=600)
        try:
            lock.__enter__()
        except green.Timeout:
            print(*turns, lock.lost)
    """
    assert run(program, "-Wignore") == "in out in out True\n"


def test_a_dropped_client_closes_its_sockets(run):
    program = """
        import kvraft.aio
        count = lambda: len(os.listdir("/proc/self/fd"))
        async def main():
            before = count()
            for _ in range(3):
                kvraft.connect(timeout=60).get("shop/a")
                await kvraft.aio.connect(timeout=60).get("shop/a")
            gc.collect()
            await asyncio.sleep(0.01)
            print(count() - before)
        import gc
        asyncio.run(main())
    """
    assert run(program, "-Werror") == "0\n"
