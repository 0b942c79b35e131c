import asyncio
import base64
import contextlib
import json
import logging
import re
import socket
import ssl
import subprocess
import threading
import time

import pytest
from conftest import PATIENCE, Servers, free_port, until

import kvraft
import kvraft.aio


def test_a_client_never_moves_to_another_cluster(connect, tmp_path):
    port = free_port()
    db = connect(f"http://127.0.0.1:{port}")
    for name in ("first", "second"):
        (tmp_path / name).mkdir()
    with Servers(tmp_path / "first", 1, secure=False, http=port):
        db.put("a", "1")
    with Servers(tmp_path / "second", 1, secure=False, http=port):
        with pytest.raises(kvraft.Error, match="This is cluster") as raised:
            db.put("a", "2")
        assert raised.value.outcome == "not-done"
        assert connect(f"http://127.0.0.1:{port}").get("a") is None


def refusal_of(status, code, outcome):
    body = json.dumps({"error": {"code": code, "message": "No; nothing was changed", "outcome": outcome}})
    fields = f"Kvraft-Cluster: 0\r\nKvraft-Time: 0\r\nContent-Length: {len(body)}"
    return f"HTTP/1.1 {status} No\r\n{fields}\r\n\r\n{body}".encode()


class LossyProxy:
    """Passes each request on, and closes the connection in place of the next `losses` answers to writes."""

    def __init__(self, port):
        self.port, self.losses = port, 0
        self.delays = []
        """How long the next answers to writes are held back."""
        self.refusal = None
        """After the losses, each request gets this status, code and outcome in place of the server's answer."""
        self.listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=[client], daemon=True).start()

    def serve(self, client):
        with (
            contextlib.suppress(ConnectionError),
            client,
            socket.create_connection(("127.0.0.1", self.port)) as server,
            client.makefile("rb") as requests,
        ):
            while head := b"".join(iter(lambda: requests.readline().rstrip(b"\r\n") + b"\r\n", b"\r\n")):
                length = re.search(rb"Content-Length: (\d+)", head)
                body = requests.read(int(length[1]) if length else 0)
                if self.refusal and self.losses == 0 and b"/v1/auth" not in head:
                    client.sendall(refusal_of(*self.refusal))
                    continue
                server.sendall(head + b"\r\n" + body)
                answer = server.recv(65536)
                if b"Kvraft-Session" in head and self.losses > 0:
                    self.losses -= 1
                    return
                if b"Kvraft-Session" in head and self.delays:
                    time.sleep(self.delays.pop())
                client.sendall(answer)


def test_a_lease_that_expires_before_its_grant_is_answered_is_replaced(connect, tmp_path):
    proxy = LossyProxy(free_port())
    with proxy.listener, Servers(tmp_path, 1, secure=False, http=proxy.port):
        connect(f"http://127.0.0.1:{proxy.port}").put("started", "")
        db = connect(f"http://127.0.0.1:{proxy.listener.getsockname()[1]}")
        proxy.delays = [1.5]
        with db.lease(ttl=0.5):
            assert proxy.delays == []


def test_a_write_whose_answers_are_lost_is_applied_once_or_reported_as_unknown(connect, tmp_path):
    proxy = LossyProxy(free_port())
    with proxy.listener, Servers(tmp_path, 1, secure=False, http=proxy.port):
        direct = connect(f"http://127.0.0.1:{proxy.port}")
        direct.put("n", "0")
        db = connect(f"http://127.0.0.1:{proxy.listener.getsockname()[1]}")
        proxy.losses = 3
        assert [db.increment("n"), db.increment("n"), proxy.losses] == [1, 2, 0]
        proxy.losses, db._cluster.timeout = 1_000_000, 2
        with pytest.raises(kvraft.Error) as raised:
            db.increment("n")
        assert raised.value.outcome == "unknown"
        proxy.losses, db._cluster.timeout = 0, 60
        assert db.increment("n") == 4


class Relay:
    """Passes bytes on to a port, at most `rate` of them in a second, and none while it is frozen."""

    def __init__(self, port):
        self.port, self.rate, self.is_frozen, self.connections = port, float("inf"), False, 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()
                self.connections += 1

    def serve(self, client):
        with (
            contextlib.suppress(OSError),
            client,
            socket.create_connection(("127.0.0.1", self.port)) as server,
        ):
            threading.Thread(target=self.pump, args=[server, client], daemon=True).start()
            self.pump(client, server)

    def pump(self, source, target):
        with contextlib.suppress(OSError):
            while received := source.recv(65536):
                time.sleep(len(received) / self.rate)
                if not self.is_frozen:
                    target.sendall(received)
            target.shutdown(socket.SHUT_RDWR)


