"""Sends each request to a member that answers: the login, the failover and the repeats."""

import math
import os
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from weakref import WeakSet

from .._errors import Error
from .._http import NOT_HTTP, Limits, NoAnswer, NotSent, Response, TimedOut, Unusable, now
from .._session import Session
from .._url import Server, Url, parse_server
from .._values import Query, json_bytes
from .runtime import Connection, sleep

FIRST_ATTEMPT = 2.0
_PAUSE_MAX = 0.25
_MEMBERS_AGE_MAX = 60
_IDLE_MAX = 128


@dataclass(slots=True)
class Request:
    method: str
    path: str
    query: Query | Callable[[], Query] = field(default_factory=dict)
    """The values need no escaping. A function is called for each attempt."""
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    is_write: bool = False
    """A write belongs to a session, so that its repeats are applied once."""
    patience: float = FIRST_ATTEMPT
    """After this silence, the request is sent again."""
    waits: bool = False
    """Whether a healthy member may be silent for longer than `patience`."""
    streams: bool = False


@dataclass(slots=True)
class _Call:
    request: Request
    deadline: float
    session: Session | None = None
    is_in_doubt: bool = False
    silent: Connection | None = None
    """It stays open during the next attempt, because its end would cost a lock's waiter the place in the queue."""


class _Repeat(Exception):
    """The attempt has failed in a way that another one may not."""


