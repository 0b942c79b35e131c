import socket
import threading

from .._http import Address, NoAnswer, TimedOut, failure_of, now, reraise_from_handler
from .._url import Server
from .runtime import Signal


class Lookup:
    """Resolves a name in a thread of its own, which no call has to wait for and no job of the program delays."""

    def __init__(self, server: Server, earlier: Lookup | None) -> None:
        self.addresses: list[Address] = [] if earlier is None else earlier.addresses
        """The earlier ones remain until the resolver has an answer."""
        self.failure: NoAnswer = TimedOut()
        self.done = Signal()
        self.started_at = now()
        try:
            # An IP address needs no thread.
            self.addresses = _addresses_of(server, socket.AI_NUMERICHOST)
            self.done.set()
        except (OSError, UnicodeError) as error:
            reraise_from_handler(error)
            threading.Thread(target=self._run, args=[server], name="kvraft", daemon=True).start()

    def _run(self, server: Server) -> None:
        try:
            self.addresses = _addresses_of(server, 0)
        except (OSError, UnicodeError) as error:
            self.failure = failure_of(error)
            # The address of a name that no longer exists may belong to another machine by now.
            if isinstance(error, socket.gaierror) and error.errno != socket.EAI_AGAIN:
                self.addresses = []
        finally:
            self.done.set()


def _addresses_of(server: Server, flags: int) -> list[Address]:
    return [found[4] for found in socket.getaddrinfo(*server, type=socket.SOCK_STREAM, flags=flags)]
