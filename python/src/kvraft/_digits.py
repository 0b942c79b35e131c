"""Keeps the digits of the decimal numbers that `modify_json` reads and writes back, which a float would round."""

import json
from typing import Any

from ._values import json_bytes


class _StoredFloat(float):
    """Only an unchanged number has its text. Arithmetic returns a plain float, or an instance without it."""

    text = ""


def _float_of(text: str) -> float:
    number = _StoredFloat(text)
    number.text = text
    return float(number) if repr(number) == text else number


def load_with_digits(stored: bytes) -> Any:
    return json.loads(stored, parse_float=_float_of)


def dump_with_digits(value: Any) -> bytes:
    """`json.dumps` has no hook for the text of a float."""
    if isinstance(value, _StoredFloat) and value.text:
        return value.text.encode()
    if isinstance(value, dict) and _has_digits(value):
        fields = (json_bytes({name: 0})[1:-2] + dump_with_digits(part) for name, part in value.items())
        return b"{" + b",".join(fields) + b"}"
    if isinstance(value, list | tuple) and _has_digits(value):
        return b"[" + b",".join(map(dump_with_digits, value)) + b"]"
    return json_bytes(value)


def _has_digits(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_has_digits, value.values()))
    return (
        any(map(_has_digits, value)) if isinstance(value, list | tuple) else isinstance(value, _StoredFloat)
    )