class Cluster:
    def __init__(self, url: Url, timeout: float) -> None:
        self.timeout = timeout
        self.is_closed = False
        self._url = url
        self._tls = url.tls_context()
        self._servers = url.servers
        self._current = url.servers[0]
        self._unanswered_since = math.inf
        """The start of the first attempt that was abandoned since the current member's last answer."""
        self._members_at = -float("inf")
        self._id: str | None = None
        self._token: str | None = None
        self._login_until = 0.0
        """While a login is under way, the time until which other calls wait for its token."""
        self._lease_clock = (0, now())
        self._pid = os.getpid()
        # Threads share this list through its atomic operations alone. A lock could be held at a fork.
        self._idle: list[Connection] = []
        self._streams: WeakSet[Connection] = WeakSet()

    def __repr__(self) -> str:
        return ",".join(map(str, self._url.servers))

    def close(self) -> None:
        self.is_closed = True
        idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()
        for connection in self._streams:
            connection.interrupt()

    async def call(self, request: Request, timeout: float | None = None) -> Response:
        response, connection = await self.open(request, timeout)
        self._keep(connection)
        return response

    async def open(self, request: Request, timeout: float | None = None) -> tuple[Response, Connection]:
        """Repeats the request until it is decided. The caller gets the connection of the successful answer."""
        call = _Call(request, now() + (self.timeout if timeout is None else timeout))
        failures: dict[Server, Exception] = {}
        attempts = 0
        try:
            while not self.is_closed and now() < call.deadline:
                server = self._current
                try:
                    return await self._attempt(call, server, attempts // len(self._servers))
                except (NoAnswer, _Repeat) as failure:
                    # An attempt that the deadline has cut short says less than the one before.
                    if server not in failures or now() < call.deadline:
                        failures[server] = failure
                    if not (request.waits and call.silent):
                        self.leave(server)
                if all(isinstance(failures.get(each), Unusable) for each in self._servers):
                    break
                attempts += 1
                if attempts >= len(self._servers):
                    pause = min(_PAUSE_MAX, 0.01 * 2 ** min(attempts, 8), max(0, call.deadline - now()))
                    await sleep(pause * random.uniform(0.5, 1))
        finally:
            if call.silent is not None:
                call.silent.close()
        code = "Closed" if self.is_closed else "Deadline" if now() >= call.deadline else "Unreachable"
        why = "; ".join(f"{server}: {failure}" for server, failure in failures.items())
        if self.is_closed:
            why = "the client is closed"
        if call.is_in_doubt:
            raise Error(f"The outcome of the write is unknown: {why}", code, "unknown")
        raise Error(f"Cannot reach the cluster: {why or 'the timeout is too short'}", code, "not-done")

    async def _attempt(self, call: _Call, server: Server, rounds: int) -> tuple[Response, Connection]:
        request, earlier, call.silent = call.request, call.silent, None
        patience = request.patience * (1 if request.waits else 2 ** min(rounds, 4))
        connection, started_at = self._take(server), now()
        try:
            await self._prepare(
                connection, Limits(min(patience, FIRST_ATTEMPT * 2 ** min(rounds, 4)), call.deadline)
            )
            response = await self._send(call, connection, Limits(patience, call.deadline))
        except NoAnswer as failure:
            if request.waits and isinstance(failure, TimedOut):
                call.silent = connection
            else:
                connection.close()
            raise
        except Error as error:
            self._keep(connection)
            if call.is_in_doubt and error.outcome != "done":
                raise Error(f"The outcome of the write is unknown: {error}", error.code, "unknown") from None
            raise
        except BaseException:
            connection.close()
            # Callers that give up before an attempt does must still get away from a silent member.
            if not request.waits and server == self._current:
                self._unanswered_since = min(self._unanswered_since, started_at)
                if now() - self._unanswered_since >= FIRST_ATTEMPT:
                    self.leave(server)
            raise
        finally:
            if earlier is not None:
                earlier.close()
        if request.streams:
            self._streams.add(connection)
        return response, connection

    async def _prepare(self, connection: Connection, limits: Limits) -> None:
        """Logs in, and learns the cluster's id, its clock and its members, as far as those are missing or old."""
        until = min(self._login_until, limits.deadline)
        while self._token is None and self._login_until and now() < until:
            await sleep(0.01)
        if self._token is None and self._url.login is not None:
            user, password = self._url.login
            body = json_bytes({"user": user, "password": password})
            try:
                self._login_until = now() + limits.patience
                answer = await self._ask(connection, "POST", "/v1/login", body, limits)
                self._token = answer.json()["token"]
            finally:
                self._login_until = 0.0
        if now() - self._members_at < _MEMBERS_AGE_MAX:
            return
        listed = (await self._ask(connection, "GET", "/v1/members", b"", limits)).json()
        self._id = self._id or listed["clusterId"]
        self._members_at = now()
        if self._url.has_main_ports:
            members = [parse_server(member["address"], 0) for member in listed["members"]]
            self._servers = list(dict.fromkeys([*self._url.servers, *members]))

    async def _ask(
        self, connection: Connection, method: str, path: str, body: bytes, limits: Limits
    ) -> Response:
        token = self._token
        target = path if self._id is None else f"{path}?cluster={self._id}"
        try:
            response = await connection.request(method, target, self._headers(token), body, limits, False)
        except NotSent:
            raise
        except NoAnswer as failure:
            # A port that speaks only the native protocol hangs up, but so does a server that stops.
            is_suspect = self._id is None and not isinstance(failure, TimedOut)
            raise NotSent(f"{failure}; if this lasts, {NOT_HTTP}" if is_suspect else failure) from None
        self._check(connection, response, token if path != "/v1/login" else None)
        return response

    async def _send(self, call: _Call, connection: Connection, limits: Limits) -> Response:
        request, token = call.request, self._token
        headers = self._headers(token) | request.headers
        if request.is_write:
            if call.session is None:
                call.session, connection.session = connection.session or self._new_session(), None
            headers["Kvraft-Session"] = call.session.header
        query = request.query() if callable(request.query) else request.query
        target = f"{request.path}?cluster={self._id}" + "".join(
            [f"&{name}={text}" for name, text in query.items()]
        )
        try:
            response = await connection.request(
                request.method, target, headers, request.body, limits, request.streams
            )
        except NoAnswer as failure:
            call.is_in_doubt |= request.is_write and not isinstance(failure, NotSent)
            raise
        error = None if response.status < 400 else response.error()
        if call.session is not None:
            if error is None or error.outcome == "done":
                connection.session = call.session.following()
            elif error.outcome == "unknown" or response.status == 500:
                call.is_in_doubt = True
            elif error.code == "ErrSessionEnded" and not call.is_in_doubt:
                self._note_clock(response)
                call.session = None
                raise _Repeat(error)
        self._check(connection, response, token)
        return response

    def _check(self, connection: Connection, response: Response, token: str | None) -> None:
        """Raises _Repeat if another attempt may succeed, and else the error of a failed request."""
        if connection.server == self._current:
            self._unanswered_since = math.inf
        is_member = self._note_clock(response)
        if response.status < 400 and is_member:
            return
        if response.status < 400 or (response.status == 400 and not is_member):
            raise Unusable("it is no member of a cluster of kvraft 0.17.0 or later; upgrade it")
        error = response.error()
        if response.status == 401 and token is not None:
            if self._token == token:
                self._token = None
            raise _Repeat(error)
        if error.code == "WrongCluster":
            raise Unusable(error)
        if error.outcome != "done" and (response.status in (500, 503) or error.outcome == "unknown"):
            raise _Repeat(error)
        raise error

    def _note_clock(self, response: Response) -> bool:
        """Returns whether a member has answered that knows sessions."""
        cluster_id = response.headers.get("kvraft-cluster")
        if cluster_id is not None and cluster_id == (self._id or cluster_id):
            self._lease_clock = (int(response.headers["kvraft-time"]), now())
        return cluster_id is not None

    def _new_session(self) -> Session:
        time_ms, at = self._lease_clock
        return Session(time_ms + int((now() - at) * 1000))

    def _headers(self, token: str | None) -> dict[str, str]:
        return {} if token is None else {"Authorization": f"Bearer {token}"}

    def leave(self, server: Server) -> None:
        servers = self._servers
        if self._current == server:
            self._unanswered_since = math.inf
            self._current = servers[(servers.index(server) + 1) % len(servers) if server in servers else 0]

    def _take(self, server: Server) -> Connection:
        if self._pid != os.getpid():
            self._idle = []
            self._pid = os.getpid()
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return Connection(server, self._tls)
            session = connection.session
            if (
                connection.server == server
                and (session is None or session.is_usable)
                and connection.is_reusable
            ):
                return connection
            connection.close()

    def _keep(self, connection: Connection) -> None:
        if self.is_closed or len(self._idle) >= _IDLE_MAX:
            connection.close()
        else:
            self._idle.append(connection)
