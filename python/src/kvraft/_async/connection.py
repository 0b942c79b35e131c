import ssl
import weakref
from dataclasses import dataclass

from .._http import PIECE_BYTES, Address, Limits, NoAnswer, Response, TimedOut, now
from .._session import Session
from .._url import Server
from .._wire import Parser, Tls
from .runtime import Socket


@dataclass(eq=False, slots=True)
class Route:
    """One address of a server. Each search makes a new route, because a balancer may then lead to another member."""

    server: Server
    address: Address


class Connection:
    """Carries one request at a time, and never reconnects. It is in `registry` until it is closed."""

    def __init__(self, route: Route, registry: set[weakref.ref[Connection]]) -> None:
        self.route = route
        self.session: Session | None = None
        self._host = str(route.server)
        self._socket = Socket()
        self._tls: Tls | None = None
        self._parser = Parser()
        self._moved_at = now()
        self._registry = registry
        # A signal handler's exception can drop a connection at any point, and then nobody closes it.
        registry.add(weakref.ref(self, registry.discard))

    @property
    def is_reusable(self) -> bool:
        return (
            self._parser.is_reusable
            and self._parser.is_complete
            and not (self._tls and self._tls.has_ended)
            and (self.session is None or self.session.is_usable)
            and self._socket.is_quiet
        )

    async def open(self, context: ssl.SSLContext | None, limits: Limits) -> None:
        await self._socket.connect(self.route.address, limits.next_wait())
        if context is not None:
            tls = self._tls = Tls(context, self.route.server.host)
            await self._socket.send(tls.shake_hands(b""), limits.next_wait())
            while not tls.is_established:
                reply = tls.shake_hands(await self._socket.receive(limits.next_wait()))
                await self._socket.send(reply, limits.next_wait())

    async def request(
        self, method: str, target: str, headers: dict[str, str], body: bytes, limits: Limits, streams: bool
    ) -> Response:
        """With `streams`, the body of a successful answer is left to `read`."""
        self._parser.begin(streams)
        lines = "".join([f"{name}: {text}\r\n" for name, text in headers.items()])
        head = (
            f"{method} {target} HTTP/1.1\r\nHost: {self._host}\r\nContent-Length: {len(body)}\r\n{lines}\r\n"
        )
        await self._send(head.encode() + body[:PIECE_BYTES], limits)
        for at in range(PIECE_BYTES, len(body), PIECE_BYTES):
            try:
                # A server refuses a body that is too large without reading it.
                if not self._socket.is_quiet:
                    await self._receive(0)
                if self._parser.response is not None:
                    raise NoAnswer("it has not taken the whole request")
                await self._send(body[at : at + PIECE_BYTES], limits)
            except NoAnswer:
                self._parser.is_reusable = False
                while self._parser.response is None:
                    await self._receive(0)
                break
        return await self.response(limits)

    async def response(self, limits: Limits) -> Response:
        """Waits for the answer to the last request, also after an earlier wait has timed out."""
        while self._parser.response is None:
            await self._receive(limits.next_wait())
        response, self._parser.response = self._parser.response, None
        return response

    async def read(self, limits: Limits) -> bytes | None:
        """Returns the next bytes of a stream, none at its end, or None at the deadline. A cancellation loses nothing.

        The patience counts from the last bytes, so a reader that polls also notices a silent server.
        """
        while not self._parser.body and not self._parser.is_complete:
            silent_at = self._moved_at + limits.patience
            try:
                await self._receive(min(silent_at, limits.deadline) - now())
            except TimedOut:
                if limits.deadline < silent_at:
                    return None
                raise
        return self._parser.body.take_bytes()

    async def _send(self, plain: bytes, limits: Limits) -> None:
        await self._socket.send(self._tls.encrypt(plain) if self._tls else plain, limits.next_wait())

    async def _receive(self, timeout: float) -> None:
        received = await self._socket.receive(timeout)
        self._moved_at = now()
        self._parser.feed(self._tls.decrypt(received) if self._tls else received)

    def interrupt(self) -> None:
        """Ends a request or a read that waits elsewhere."""
        self._socket.interrupt()

    def close(self) -> None:
        self._registry.discard(weakref.ref(self))
        self._socket.close()
