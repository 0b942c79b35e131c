"""Chooses the server for the next attempt."""

import logging
import math
from functools import partial

from .._http import NOT_HTTP, Address, Limits, NoAnswer, Response, TimedOut, Unusable, now
from .._url import Server, Url, parse_server
from .._values import Query
from .connection import Connection, Route
from .lookup import Lookup
from .pool import Pool
from .runtime import Background, Signal

_log = logging.getLogger("kvraft")
_HEAD_START = 0.25
"""After this silence of one server, a search asks all servers at once."""
_REPLACED_AFTER = 30
_LEADER_PAUSE = 60

type Failures = dict[Server, Exception]


class NoRoute(Exception):
    """No server has answered a search."""


class Router:
    def __init__(self, url: Url) -> None:
        self.servers = url.servers
        self.route: Route | None = None
        self.cluster_id: str | None = None
        self.members_at = -math.inf
        """When the members were last asked for. After a search, they may have another leader."""
        self._url = url
        self._last: tuple[Server, Address] | None = None
        self._tried_at: dict[Server | Address, float] = {}
        self._leader: Server | None = None
        self._leader_again_at = math.inf
        self._unanswered_since = math.inf
        """The start of the first attempt that was abandoned since the route's last answer."""
        self._foreign_since = math.inf
        """The first answer of another cluster since the last one of this cluster."""

    @property
    def is_replaced(self) -> bool:
        """Whether another cluster has taken the addresses, as after a restore, although some servers are silent."""
        return now() - self._foreign_since >= _REPLACED_AFTER

    def target(self, path: str, query: Query) -> str:
        fields = query if self.cluster_id is None else {"cluster": self.cluster_id, **query}
        return f"{path}?{'&'.join([f'{name}={text}' for name, text in fields.items()])}" if fields else path

    def note_answer(self, route: Route, response: Response) -> None:
        """Raises Unusable for an answer of another cluster, or of a port that wants TLS or has no HTTP."""
        if route is self.route:
            self._unanswered_since = math.inf
        if response.status == 421 and (error := response.error()).code == "WrongCluster":
            self._foreign_since = min(self._foreign_since, now())
            raise Unusable(error)
        if (
            response.status == 404
            and "kvraft-cluster" not in response.headers
            and (error := response.error()).code == "NoPath"
        ):
            raise Unusable(error)
        if response.headers.get("kvraft-cluster", "") == self.cluster_id:
            self._foreign_since = math.inf
        elif self._url.authorities is None and response.status >= 400 and response.error().code == "Tls":
            raise Unusable(
                "it wants TLS; use its URL with kvrafts://, which kvraft user add NAME --url prints"
            )

    def note_abandoned(self, route: Route, started_at: float, patience: float) -> None:
        """Callers that give up before an attempt does must still get away from a silent member."""
        if route is self.route:
            self._unanswered_since = min(self._unanswered_since, started_at)
            if now() - self._unanswered_since >= patience:
                self.leave(route)

    def leave(self, route: Route) -> None:
        if route is self.route:
            self.route = None

    def _use(self, pool: Pool, connection: Connection) -> Route:
        route = connection.route
        pool.keep(connection)
        if self._last is not None and self._last[0] != route.server:
            _log.info("The client has moved from %s to %s", self._last[0], route.server)
        self._tried_at[route.server] = self._tried_at[route.address] = now()
        self.route, self._last, self._unanswered_since = route, (route.server, route.address), math.inf
        return route

    async def learn(self, pool: Pool, members: list[str], leader: str | None, deadline: float) -> None:
        """Moves to the leader if the URL lists it, which saves each call a hop."""
        if not self._url.has_main_ports:
            return
        self.servers = list(dict.fromkeys([*self._url.servers, *[parse_server(each, 0) for each in members]]))
        server, route = parse_server(leader, 0) if leader else None, self.route
        if server is None or server not in self._url.servers:
            return
        # Each leader gets one try, so an unreachable one delays only one call. One that has failed gets a pause.
        if server != self._leader or now() >= self._leader_again_at:
            self._leader, self._leader_again_at = server, math.inf
            try:
                if route is None or route.server != server:
                    await self._try_server(pool, server, _head_start(deadline))
                self._leader_again_at = now() + _LEADER_PAUSE
            except NoAnswer:
                pass

    async def find(self, pool: Pool, limits: Limits, failures: Failures) -> Route:
        """Returns the route to a server that answers. Concurrent calls share one search."""
        ticket = Signal()
        try:
            await pool.enter(pool.searches, ticket, limits.deadline)
            if (route := self.route) is None:
                route = await self._search(pool, limits, failures)
                self.members_at = -math.inf
            return route
        finally:
            try:
                pool.searches.leave(ticket)
            finally:
                pool.searches.leave(ticket)

    async def _search(self, pool: Pool, limits: Limits, failures: Failures) -> Route:
        """Asks one server after another, unless one is silent."""
        for server in sorted(self.servers, key=self._age):
            if pool.is_closed or now() >= limits.deadline:
                break
            try:
                return await self._try_server(pool, server, _head_start(limits.deadline))
            except TimedOut:
                return await self._race(pool, limits, failures)
            except NoAnswer as failure:
                failures[server] = failure
        raise NoRoute

    def _age(self, tried: Server | Address) -> float:
        return self._tried_at.get(tried, -math.inf)

    async def _try_server(self, pool: Pool, server: Server, limits: Limits) -> Route:
        self._tried_at[server] = now()
        failures = []
        for address in sorted(await _resolve(pool, server, limits), key=self._age):
            self._tried_at[address] = now()
            connection = pool.new(Route(server, address))
            try:
                await self._greet(pool, connection, limits)
                return self._use(pool, connection)
            except TimedOut:
                raise
            except NoAnswer as failure:
                failures.append(failure)
        # A name such as localhost often has an address at which nothing listens.
        raise max(failures, key=lambda failure: isinstance(failure, Unusable))

    async def _race(self, pool: Pool, limits: Limits, failures: Failures) -> Route:
        """Asks all addresses of all servers at once, and those that refuse again and again."""
        over, pause = Signal(), _head_start(limits.deadline).patience
        asked: list[Connection] = []
        answered: list[Connection | None] = []
        refusals: Failures = {}

        async def ask_address(server: Server, address: Address) -> None:
            # The server that has just failed a call may well answer first, so the others get a head start.
            await over.wait(pause if (server, address) == self._last else 0)
            while not over.is_set:
                asked.append(connection := pool.new(Route(server, address)))
                try:
                    await self._greet(pool, connection, limits)
                except NoAnswer as failure:
                    refusals[server] = failure
                    await over.wait(limits.patience if isinstance(failure, Unusable) else pause)
                    continue
                answered.append(connection)
                if answered[0] is not connection:
                    connection.close()
                over.set()

        async def ask_server(server: Server) -> None:
            try:
                for address in await _resolve(pool, server, limits):
                    Background(partial(ask_address, server, address))
            except NoAnswer as failure:
                refusals[server] = failure

        try:
            for server in self.servers:
                Background(partial(ask_server, server))
            await pool.wait(over, min(limits.patience, limits.deadline - now()))
        finally:
            for server in self.servers:
                # A race that the deadline has cut short says less than an earlier failure.
                if server not in failures or now() < limits.deadline:
                    failures[server] = refusals.get(server, TimedOut())
            answered.append(None)
            over.set()
            for connection in asked.copy():
                if connection is not answered[0]:
                    connection.interrupt()
            route = None if answered[0] is None else self._use(pool, answered[0])
        if route is None:
            raise NoRoute
        return route

    async def _greet(self, pool: Pool, connection: Connection, limits: Limits) -> None:
        """Asks what needs neither a login nor a leader. Closes the connection if that fails."""
        await pool.open(connection, limits)
        try:
            try:
                response = await connection.request(
                    "GET", self.target("/v1/auth", {}), {}, b"", limits, False
                )
            except NoAnswer as failure:
                # A port that speaks only the native protocol hangs up, but so does a server that stops.
                if self.cluster_id is None and type(failure) is NoAnswer:
                    raise NoAnswer(f"{failure}; if this lasts, {NOT_HTTP}") from None
                raise
            self.note_answer(connection.route, response)
            if response.status >= 500:
                raise NoAnswer(response.error())
        except BaseException:
            connection.close()
            raise


async def _resolve(pool: Pool, server: Server, limits: Limits) -> list[Address]:
    """Prefers a fresh answer, but takes the last one if the resolver is slow or fails."""
    wait, lookup = limits.next_wait(), pool.lookups.get(server)
    if lookup is None or lookup.done.is_set:
        lookup = pool.lookups[server] = Lookup(server, lookup)
    if lookup.addresses:
        wait = lookup.started_at + _head_start(limits.deadline).patience - now()
    await pool.wait(lookup.done, wait)
    if addresses := lookup.addresses:
        return addresses
    raise lookup.failure if lookup.done.is_set else TimedOut


def _head_start(deadline: float) -> Limits:
    return Limits(min(_HEAD_START, (deadline - now()) / 4), deadline)
