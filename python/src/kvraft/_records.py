"""What the calls return, and how it is read from an answer."""

import base64
import io
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

COLUMNS = "application/vnd.kvraft.columns"
_COLUMN_NAMES = ("keyBytes", "valueBytes", "created", "modified", "count", "lease", "expires")


@dataclass(frozen=True, slots=True)
class Record:
    """A key with its value. `created` and `modified` are revisions, and `count` is its number of versions."""

    key: bytes
    value: bytes = field(repr=False)
    created: int
    modified: int
    count: int
    lease: str | None
    expires: datetime | None

    @property
    def text(self) -> str:
        return self.value.decode()

    def json(self) -> Any:
        return json.loads(self.value)


@dataclass(frozen=True, slots=True)
class ListedKey:
    """What a scan with `keys_only` yields."""

    key: bytes


@dataclass(frozen=True, slots=True)
class Event:
    """One change of a key. Only a put has a `record`."""

    type: Literal["put", "delete", "expired"]
    revision: int
    key: bytes
    record: Record | None


@dataclass(frozen=True, slots=True)
class Change:
    """All events that a watch has for one revision."""

    revision: int
    events: tuple[Event, ...]


@dataclass(frozen=True, slots=True)
class TxnResult:
    """It is true if the transaction has `succeeded`."""

    succeeded: bool
    """Whether all conditions were true."""
    revision: int
    results: list[Any]
    """For each operation that ran: a get's Record or None, an increment's sum, a delete's count, or None."""

    def __bool__(self) -> bool:
        return self.succeeded


def field_bytes(fields: dict[str, Any], name: str) -> bytes:
    text: str | None = fields.get(name)
    return base64.b64decode(fields[name + "Base64"]) if text is None else text.encode()


# A frozen dataclass sets each field by a call, which costs more than parsing it. So scans and watches fill an object with
# the same slots, and then change its class.
_RecordDraft = type("_RecordDraft", (), {"__slots__": Record.__slots__})
_EventDraft = type("_EventDraft", (), {"__slots__": Event.__slots__})


def record_of(fields: dict[str, Any]) -> Record:
    record = _RecordDraft()
    record.key = fields["key"].encode() if "key" in fields else field_bytes(fields, "key")
    record.value = fields["value"].encode() if "value" in fields else field_bytes(fields, "value")
    record.created, record.modified, record.count = fields["created"], fields["modified"], fields["count"]
    record.lease = fields.get("lease")
    record.expires = datetime.fromisoformat(fields["expires"]) if "expires" in fields else None
    record.__class__ = Record
    return record  # type: ignore[no-any-return]


def read_columns(body: bytes) -> tuple[dict[str, Any], list[Record]]:
    """Returns the fields and the records of a page in the form `COLUMNS`."""
    source = io.BytesIO(body)
    page = json.loads(source.readline())
    columns, read, records = page["columns"], source.read, []
    for key_bytes, value_bytes, created, modified, count, lease, expires in zip(
        *[columns[name] for name in _COLUMN_NAMES], strict=True
    ):
        record = _RecordDraft()
        record.key, record.value = read(key_bytes), read(value_bytes)
        record.created, record.modified, record.count = created, modified, count
        record.lease, record.expires = lease, expires and datetime.fromisoformat(expires)
        record.__class__ = Record
        records.append(record)
    return page, records


def listed_key_of(fields: dict[str, Any]) -> ListedKey:
    return ListedKey(field_bytes(fields, "key"))


def record_of_headers(key: bytes, value: bytes, headers: Mapping[str, str]) -> Record:
    expires = headers.get("kvraft-expires")
    return Record(
        key,
        value,
        int(headers["kvraft-created"]),
        int(headers["kvraft-modified"]),
        int(headers["kvraft-count"]),
        headers.get("kvraft-lease"),
        None if expires is None else datetime.fromisoformat(expires),
    )


def event_of(fields: dict[str, Any]) -> Event:
    event = _EventDraft()
    event.type, event.revision = fields["type"], fields["revision"]
    record = event.record = record_of(fields) if event.type == "put" else None
    event.key = field_bytes(fields, "key") if record is None else record.key
    event.__class__ = Event
    return event  # type: ignore[no-any-return]


def result_of(fields: dict[str, Any] | None) -> Record | int | None:
    if fields is None or "ok" in fields:
        return None
    if "created" in fields:
        return record_of(fields)
    return int(fields["deleted"] if "deleted" in fields else fields["value"])
