"""The conditions and operations of `txn`."""

import base64
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Literal, Protocol, get_args

from ._values import Duration, Keep, Key, Query, Value, bytes_of, key_hex, ttl_text, whole

Operator = Literal["=", "!=", "<", ">"]


class HasLease(Protocol):
    @property
    def id(self) -> str: ...


@dataclass(frozen=True)
class Condition:
    """An item of `when` in `txn`."""

    fields: dict[str, Any] = field(repr=False)


@dataclass(frozen=True)
class Operation:
    """An item of `then` or `otherwise` in `txn`."""

    fields: dict[str, Any] = field(repr=False)


def fields_of(kind: type[Condition | Operation], name: str, given: Iterable[object]) -> list[dict[str, Any]]:
    statements = list(given)
    checked = [statement.fields for statement in statements if isinstance(statement, kind)]
    if len(checked) < len(statements):
        raise TypeError(f"Cannot run the transaction: each item of {name} must be a kvraft.{kind.__name__}")
    return checked


def lifetime_of(ttl: Duration | Keep | None, lease: HasLease | Keep | None) -> Query:
    fields: Query = {} if ttl is None else {"ttl": "keep" if ttl == "keep" else ttl_text(ttl)}
    if lease is None:
        return fields
    if lease == "keep":
        return fields | {"lease": lease}
    if not isinstance(getattr(lease, "id", None), str):
        raise TypeError(f"Cannot use a {type(lease).__name__} as lease: wanted the result of lease()")
    return fields | {"lease": lease.id}


def compare(subject: str, key: Key, operator: Operator, **operand: object) -> Condition:
    if operator not in get_args(Operator):
        raise ValueError(f"Cannot compare with {operator!r}: wanted one of =, !=, < and >")
    return Condition({"type": subject, "keyHex": key_hex(key), "operator": operator, **operand})


def exists(key: Key) -> Condition:
    return Condition({"type": "exists", "keyHex": key_hex(key)})


def missing(key: Key) -> Condition:
    return Condition({"type": "missing", "keyHex": key_hex(key)})


def value(key: Key, operator: Operator, operand: Value) -> Condition:
    """Compares the value byte by byte. `<` and `>` refuse an operand that is a number: use `number`."""
    return compare("value", key, operator, operandHex=bytes_of(operand).hex())


def number(key: Key, operator: Operator, operand: int) -> Condition:
    """Compares the key's value as a whole number. A missing key counts as 0."""
    return compare("number", key, operator, operand=whole("operand", operand))


def modified(key: Key, operator: Operator, revision: int) -> Condition:
    """Compares the revision of the key's last change, which is 0 for a missing key."""
    return compare("modified", key, operator, operand=whole("revision", revision, 0))


def get(key: Key) -> Operation:
    return Operation({"type": "get", "keyHex": key_hex(key)})


def put(
    key: Key, value: Value, *, ttl: Duration | Keep | None = None, lease: HasLease | Keep | None = None
) -> Operation:
    """Without `ttl` and `lease`, the key stays for ever."""
    encoded = base64.b64encode(bytes_of(value)).decode()
    return Operation(
        {"type": "put", "keyHex": key_hex(key), "valueBase64": encoded, **lifetime_of(ttl, lease)}
    )


def delete(key: Key) -> Operation:
    return Operation({"type": "delete", "keyHex": key_hex(key)})


def increment(
    key: Key, by: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
) -> Operation:
    """A sum beyond `min` or `max` fails the whole transaction. `ttl` is for a key that has no lifetime yet."""
    bounds = {name: whole(name, bound) for name, bound in (("min", min), ("max", max)) if bound is not None}
    fields = {"type": "increment", "keyHex": key_hex(key), "by": whole("by", by)}
    return Operation({**fields, **bounds, **({} if ttl is None else {"ttl": ttl_text(ttl)})})
