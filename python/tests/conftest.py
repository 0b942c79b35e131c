"""Runs the binary that KVRAFT_BINARY names, by default the checkout's dist/kvraft."""

import asyncio
import json
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest
from blocking import Blocking

import kvraft
import kvraft.aio

ROOT = Path(__file__).parents[2]
BINARY = str(Path(os.environ.get("KVRAFT_BINARY", ROOT / "dist/kvraft")).absolute())
PATIENCE = 60


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition has not come true"
        time.sleep(0.02)
    return result


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


class Servers:
    def __init__(self, directory, count, **settings):
        self.directory = directory
        self.addresses = [f"127.0.0.1:{free_port()}" for _ in range(count)]
        self.run("cert", "key", "--dir", ".")
        for me in range(count):
            config = {
                "me": me,
                "servers": self.addresses,
                "secure": True,
                "clusterKey": "cluster.key",
                **settings,
            }
            (directory / f"{me}.yml").write_text(json.dumps(config))
        self.processes = [None] * count
        for me in range(count):
            self.start(me)

    def start(self, me):
        with (self.directory / f"{me}.log").open("a") as log:
            command = [BINARY, "server", f"{me}.yml", "--exit-with-stdin"]
            self.processes[me] = subprocess.Popen(
                command, cwd=self.directory, stdin=subprocess.PIPE, stderr=log
            )

    def kill(self, me):
        with self.processes[me] as process:
            process.kill()

    def run(self, *words):
        return subprocess.check_output([BINARY, *words], cwd=self.directory, text=True).strip()

    def administer(self, *words):
        return self.run("-c", "0.yml", f"--timeout={PATIENCE}s", *words)

    def index_of(self, db):
        return self.addresses.index(str(db._cluster.router._last[0]))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for me in range(len(self.processes)):
            self.kill(me)


def secure_servers(directory, count):
    with Servers(directory, count) as servers:
        servers.url = servers.administer("user", "add", "shop", "--prefix", "shop/", "--url")
        yield servers


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    yield from secure_servers(tmp_path_factory.mktemp("server"), 1)


@pytest.fixture
def cluster(tmp_path):
    yield from secure_servers(tmp_path, 3)


@pytest.fixture(params=["sync", "aio"])
def connect(request):
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    clients = []

    def connect(url, timeout=PATIENCE):
        is_sync = request.param == "sync"
        client = (kvraft if is_sync else kvraft.aio).connect(url, timeout=timeout)
        clients.append(client if is_sync else Blocking(client, loop))
        return clients[-1]

    yield connect
    for client in clients:
        client.close()
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0.01), loop).result()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture
def db(connect, server):
    db = connect(server.url)
    db.delete_prefix("shop/")
    return db
