"""Checks and encodes the arguments of calls, before anything is sent."""

import json
import math
import re
from datetime import UTC, datetime, timedelta
from typing import Any, Literal

type Key = str | bytes | tuple[str | int | datetime, ...]
"""A tuple gives the bytes of JavaScript's array key."""
type Value = str | bytes | bytearray | memoryview
type Duration = float | timedelta
"""A number is in seconds."""
type Keep = Literal["keep"]
"""As the `ttl` or the `lease` of a put, it keeps the one that the key has."""
type Query = dict[str, str | int]

_MIRRORED = str.maketrans("0123456789", "9876543210")
_INTEGER = re.compile(r"~(?:[a-z]+|[A-Z]+\d+(?=-))(-?\d+)")


def encode_key(parts: tuple[str | int | datetime, ...]) -> bytes:
    """Returns the key that a tuple stands for."""
    if not isinstance(parts, tuple):
        raise TypeError(f"Cannot encode a {type(parts).__name__} as a key: wanted a tuple")
    if not parts:
        raise ValueError("Cannot use an empty tuple as a key: wanted at least one part")
    return "/".join(map(_encode_part, parts)).encode()


def _encode_part(part: object) -> str:
    if isinstance(part, str):
        return part.replace("~", "~0").replace("/", "~1")
    if isinstance(part, int) and not isinstance(part, bool):
        digits = str(abs(part))
        repeats, letter = divmod(len(digits) - 1, 25)
        if part >= 0:
            return f"~{'z' * repeats}{chr(ord('a') + letter)}{digits}"
        return f"~{'A' * repeats}{chr(ord('Z') - letter)}{digits.translate(_MIRRORED)}-{digits}"
    if not isinstance(part, datetime):
        raise TypeError(f"Cannot use a {type(part).__name__} in a key: wanted a str, an int or a datetime")
    if part.utcoffset() is None:
        raise ValueError("Cannot use a datetime without a time zone in a key; add one, such as UTC")
    return f"~@{part.astimezone(UTC).isoformat(timespec='milliseconds').removesuffix('+00:00')}Z"


def decode_key(key: str | bytes) -> tuple[Any, ...]:
    """Returns the strings, integers and datetimes of a key. Raises ValueError if no tuple gives that key."""
    if not isinstance(key, str | bytes):
        raise TypeError(f"Cannot decode a {type(key).__name__} as a key: wanted a str or bytes")
    encoded = bytes_of(key)
    try:
        parts = tuple(map(_decode_part, encoded.decode().split("/")))
        if encode_key(parts) == encoded:
            return parts
    except ValueError, OverflowError:
        pass
    raise ValueError(f"Cannot decode the key {key!r}: no tuple of strings, integers and datetimes gives it")


def _decode_part(text: str) -> str | int | datetime:
    """Accepts more than `_encode_part` returns, so the caller must compare."""
    if text.startswith("~@"):
        return datetime.fromisoformat(text[2:])
    integer = _INTEGER.fullmatch(text)
    return int(integer[1]) if integer else text.replace("~1", "/").replace("~0", "~")


def key_bytes(key: Key) -> bytes:
    if isinstance(key, str):
        return key.encode()
    if isinstance(key, bytes):
        return bytes(key)
    if isinstance(key, tuple):
        return encode_key(key)
    raise TypeError(f"Cannot use a {type(key).__name__} as a key: wanted a str, bytes or a tuple")


def key_hex(key: Key) -> str:
    return key_bytes(key).hex()


def prefix_hex(prefix: Key) -> str:
    """The prefix of a tuple covers the keys that have its parts and at least one more."""
    return key_hex(prefix) + (b"/".hex() if isinstance(prefix, tuple) else "")


def range_query(prefix: Key | None, start: Key | None, end: Key | None) -> Query:
    query: Query = {"encoding": "hex"}
    if prefix is not None:
        query["prefix"] = prefix_hex(prefix)
    return query | {name: key_hex(key) for name, key in (("start", start), ("end", end)) if key is not None}


def bytes_of(value: Value) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"Cannot store a {type(value).__name__}: wanted a str or bytes; use put_json for others")


def json_bytes(value: Any) -> bytes:
    """Refuses NaN and the infinities, which other languages cannot read."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()


def check_names(value: Any) -> None:
    """JSON writes the keys 7 and "7" of a dict alike, and its readers differ in which of the two they keep."""
    if isinstance(value, dict):
        for name in value:
            if not isinstance(name, str) and (text := json.dumps(name)) in value:
                raise ValueError(
                    f"Cannot store a dict with both keys {name!r} and {text!r} as JSON; use only a str"
                )
    for part in (
        value.values() if isinstance(value, dict) else value if isinstance(value, list | tuple) else ()
    ):
        if isinstance(part, dict | list | tuple):
            check_names(part)


def seconds_of(name: str, duration: Duration, least: float = 0.001) -> float:
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise TypeError(f"Cannot use a {type(seconds).__name__} as {name}: wanted seconds or a timedelta")
    if not least <= seconds < math.inf:
        raise ValueError(f"Cannot use {seconds} s as {name}: wanted a finite time of at least {least} s")
    return seconds


def ttl_text(ttl: Duration) -> str:
    return f"{round(seconds_of('ttl', ttl, 0.01) * 1000)}ms"


def flag(name: str, given: bool) -> bool:
    if not isinstance(given, bool):
        raise TypeError(f"Cannot use a {type(given).__name__} as {name}: wanted True or False")
    return given


def whole(name: str, number: int, least: int = -(2**63)) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise TypeError(f"Cannot use a {type(number).__name__} as {name}: wanted an int")
    if not least <= number < 2**63:
        raise ValueError(f"Cannot use {number} as {name}: wanted a number from {least} to 2**63 - 1")
    return int(number)