@pytest.fixture(scope="module")
def http_port(tmp_path_factory):
    port = free_port()
    with Servers(tmp_path_factory.mktemp("open"), 1, secure=False, http=port):
        with kvraft.connect(f"http://127.0.0.1:{port}", timeout=PATIENCE) as db:
            db.put("large", bytes(2_000_000))
        yield port


@pytest.fixture
def relay(http_port):
    relay = Relay(http_port)
    with relay.listener:
        yield relay


@pytest.mark.parametrize(
    "refusal",
    [
        (403, "ErrPermission", "refused"),
        (409, "ErrSessionEnded", "not-done"),
        (421, "WrongCluster", "refused"),
        (503, "ErrBusy", "not-done"),
    ],
    ids=lambda refusal: refusal[1],
)
def test_after_a_lost_answer_no_refusal_says_that_nothing_has_changed(connect, http_port, refusal):
    proxy = LossyProxy(http_port)
    with proxy.listener:
        db = connect(f"http://127.0.0.1:{proxy.listener.getsockname()[1]}")
        db.put("n", "0")
        proxy.losses, proxy.refusal, db._cluster.timeout = 1, refusal, 1
        with pytest.raises(kvraft.Error, match="The outcome of the write is unknown") as raised:
            db.increment("n")
        assert raised.value.outcome == "unknown"
        assert "nothing" not in str(raised.value)
        assert until(lambda: connect(f"http://127.0.0.1:{http_port}").get("n") == b"1")


def test_a_deletion_that_fails_after_its_first_slice_is_unknown(connect, http_port, monkeypatch):
    direct, proxy = connect(f"http://127.0.0.1:{http_port}"), LossyProxy(http_port)
    for part in range(3):
        direct.put_many({f"many/{part}/{at}": "" for at in range(4000)})
    monkeypatch.setattr("kvraft._sync.client._DELETED_KEYS_MAX", 10)
    monkeypatch.setattr("kvraft._async.client._DELETED_KEYS_MAX", 10)

    def refuse_soon():
        until(lambda: direct.get("many/0/1") is None and direct.count(prefix="many/") < 11_990)
        proxy.refusal = (403, "ErrPermission", "refused")

    with proxy.listener:
        threading.Thread(target=refuse_soon).start()
        with pytest.raises(kvraft.Error, match="repeat it for the rest") as raised:
            connect(f"http://127.0.0.1:{proxy.listener.getsockname()[1]}").delete_prefix("many/")
        assert raised.value.outcome == "unknown"


def test_a_wait_for_a_change_keeps_its_timeout_in_an_outage_and_the_watch_resumes(connect, relay):
    direct = connect(f"http://127.0.0.1:{relay.port}")
    with connect(f"http://{relay.address}").watch("polled") as events:
        relay.is_frozen = True
        events._connection.interrupt()
        revision, connections = direct.put("polled", "1"), relay.connections
        until(lambda: events.next_change(timeout=0) is None and relay.connections > connections)
        assert events.next_change(timeout=0.1) is None
        relay.is_frozen = False
        assert until(lambda: events.next_change(timeout=0)).revision == revision


def test_the_death_of_a_member_is_logged_without_a_secret_or_a_value(connect, cluster, caplog):
    caplog.set_level(logging.DEBUG, "kvraft")
    db = connect(cluster.url)
    db.put("shop/a", "SECRET")
    cluster.kill(dead := cluster.index_of(db))
    db.put("shop/a", "SECRET")
    assert f"moved from {cluster.addresses[dead]}" in caplog.text
    for secret in ("SECRET", db._cluster._url.login[1], db._cluster._token):
        assert secret not in caplog.text


def test_an_upload_is_not_cut_while_its_bytes_flow(connect, relay):
    db = connect(f"http://{relay.address}")
    db.get("a")
    relay.rate, relay.connections = 700_000, 0
    db.put("upload", bytes(2_000_000))
    assert relay.connections == 0


def test_the_timeout_ends_a_call_whose_bytes_still_flow(connect, relay):
    relay.rate = 700_000
    with pytest.raises(kvraft.Error) as raised:
        connect(f"http://{relay.address}", timeout=0.5).get("large")
    assert raised.value.code == "Deadline"


async def poll(call, times):
    for _ in range(times):
        with contextlib.suppress(TimeoutError):
            return await asyncio.wait_for(call(), 0.2)


@pytest.mark.parametrize("reader", ["get", "watch"])
def test_a_caller_with_a_short_timeout_leaves_a_silent_member(relay, reader, monkeypatch):
    monkeypatch.setattr("kvraft._async.watch._SILENCE_MAX", 1)

    async def main():
        async with kvraft.aio.connect(
            f"http://{relay.address},127.0.0.1:{relay.port}", timeout=PATIENCE
        ) as db:
            async with db.watch(reader) as events:
                relay.is_frozen = True
                with kvraft.connect(f"http://127.0.0.1:{relay.port}", timeout=PATIENCE) as direct:
                    direct.put(reader, "1")
                assert await poll(lambda: db.get(reader) if reader == "get" else anext(events), 75)

    asyncio.run(main())


