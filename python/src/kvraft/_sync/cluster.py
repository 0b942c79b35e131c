# Derived from ../_async/cluster.py by derive.py. Do not edit.
"""Sends each request until it is decided: its turn, the login, the sessions and the repeats."""

import logging
import math
import os
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NoReturn

from .._errors import Error
from .._http import Limits, NoAnswer, NoSocket, Response, TimedOut, Unusable, now
from .._session import Session
from .._url import Url
from .._values import Query, json_bytes
from .connection import Connection, Route
from .pool import Lane, Pool
from .router import Failures, NoRoute, Router
from .runtime import Signal

_log = logging.getLogger("kvraft")
FIRST_ATTEMPT = 2.0
_PAUSE_MAX = 0.25
_AFTER_CLOSE_MAX = 1
_MEMBERS_AGE_MAX = 60
_OUTAGE_WARNED_AFTER = 30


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
    lane: Lane = "calls"
    waits: bool = False
    """Whether a healthy member may be silent for longer than `patience`."""
    streams: bool = False
    follows: bool = False
    """Whether it is repeated for ever, so that only the log tells of an outage."""
    is_stale: bool = False
    """A stale read needs no leader."""


@dataclass(slots=True)
class _Call:
    request: Request
    deadline: float
    pool: Pool
    ticket: Signal
    session: Session | None = None
    is_in_doubt: bool = False
    waiting: Connection | None = None
    """The request that has a waiter's place in the queue of a lock. Its end would cost that place."""


class _Again(NoAnswer):
    """The attempt has failed, although the member is in order."""


class _Busy(NoAnswer):
    """The member has refused the attempt for lack of room."""


