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


def test_a_program_ends_without_close_and_needs_only_the_standard_library(run):
    assert run('kvraft.connect(timeout=60).lease(600).__enter__(); print("end")', "-S", "-Werror") == "end\n"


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
