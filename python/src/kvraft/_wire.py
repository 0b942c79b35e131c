"""TLS and HTTP on the bytes of one connection. Nothing here waits, so both forms share it."""

import encodings.idna  # noqa: F401  A child of a fork would wait for ever for an import that another thread has begun.
import os
import ssl
import threading

import httptools

from ._http import NOT_HTTP, NoAnswer, Response, Unusable

_RECORD_BYTES_MAX = 16 * 1024
_IGNORED_HEADERS = {
    b"Cache-Control",
    b"Content-Length",
    b"Content-Security-Policy",
    b"Cross-Origin-Resource-Policy",
    b"Date",
    b"ETag",
    b"X-Content-Type-Options",
}
"""These are most headers of an answer, and not worth decoding."""

# A child of a fork would inherit the locks that OpenSSL holds for another thread's handshake, so a fork waits for this one.
_openssl = threading.RLock()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_openssl.acquire, after_in_parent=_openssl.release, after_in_child=_openssl.release
    )


def tls_context(authorities: list[bytes]) -> ssl.SSLContext:
    """Trusts these certificates in DER, or the public CAs if there are none."""
    with _openssl:
        context = ssl.create_default_context(cadata=b"".join(authorities) or None)
    # The strict checks refuse ordinary private CAs, which the command and the JavaScript client accept.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


class Tls:
    def __init__(self, context: ssl.SSLContext, host: str) -> None:
        self.is_established = False
        self.has_ended = False
        self._has_data = False
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        # A certificate has neither the final dot of a name nor the zone of an address.
        name = host.removesuffix(".").partition("%")[0]
        with _openssl:
            self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=name)

    def shake_hands(self, received: bytes) -> bytes:
        """Returns the bytes to send."""
        self._incoming.write(received)
        try:
            with _openssl:
                self._tls.do_handshake()
            self.is_established = True
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLCertVerificationError as error:
            raise Unusable(f"its certificate is refused: {error.verify_message}") from None
        except ssl.SSLError as error:
            raise NoAnswer(error) from None
        return self._outgoing.read()

    def encrypt(self, plain: bytes) -> bytes:
        try:
            self._tls.write(plain)
        except ssl.SSLError as error:
            raise NoAnswer(error) from None
        return self._outgoing.read()

    def decrypt(self, received: bytes) -> bytes:
        self._incoming.write(received)
        if self._has_data:
            return self._read()
        # The last messages of the handshake arrive with the first answer.
        with _openssl:
            plain = self._read()
        self._has_data = len(plain) > 0
        return plain

    def _read(self) -> bytes:
        records = []
        try:
            while self._incoming.pending and not self.has_ended:
                records.append(self._tls.read(_RECORD_BYTES_MAX))
                self.has_ended = not records[-1]
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self.has_ended = True
        except ssl.SSLError as error:
            raise NoAnswer(error) from None
        return b"".join(records)


class Parser:
    """Collects the answers of one connection. httptools calls the methods that begin with `on_`."""

    def __init__(self) -> None:
        self.body = bytearray()
        self.is_reusable = True
        self._parser = httptools.HttpResponseParser(self)
        self.begin(False)

    def begin(self, streams: bool) -> None:
        """With `streams`, a successful `response` has no body, which gathers in `body` instead."""
        self.response: Response | None = None
        self.is_complete = False
        self._streams, self._status = streams, 0
        self._headers: dict[str, str] = {}

    def feed(self, received: bytes) -> None:
        try:
            self._parser.feed_data(received)
        except httptools.HttpParserCallbackError as error:
            # Only a signal handler raises in the methods below.
            raise error.__context__ or error from None
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            raise (NoAnswer(error) if self._status else Unusable(NOT_HTTP)) from None

    def on_message_begin(self) -> None:
        self._headers = {}
        # A proxy may send a 408 that no request has asked for.
        self.is_reusable &= not self.is_complete

    def on_header(self, name: bytes, text: bytes) -> None:
        if name not in _IGNORED_HEADERS:
            self._headers[name.decode("latin-1").lower()] = text.decode("latin-1")

    def on_headers_complete(self) -> None:
        self._status = self._parser.get_status_code()
        if self._streams and self._status == 200:
            self.response = Response(200, self._headers, b"")

    def on_body(self, body: bytes) -> None:
        self.body += body

    def on_message_complete(self) -> None:
        if self._status >= 200 and not self.is_complete:
            self.is_complete = True
            self.is_reusable &= self._parser.should_keep_alive()
            if not (self._streams and self._status == 200):
                self.response = Response(self._status, self._headers, self.body.take_bytes())
