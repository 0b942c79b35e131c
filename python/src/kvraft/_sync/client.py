# Derived from ../_async/client.py by derive.py. Do not edit.
import json
import math
import os
import random
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, Self, overload

from .. import _statements as statements
from .._digits import dump_with_digits, load_with_digits
from .._entry import Entry
from .._errors import Conflict, Error, LockLost
from .._http import Response, now
from .._records import (
    ListedKey,
    Record,
    TxnResult,
    field_bytes,
    listed_key_of,
    record_of,
    record_of_headers,
    result_of,
)
from .._statements import Condition, Operation, fields_of, lifetime_of
from .._url import parse_url
from .._values import (
    Duration,
    Keep,
    Key,
    Query,
    Value,
    bytes_of,
    check_names,
    flag,
    json_bytes,
    key_bytes,
    key_hex,
    prefix_hex,
    range_query,
    seconds_of,
    ttl_text,
    whole,
)
from .cache import Cache
from .cluster import Cluster, Request
from .leases import Leadership, Lease, Lock, Registration, election_value
from .observer import Observer
from .scan import Scan
from .watch import Watch

_DELETED_KEYS_MAX = 5_000


def connect(url: str | None = None, *, timeout: Duration = 10, connections: int = 32) -> Client:
    """Returns a client for `url`, or for KVRAFT_URL. It connects at its first call.

    `timeout` is the longest time of a call, with all its attempts. At most `connections` calls run at once, and
    further ones wait in their order.
    """
    if url is None:
        url = os.environ.get("KVRAFT_URL")
        if not url:
            raise ValueError(
                "KVRAFT_URL is not set, or empty; use kvraft://127.0.0.1:5001 for a local server, "
                'or a URL from "kvraft user add NAME --url"'
            )
    parsed = parse_url(url)
    parsed.check_authorities()
    return Client(Cluster(parsed, seconds_of("timeout", timeout), whole("connections", connections, 1)))


