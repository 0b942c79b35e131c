# Derived from ../_async/scan.py by derive.py. Do not edit.
import math
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Self, cast
from urllib.parse import parse_qsl

from .._records import COLUMNS, read_columns
from .._values import Query
from .cluster import Cluster, Request

_PAGE_ROWS_MAX = 10_000


class Scan[R]:
    """The records of a range in the order of their keys, all of one revision. It can be iterated once."""

    def __init__(
        self,
        cluster: Cluster,
        first: Request,
        read: Callable[[dict[str, Any]], R],
        limit: float = math.inf,
        timeout: float | None = None,
    ) -> None:
        """`read` makes a row from JSON. It must be `record_of` unless the query lists only keys."""
        assert isinstance(first.query, dict)
        self._cluster, self._first, self._read = cluster, first, read
        self._left, self._timeout = limit, timeout
        self._query: Query | None = first.query
        """That of the next page."""
        self._page: deque[R] = deque()
        self._revision: int | None = None

    @property
    def revision(self) -> int:
        """Known once the first page has arrived, also if that is empty. A watch can continue `after` it."""
        if self._revision is None:
            raise ValueError("Cannot tell the revision of a scan that has not begun; iterate over it first")
        return self._revision

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> R:
        while not self._page:
            if self._query is None:
                raise StopIteration
            self._fetch(self._query)
        return self._page.popleft()

    def close(self) -> None:
        """Ends the iteration. A scan holds nothing open, so this is optional."""
        self._page.clear()
        self._query = None

    def _fetch(self, query: Query) -> None:
        rows = int(min(self._left, _PAGE_ROWS_MAX))
        request = replace(self._first, query=query | {"limit": max(1, rows)}, headers={"Accept": COLUMNS})
        response = self._cluster.call(request, self._timeout)
        listed: list[R]
        if response.headers.get("content-type", "").startswith(COLUMNS):
            page, listed = cast(Any, read_columns(response.body))
        else:
            page = response.json()
            listed = [*map(self._read, page["records"])]
        records = deque(listed[:rows])
        left = self._left - len(records)
        following: Query | None = None
        if page["more"] and left > 0:
            pairs = parse_qsl(page["nextQuery"][1:], True)
            following = {name: text for name, text in pairs if name != "cluster"}
        self._page, self._revision, self._left, self._query = records, page["revision"], left, following