def test_a_watch_that_is_polled_keeps_its_connection(relay):
    async def main():
        async with (
            kvraft.aio.connect(f"http://{relay.address}", timeout=PATIENCE) as db,
            db.watch("quiet") as events,
        ):
            connection = events._connection
            await poll(lambda: anext(events), 2)
            assert events._connection is connection

    asyncio.run(main())


def test_a_watch_that_is_polled_faster_than_it_connects_resumes(relay):
    async def main():
        async with kvraft.aio.connect(f"http://{relay.address}") as db, db.watch("polled") as events:
            await db.put("polled", "1")
            await anext(events)
            events._disconnect()
            await db.put("polled", "2")
            relay.rate = 2_000
            for _ in range(1_000):
                with contextlib.suppress(TimeoutError):
                    return await asyncio.wait_for(anext(events), 0.02)

    assert asyncio.run(main()).record.text == "2"


def test_a_new_client_with_a_short_timeout_gets_past_a_frozen_first_server(connect, relay):
    relay.is_frozen = True
    assert connect(f"http://{relay.address},127.0.0.1:{relay.port}", timeout=1.9).get("none") is None


def resolve_as(monkeypatch, name, ports):
    """Gives a name one address on loopback for each port."""
    look_up = socket.getaddrinfo

    def getaddrinfo(host, *given, **named):
        if host != name:
            return look_up(host, *given, **named)
        return [found for port in ports for found in look_up("127.0.0.1", port, type=socket.SOCK_STREAM)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


def test_the_silent_addresses_of_a_name_cost_one_short_wait(connect, relay, monkeypatch):
    relay.is_frozen = True
    resolve_as(monkeypatch, "localhost", [*[relay.listener.getsockname()[1]] * 50, relay.port])
    assert connect("http://localhost", timeout=10).get("none") is None


def test_a_ca_from_openssl_and_a_name_with_a_final_dot_are_accepted(connect, tmp_path, monkeypatch):
    def make(name, *more):
        key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
        command = f"openssl req -x509 {key} -subj /CN={name} -out {name}.crt".split()
        subprocess.run([*command, *more], cwd=tmp_path, check=True, capture_output=True)

    make("ca")
    extensions = ["-addext", "subjectAltName=DNS:db.test", "-addext", "basicConstraints=CA:FALSE"]
    make("db", "-CA", "ca.crt", "-CAkey", "ca.key", *extensions)
    ca = base64.urlsafe_b64encode(ssl.PEM_cert_to_DER_cert((tmp_path / "ca.crt").read_text())).decode()
    port = free_port()
    with Servers(tmp_path, 1, secure=False, http=port, tls={"cert": "db.crt", "key": "db.key"}):
        for name in ("db.test", "db.test.", "other.test"):
            resolve_as(monkeypatch, name, [port])
        for name in ("db.test", "db.test."):
            assert connect(f"https://{name}?ca={ca}").get("a") is None
        with pytest.raises(kvraft.Error, match="certificate is refused"):
            connect(f"https://other.test?ca={ca}").get("a")


def test_calls_go_to_the_leader_only_if_the_url_lists_it(connect, cluster):
    cluster.administer("health", "--wait=60s")
    for leader in cluster.addresses[1:]:
        cluster.administer("leader", "transfer", leader)
        listing, other = (
            connect(cluster.url),
            connect(re.sub(r"@[^?]*", f"@{cluster.addresses[0]}", cluster.url)),
        )
        for db in (listing, other):
            db.put("shop/a", "1")
        assert [cluster.addresses[cluster.index_of(db)] for db in (listing, other)] == [
            leader,
            cluster.addresses[0],
        ]


def test_calls_beyond_the_connections_wait_in_their_order_and_are_not_done_if_they_only_wait(relay):
    async def main():
        async with kvraft.aio.connect(f"http://{relay.address}", timeout=PATIENCE, connections=1) as db:
            assert await asyncio.gather(*[db.increment("ordered") for _ in range(50)]) == list(range(1, 51))
            relay.is_frozen = True
            first = asyncio.create_task(db.put("a", "1"))
            await asyncio.sleep(0)
            db._cluster.timeout = 0.2
            with pytest.raises(kvraft.Error, match="earlier calls use all connections") as raised:
                await db.put("a", "2")
            assert (raised.value.code, raised.value.outcome) == ("Deadline", "not-done")
            first.cancel()

    asyncio.run(main())