class Client:
    """The client of one cluster. `connect` makes one."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def __repr__(self) -> str:
        return f"<kvraft client of {self._cluster!r}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends all calls, watches and waits with the code Closed. Any thread or a signal handler may call this."""
        self._cluster.close()

    def get(self, key: Key, *, stale: bool = False) -> bytes | None:
        """Sees each write that was acknowledged before. A `stale` read needs no quorum, and may miss the newest writes."""
        response = self._get(key_hex(key), stale)
        return None if response is None else response.body

    def get_text(self, key: Key, *, stale: bool = False) -> str | None:
        value = self.get(key, stale=stale)
        return None if value is None else value.decode()

    def get_json(self, key: Key, default: Any = None, *, stale: bool = False) -> Any:
        value = self.get(key, stale=stale)
        return default if value is None else json.loads(value)

    def get_record(self, key: Key, *, stale: bool = False) -> Record | None:
        encoded = key_bytes(key)
        response = self._get(encoded.hex(), stale)
        return None if response is None else record_of_headers(encoded, response.body, response.headers)

    def _get(self, digits: str, stale: bool) -> Response | None:
        request = Request("GET", f"/v1/kv/{digits}", {"encoding": "hex"}, is_stale=flag("stale", stale))
        try:
            return self._cluster.call(request)
        except Error as error:
            if error.code != "ErrNoKey":
                raise
            return None

    def get_many(self, keys: Iterable[Key]) -> list[Record | None]:
        """Returns a record or None for each key, all of one revision. It has the limits of one transaction."""
        if isinstance(keys, str | bytes | tuple):
            raise TypeError(f"Cannot get several keys: a {type(keys).__name__} is one key; give a list")
        body = json_bytes({"then": [statements.get(key).fields for key in keys]})
        done = (self._cluster.call(Request("POST", "/v1/txn", body=body))).json()
        return [fields and record_of(fields) for fields in done["results"]]

    def count(
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        stale: bool = False,
    ) -> int:
        """Returns the number of keys in a range."""
        query = range_query(prefix, start, end) | {"count": 1}
        request = Request("GET", "/v1/kv", query, is_stale=flag("stale", stale))
        return int((self._cluster.call(request)).json()["count"])

    @overload
    def scan(
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        after: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
        keys_only: Literal[False] = False,
        stale: bool = False,
    ) -> Scan[Record]: ...
    @overload
    def scan(
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        after: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
        keys_only: Literal[True],
        stale: bool = False,
    ) -> Scan[ListedKey]: ...
    def scan(
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        after: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
        keys_only: bool = False,
        stale: bool = False,
    ) -> Scan[Any]:
        """Reads a range, whose `end` is exclusive. `after` continues behind a key, in either direction."""
        query = range_query(prefix, start, end)
        if after is not None and reverse:
            query["end"] = min(key_hex(after), str(query.get("end", "g")))
        elif after is not None:
            query["after"] = key_hex(after)
        query |= {"reverse": int(reverse), "keys": int(flag("keys_only", keys_only))}
        first = Request("GET", "/v1/kv", query, is_stale=flag("stale", stale))
        rows = math.inf if limit is None else whole("limit", limit, 0)
        return Scan(self._cluster, first, listed_key_of if keys_only else record_of, rows)

    def put(
        self,
        key: Key,
        value: Value,
        *,
        ttl: Duration | Keep | None = None,
        lease: Lease | Keep | None = None,
        if_revision: int | None = None,
        if_missing: bool = False,
        while_held: Lock | None = None,
    ) -> int:
        """Returns the revision. Without `ttl` and `lease`, the key stays for ever. A false condition raises Conflict."""
        if if_missing and if_revision is not None:
            raise ValueError("Cannot put with both if_missing and if_revision; give one of them")
        wanted = 0 if if_missing else None if if_revision is None else whole("if_revision", if_revision, 0)
        if while_held is None:
            return self._put(key, bytes_of(value), lifetime_of(ttl, lease), wanted)
        operation = statements.put(key, value, ttl=ttl, lease=lease)
        return (self._write_if(key, wanted, operation, while_held)).revision

    def put_json(
        self,
        key: Key,
        value: Any,
        *,
        ttl: Duration | Keep | None = None,
        lease: Lease | Keep | None = None,
        if_revision: int | None = None,
        if_missing: bool = False,
        while_held: Lock | None = None,
    ) -> int:
        """Like `put`. Raises ValueError for NaN, the infinities, and keys of a dict that JSON writes alike."""
        encoded = json_bytes(value)
        check_names(value)
        return self.put(
            key,
            encoded,
            ttl=ttl,
            lease=lease,
            if_revision=if_revision,
            if_missing=if_missing,
            while_held=while_held,
        )

    def _put(self, key: Key, value: bytes, lifetime: Query, wanted: int | None) -> int:
        headers = {} if wanted is None else {"If-Match": f'"{wanted}"'} if wanted else {"If-None-Match": "*"}
        request = Request(
            "PUT", f"/v1/kv/{key_hex(key)}", {"encoding": "hex", **lifetime}, value, headers, True
        )
        return int((self._cluster.call(request)).headers["kvraft-revision"])

    def _write_if(self, key: Key, wanted: int | None, operation: Operation, lock: Lock | None) -> TxnResult:
        when = [] if wanted is None else [statements.modified(key, "=", wanted)]
        done = self.txn(when=when, then=[operation], while_held=lock)
        if not done.succeeded:
            raise Conflict("The condition is false, so nothing has changed", "ConditionFalse", "done")
        return done

    def put_many[K: Key](
        self,
        items: Mapping[K, Value],
        *,
        ttl: Duration | Keep | None = None,
        lease: Lease | Keep | None = None,
    ) -> int:
        """Puts all items in one transaction, and returns its revision."""
        if not isinstance(items, Mapping):
            raise TypeError(f"Cannot put a {type(items).__name__}: wanted a dict of keys and values")
        return self._apply([statements.put(key, value, ttl=ttl, lease=lease) for key, value in items.items()])

    def _apply(self, operations: list[Operation]) -> int:
        """For operations whose results are not needed, which a failover loses if they are large."""
        try:
            return (self.txn(then=operations)).revision
        except Error as error:
            if error.code != "ErrResultGone" or error.revision is None:
                raise
            return error.revision

    def expire(self, key: Key, ttl: Duration, *, while_held: Lock | None = None) -> bool:
        """Gives a key a new TTL, and keeps its value and its lease. Returns whether the key exists."""
        return self._change_lifetime(key, {"type": "expire", "ttl": ttl_text(ttl)}, while_held)

    def persist(self, key: Key, *, while_held: Lock | None = None) -> bool:
        """Removes the TTL of a key, and keeps its value and its lease. Returns whether the key exists."""
        return self._change_lifetime(key, {"type": "persist"}, while_held)

    def _change_lifetime(self, key: Key, fields: Query, lock: Lock | None) -> bool:
        then = [Operation({**fields, "keyHex": key_hex(key)})]
        return (self.txn(when=[statements.exists(key)], then=then, while_held=lock)).succeeded

    def delete(self, key: Key, *, if_revision: int | None = None, while_held: Lock | None = None) -> bool:
        """Returns whether the key existed."""
        return bool((self._write_if(key, if_revision, statements.delete(key), while_held)).results[0])

    def delete_prefix(self, prefix: Key) -> int:
        """Returns the number of deleted keys. More than 10,000 are deleted in slices, and so not atomically."""
        query: Query = {"encoding": "hex", "prefix": prefix_hex(prefix)}
        if not query["prefix"]:
            raise ValueError("Cannot delete an empty prefix, which means all keys; use kvraft delete --all")
        try:
            return int(
                (self._cluster.call(Request("DELETE", "/v1/kv", query, is_write=True))).json()["deleted"]
            )
        except Error as error:
            if error.code != "ErrTooMuch" or error.outcome == "unknown":
                raise
        deleted, query = 0, query | {"keys": 1, "limit": _DELETED_KEYS_MAX}
        try:
            while True:
                page = (self._cluster.call(Request("GET", "/v1/kv", query))).json()
                keys = [field_bytes(fields, "key") for fields in page["records"]]
                self._apply([statements.delete(key) for key in keys])
                deleted += len(keys)
                if not page["more"]:
                    return deleted
                query["after"] = keys[-1].hex()
        except Error as error:
            if deleted == 0:
                raise
            text = f"The deletion has failed with {error.code} after {deleted} keys; repeat it for the rest"
            raise Error(text, error.code, "unknown") from None

    def increment(
        self,
        key: Key,
        by: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: Duration | None = None,
        while_held: Lock | None = None,
    ) -> int:
        """Returns the sum. A missing key counts as 0. Beyond a bound, raises OutOfBounds."""
        operation = statements.increment(key, by, min=min, max=max, ttl=ttl)
        return int((self.txn(then=[operation], while_held=while_held)).results[0])

    def modify(self, key: Key, change: Callable[[bytes | None], Value]) -> bytes:
        """Stores and returns what `change` makes of the value, and keeps the key's lifetime.

        If another client has written meanwhile, `change` runs again. After the timeout, that raises Conflict.
        """
        deadline, pause = now() + self._cluster.timeout, 0.002
        while True:
            record = self.get_record(key)
            value = bytes_of(change(None if record is None else record.value))
            try:
                self._put(
                    key, value, {"ttl": "keep", "lease": "keep"}, 0 if record is None else record.modified
                )
                return value
            except Conflict:
                if now() >= deadline:
                    raise
            self._cluster.pause(random.uniform(0, pause))
            pause = min(2 * pause, 0.1)

    def modify_json(self, key: Key, change: Callable[[Any], Any], default: Any = None) -> Any:
        """Like `modify`. For a missing key, `change` gets a copy of `default`. It must return the new value."""
        initial = json_bytes(default)
        check_names(default)

        def changed(value: bytes | None) -> bytes:
            given = load_with_digits(initial if value is None else value)
            result = change(given)
            if result is None:
                raise TypeError("Cannot modify the key: the function has returned None; return the new value")
            if isinstance(given, dict | list) and not isinstance(result, dict | list | tuple):
                raise TypeError(
                    f"Cannot modify the key: the function has returned a {type(result).__name__} for a "
                    f"{type(given).__name__}; return the whole new value, or store another kind with put_json"
                )
            encoded = dump_with_digits(result)
            check_names(result)
            return encoded

        return json.loads(self.modify(key, changed))

    def txn(
        self,
        *,
        when: Iterable[Condition] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
        while_held: Lock | None = None,
    ) -> TxnResult:
        """Runs `then` if all of `when` are true, and else `otherwise`, atomically."""
        body: dict[str, Any] = {
            "if": fields_of(Condition, "when", when),
            "then": fields_of(Operation, "then", then),
            "else": fields_of(Operation, "otherwise", otherwise),
        }
        if while_held is not None:
            if not isinstance(while_held, Lock):
                raise TypeError(f"Cannot use a {type(while_held).__name__} as while_held: wanted a lock")
            body = {"if": [while_held.is_held.fields], "then": [{"type": "txn", **body}]}
        done = (self._cluster.call(Request("POST", "/v1/txn", body=json_bytes(body), is_write=True))).json()
        if while_held is not None and done["branch"] == "else":
            raise LockLost("The lock is no longer held, so nothing has changed", "LockLost", "done")
        own = done if while_held is None else done["results"][0]
        return TxnResult(
            own["branch"] == "then", done["revision"], [result_of(each) for each in own["results"]]
        )

    def watch(
        self,
        key: Key | None = None,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        after: int | None = None,
    ) -> Watch:
        """Watches a key or a range in a with statement: from its start, or from the changes after a revision."""
        query = range_query(prefix, start, end)
        if (key is None) == (len(query) == 1):
            raise ValueError('Cannot watch: give either a key or a range, such as prefix="shop/"')
        if key is not None:
            query["key"] = key_hex(key)
        return Watch(self._cluster, query, None if after is None else whole("after", after, 0))

    @overload
    def cache(
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        stale: bool = False,
        max_bytes: int = 64 * 2**20,
    ) -> Cache[bytes]: ...
    @overload
    def cache[V](
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        decode: Callable[[bytes], V],
        stale: bool = False,
        max_bytes: int = 64 * 2**20,
    ) -> Cache[V]: ...
    def cache(
        self,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        decode: Callable[[bytes], Any] = bytes,
        stale: bool = False,
        max_bytes: int = 64 * 2**20,
    ) -> Cache[Any]:
        """Loads a range in a with statement, and follows its changes.

        If `decode` raises, the key keeps its last valid value, and a warning is logged. With `stale`, the cache starts
        with any member's data if no leader answers within 2 s. It ends if its keys and values, with 256 bytes more for
        each key, exceed `max_bytes`.
        """
        if not callable(decode):
            raise TypeError(f"Cannot use a {type(decode).__name__} as decode: wanted a function of bytes")
        query, most = range_query(prefix, start, end), whole("max_bytes", max_bytes, 1)
        return Cache(self._cluster, query, decode, flag("stale", stale), most)

    def lease(self, ttl: Duration = 10) -> Lease:
        """Grants a lease in a with statement, and renews it in the background."""
        return Lease(self._cluster, seconds_of("ttl", ttl, 0.1), Entry("lease"))

    def lock(self, name: Key, *, wait: Duration | None = None, ttl: Duration = 10) -> Lock:
        """Waits for ever, or raises LockTimeout after `wait`. A holder that dies keeps the lock for `ttl`."""
        return Lock(self._cluster, _lock_name(name), seconds_of("ttl", ttl, 0.1), _wait_seconds(wait))

    def elect(self, name: Key, value: str, *, wait: Duration | None = None, ttl: Duration = 10) -> Leadership:
        """Waits as `lock` does, until this process leads. Observers then see `value`, which must not be empty."""
        seconds = seconds_of("ttl", ttl, 0.1)
        return Leadership(
            self._cluster, _lock_name(name), seconds, _wait_seconds(wait), election_value(value)
        )

    def observe(self, name: Key) -> Observer:
        """Follows the leader of an election in a with statement."""
        return Observer(self._cluster, _lock_name(name))

    def register(self, key: Key, value: Value, *, ttl: Duration = 10) -> Registration:
        """Puts a key in a with statement, also over an existing one. It expires `ttl` after the process has died."""
        return Registration(self._cluster, key, value, seconds_of("ttl", ttl, 0.1))


def _lock_name(name: Key) -> bytes:
    if not (encoded := key_bytes(name)):
        raise ValueError("Cannot use a lock or an election without a name")
    return encoded


def _wait_seconds(wait: Duration | None) -> float:
    return math.inf if wait is None else seconds_of("wait", wait, 0)
