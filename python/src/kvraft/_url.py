"""The URL is a secret, so no message quotes a part of it."""

import base64
import re
import ssl
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import parse_qsl, unquote

from ._wire import tls_context

_URL = re.compile(r"(kvrafts?|https?)://(?:([^@/?]*)@)?([^@/?]+)/?(?:\?([^@]*))?", re.IGNORECASE)
_SERVER = re.compile(r"(?:\[([0-9a-f:.]+(?:%[\w.-]+)?)\]|([\w.-]+))(?::(\d{1,5}))?", re.IGNORECASE | re.ASCII)
_DEFAULT_PORTS = {"kvraft": 5001, "kvrafts": 5001, "http": 80, "https": 443}


class Server(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Url:
    servers: list[Server]
    login: tuple[str, str] | None = field(repr=False)
    authorities: list[bytes] | None
    """The trusted certificates in DER. Empty for the public CAs, and None without TLS."""
    has_main_ports: bool

    def check_authorities(self) -> None:
        """Each process makes its own context later, at its first connection."""
        try:
            if self.authorities:
                tls_context(self.authorities)
        except ssl.SSLError:
            raise _invalid("its ca is no certificate; copy the whole URL") from None


def parse_url(text: str) -> Url:
    if not isinstance(text, str):
        raise TypeError(f"Cannot use a {type(text).__name__} as the URL: wanted a str")
    if text.lstrip().startswith(("'", '"')):
        raise _invalid("it begins with a quote; remove the quotes, which docker run --env-file keeps")
    match = _URL.fullmatch(text.strip())
    if match is None:
        raise _invalid(
            "wanted kvrafts://USER:PASSWORD@HOST:PORT,...?ca=..., "
            "with @, / and ? in a password written as %40, %2F and %3F"
        )
    scheme, login, hosts, query = match[1].lower(), match[2], match[3], match[4]
    servers = [parse_server(host, _DEFAULT_PORTS[scheme]) for host in hosts.split(",")]
    parameters = parse_qsl(query or "", keep_blank_values=True)
    if any(name != "ca" for name, _ in parameters):
        raise _invalid("it has a parameter other than ca")
    if parameters and not scheme.endswith("s"):
        raise _invalid("ca needs the scheme kvrafts")
    authorities = [_certificate_of(part) for _, parts in parameters for part in parts.split(",")]
    return Url(
        servers,
        None if login is None else _login_of(login),
        authorities if scheme.endswith("s") else None,
        scheme.startswith("kvraft"),
    )


def parse_server(text: str, default_port: int) -> Server:
    match = _SERVER.fullmatch(text)
    if match is None or not 0 < (port := int(match[3] or default_port)) < 65536:
        raise _invalid("one of its servers is not a host:port")
    return Server((match[1] or match[2]).lower(), port)


def _login_of(text: str) -> tuple[str, str]:
    user, _, password = text.partition(":")
    if not user or not password:
        raise _invalid("its login needs both a user and a password")
    try:
        if not re.search(r"%(?![0-9a-fA-F]{2})", text):
            return unquote(user, errors="strict"), unquote(password, errors="strict")
    except UnicodeDecodeError:
        pass
    raise _invalid("its login has a % that is not written as %25")


def _certificate_of(text: str) -> bytes:
    try:
        der = base64.urlsafe_b64decode(text + "==")
    except ValueError:
        der = b""
    # A certificate is a DER sequence, whose length of two bytes reveals a URL that was cut off.
    if len(der) < 4 or der[0] != 0x30 or len(der) != 4 + int.from_bytes(der[2:4]):
        raise _invalid("its ca is incomplete; copy the whole URL, and put it in quotes in a shell")
    return der


def _invalid(why: str) -> ValueError:
    return ValueError(f"Cannot use the URL: {why}")