class Cluster:
    def __init__(self, url: Url, timeout: float, connections: int) -> None:
        self.timeout = timeout
        self.is_closed = False
        self.router = Router(url)
        self._url = url
        self._connections = connections
        self._pool = Pool(url.authorities, connections)
        self._token: str | None = None
        self._lease_clock = (0, now())
        self._outage_since: float | None = None
        """Since when watches and caches have failed to connect. Infinite once that is logged."""

    def __repr__(self) -> str:
        return ",".join(map(str, self._url.servers))

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "Cannot copy a client or send it to another process; pass the URL, and call connect() there"
        )

    @property
    def pool(self) -> Pool:
        if self._pool.pid != os.getpid():
            self._pool = Pool(self._url.authorities, self._connections)
            self._pool.is_closed = self.is_closed
        return self._pool

    def close(self) -> None:
        self.is_closed = True
        self.pool.close()

    def pause(self, seconds: float) -> None:
        """Ends early if the client is closed."""
        self.pool.wait(Signal(), seconds)

    def call(self, request: Request, timeout: float | None = None) -> Response:
        response, connection = self.open(request, timeout)
        self._pool.keep(connection)
        return response

    def release(self, request: Request, timeout: float) -> None:
        """Sends a request that may be applied twice, and gives it a short time also after the end of the client."""
        try:
            self.call(request, timeout)
        except Error as error:
            if error.code != "Closed":
                raise
            spare = Cluster(self._url, min(timeout, _AFTER_CLOSE_MAX), 1)
            spare.router, spare._token, spare._lease_clock = self.router, self._token, self._lease_clock
            try:
                spare.call(request)
            finally:
                spare.close()

    def open(self, request: Request, timeout: float | None = None) -> tuple[Response, Connection]:
        """Repeats the request until it is decided. The caller gets the connection of the successful answer."""
        pool, router = self.pool, self.router
        call = _Call(request, now() + (self.timeout if timeout is None else timeout), pool, Signal())
        lane = pool.lanes[request.lane]
        failures: Failures = {}
        attempts, has_turn, has_queued, is_hopeless = 0, False, False, False
        try:
            while not self.is_closed and now() < call.deadline:
                if not has_turn:
                    has_queued = not lane.join(call.ticket)
                    if has_queued and not pool.wait(call.ticket, call.deadline - now()):
                        break
                    has_turn = True
                    continue
                route = router.route
                factor = 2 ** min(attempts // len(router.servers), 4)
                try:
                    route = route or router.find(
                        pool, Limits(FIRST_ATTEMPT * min(factor, 4), call.deadline), failures
                    )
                    return self._attempt(call, route, factor)
                except NoRoute:
                    attempts += 1
                except NoAnswer as failure:
                    assert route is not None
                    attempts += not isinstance(failure, _Again)
                    # An attempt that the deadline has cut short says less than the one before.
                    if route.server not in failures or now() < call.deadline:
                        failures[route.server] = failure
                if request.waits:
                    lane.leave(call.ticket)
                    call.ticket, has_turn = Signal(), False
                if request.follows:
                    self._note_outage(failures)
                if is_hopeless := router.is_replaced or all(
                    isinstance(failures.get(each), Unusable) for each in router.servers
                ):
                    break
                if attempts > 1:
                    pause = min(_PAUSE_MAX, 0.01 * 2 ** min(attempts, 8), call.deadline - now())
                    self.pause(pause * random.uniform(0.5, 1))
        finally:
            try:
                lane.leave(call.ticket)
            except BaseException:
                lane.leave(call.ticket)
                raise
            if call.waiting is not None:
                call.waiting.close()
        code = "Closed" if self.is_closed else "Unreachable" if is_hopeless else "Deadline"
        why = "the client is closed" if self.is_closed else _text_of(failures, call.is_in_doubt)
        if call.is_in_doubt:
            raise Error(f"The outcome of the write is unknown: {why}", code, "unknown")
        if not why and has_queued:
            text = "Cannot send the call in time, because earlier calls use all connections"
            raise Error(f"{text}; start fewer at once, or give connect() a longer timeout", code, "not-done")
        raise Error(f"Cannot reach the cluster: {why or 'the timeout is too short'}", code, "not-done")

    def _note_outage(self, failures: Failures) -> None:
        since = self._outage_since = self._outage_since or now()
        if now() - since >= _OUTAGE_WARNED_AFTER:
            self._outage_since = math.inf
            text = "A watch or a cache has been unable to follow the cluster for %d s, and keeps trying: %s"
            _log.warning(text, _OUTAGE_WARNED_AFTER, _text_of(failures))

    def _attempt(self, call: _Call, route: Route, factor: int) -> tuple[Response, Connection]:
        request, pool, started_at = call.request, call.pool, now()
        limits = Limits(min(request.patience, FIRST_ATTEMPT) * factor, call.deadline)
        connection = None
        try:
            connection = pool.take(route, limits)
            if self._token is None and self._url.login is not None:
                self._log_in(pool, connection, limits)
            is_due = self.router.cluster_id is None or started_at - self.router.members_at >= _MEMBERS_AGE_MAX
            if is_due and not request.is_stale:
                self._ask_for_members(pool, connection, limits)
            if request.waits:
                response, connection = self._wait(call, connection)
            else:
                response = self._send(call, connection, limits)
        except Error as error:
            if connection is not None:
                pool.keep(connection)
            if call.is_in_doubt and error.outcome != "done":
                text = f"The outcome of the write is unknown: {without_promise(error)}"
                raise Error(text, error.code, "unknown") from None
            raise
        except BaseException as failure:
            if connection is not None and connection is not call.waiting:
                connection.close()
            if isinstance(failure, NoSocket):
                raise
            if isinstance(failure, NoAnswer) and now() < call.deadline:
                # A search replaces all connections, which would only add to the load of a busy server that is alone.
                is_alone = isinstance(failure, _Busy) and len(self.router.servers) == 1
                if not isinstance(failure, _Again) and not is_alone:
                    self.router.leave(route)
            elif not request.waits:
                self.router.note_abandoned(route, started_at, min(FIRST_ATTEMPT, self.timeout / 2))
            raise
        if not request.is_stale:
            self._outage_since = None
        return response, connection

    def _wait(self, call: _Call, connection: Connection) -> tuple[Response, Connection]:
        """Sends or repeats the request for a lock. A repeat that a member accepts takes over the waiter's place."""
        limits, earlier = Limits(call.request.patience, call.deadline), call.waiting
        call.pool.lanes[call.request.lane].leave(call.ticket)
        try:
            return self._send(call, connection, limits), connection
        except TimedOut as failure:
            call.waiting = connection
            if earlier is not None:
                earlier.close()
            raise _Again(failure) from None
        except _Busy:
            if earlier is None:
                raise
        # The member has no room for the repeat, so the earlier request remains the one that gets the lock.
        connection.close()
        try:
            response = earlier.response(limits)
            self._check(earlier, response, self._token)
        except NoAnswer as failure:
            if not isinstance(failure, TimedOut):
                call.waiting = None
                earlier.close()
            raise _Again(failure) from None
        call.waiting = None
        return response, earlier

    def _log_in(self, pool: Pool, connection: Connection, limits: Limits) -> None:
        """Concurrent calls share one login, unless that takes longer than their patience."""
        assert self._url.login is not None
        ticket, (user, password) = Signal(), self._url.login
        try:
            pool.enter(pool.logins, ticket, now() + limits.next_wait())
            if self._token is None:
                body = json_bytes({"user": user, "password": password})
                self._token = (self._ask(connection, "POST", "/v1/login", body, limits)).json()["token"]
        finally:
            try:
                pool.logins.leave(ticket)
            finally:
                pool.logins.leave(ticket)

    def _ask_for_members(self, pool: Pool, connection: Connection, limits: Limits) -> None:
        router = self.router
        # Other calls go on meanwhile. A failure leads to a search, after which the members are asked for again.
        router.members_at = now()
        listed = (self._ask(connection, "GET", "/v1/members", b"", limits)).json()
        router.cluster_id = router.cluster_id or listed["clusterId"]
        members = [member["address"] for member in listed["members"]]
        router.learn(pool, members, listed["leader"], limits.deadline)

    def _ask(self, connection: Connection, method: str, path: str, body: bytes, limits: Limits) -> Response:
        token, target = self._token, self.router.target(path, {})
        response = connection.request(method, target, _headers_of(token), body, limits, False)
        self._check(connection, response, token if path != "/v1/login" else None)
        return response

    def _send(self, call: _Call, connection: Connection, limits: Limits) -> Response:
        request, token = call.request, self._token
        if token is None and self._url.login is not None:
            raise _Again("the login has ended")
        if self.is_closed or now() >= call.deadline:
            raise TimedOut
        headers = _headers_of(token) | request.headers
        if request.is_write:
            if call.session is None:
                call.session, connection.session = connection.session or self._new_session(), None
            headers["Kvraft-Session"] = call.session.header
        query = request.query() if callable(request.query) else request.query
        target = self.router.target(request.path, query | {"stale": 1} if request.is_stale else query)
        try:
            response = connection.request(
                request.method, target, headers, request.body, limits, request.streams
            )
        except NoAnswer:
            call.is_in_doubt |= request.is_write
            raise
        if call.session is not None:
            error = None if response.status < 400 else response.error()
            if error is None or error.outcome == "done":
                connection.session = call.session.following()
            elif error.outcome == "unknown" or response.status == 500:
                call.is_in_doubt = True
            elif error.code == "ErrSessionEnded" and not call.is_in_doubt:
                self._note_clock(response)
                call.session = None
                raise NoAnswer(error)
        if request.is_stale and self.router.cluster_id is None:
            self.router.cluster_id = response.headers.get("kvraft-cluster")
        self._check(connection, response, token)
        return response

    def _check(self, connection: Connection, response: Response, token: str | None) -> None:
        """Raises NoAnswer if another attempt may succeed, and else the error of a failed request."""
        self.router.note_answer(connection.route, response)
        is_member = self._note_clock(response)
        if response.status < 400 and is_member:
            return
        if response.status < 400 or (response.status == 400 and not is_member):
            raise Unusable("it is no member of a cluster of kvraft 0.17.0 or later; upgrade it")
        error = response.error()
        if response.status == 401 and token is not None:
            if self._token == token:
                self._token = None
            raise NoAnswer(error)
        if error.outcome != "done" and (response.status in (500, 503) or error.outcome == "unknown"):
            raise (_Busy if error.code == "ErrBusy" else NoAnswer)(error)
        raise error

    def _note_clock(self, response: Response) -> bool:
        """Returns whether a member has answered that knows sessions."""
        cluster_id = response.headers.get("kvraft-cluster")
        if cluster_id is not None and cluster_id == (self.router.cluster_id or cluster_id):
            self._lease_clock = (int(response.headers["kvraft-time"]), now())
        return cluster_id is not None

    def _new_session(self) -> Session:
        time_ms, at = self._lease_clock
        return Session(time_ms + int((now() - at) * 1000))


def _headers_of(token: str | None) -> dict[str, str]:
    return {} if token is None else {"Authorization": f"Bearer {token}"}


def without_promise(failure: Exception) -> str:
    """A refusal speaks only of its own attempt, and its text may say that nothing has changed."""
    cause = failure.args[0] if isinstance(failure, NoAnswer) and failure.args else failure
    if isinstance(cause, Error) and cause.outcome != "unknown":
        return f"a later attempt has failed with {cause.code}"
    return str(failure)


def _text_of(failures: Failures, is_in_doubt: bool = False) -> str:
    text_of = without_promise if is_in_doubt else str
    return "; ".join(f"{server}: {text_of(failure)}" for server, failure in failures.items())
