from typing import Any, Literal

type Outcome = Literal["not-done", "refused", "done", "unknown"]


class Error(Exception):
    """A failed call. `outcome` says whether a write has been applied, and `code` names the cause."""

    code: str
    outcome: Outcome
    revision: int | None
    """With the code ErrResultGone, the revision after the write."""

    def __init__(self, message: str, code: str, outcome: Outcome, revision: int | None = None) -> None:
        # A queue of tasks pickles an error, and calls its class with these again.
        super().__init__(message, code, outcome, revision)
        self.code = code
        self.outcome = outcome
        self.revision = revision

    def __str__(self) -> str:
        return str(self.args[0])


class Conflict(Error):
    """The condition of a write was false, so nothing has changed."""


class OutOfBounds(Error):
    """A counter would have passed its bound, so nothing has changed."""


class Compacted(Error):
    """The history no longer has the revision. Read the keys again, and go on from there."""


class LeaseLost(Error):
    """The lease has expired, or was revoked."""


class LockLost(Error):
    """Another client may hold the lock now."""


class LockTimeout(Error):
    """Another client has held the lock for the whole wait."""


_CLASSES = {
    "ConditionFalse": Conflict,
    "ErrOutOfBounds": OutOfBounds,
    "ErrCompacted": Compacted,
    "ErrNoLease": LeaseLost,
    "LockLost": LockLost,
    "Locked": LockTimeout,
}


def error_of(fields: dict[str, Any]) -> Error:
    """Takes the field `error` of an answer."""
    code = fields["code"]
    return _CLASSES.get(code, Error)(fields["message"], code, fields["outcome"], fields.get("revision"))
