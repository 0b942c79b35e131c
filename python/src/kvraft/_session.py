import secrets
import time
from dataclasses import dataclass, field

from ._http import now

_IDLE_MAX = 300
_CLOCK_JUMP_MAX = 1


@dataclass(slots=True)
class Session:
    """Numbers the writes of one connection, so that the cluster applies each of them once."""

    born_ms: int
    name: str = field(default_factory=lambda: secrets.token_urlsafe(16))
    number: int = 1
    used_at: float = field(default_factory=now)
    used_at_wall: float = field(default_factory=time.time)

    @property
    def header(self) -> str:
        return f"{self.name}, {self.number}, {self.born_ms}"

    @property
    def is_usable(self) -> bool:
        """The cluster forgets an idle session. After a jump of the clock, this process may be a restored copy."""
        idle = now() - self.used_at
        return idle < _IDLE_MAX and abs(time.time() - self.used_at_wall - idle) < _CLOCK_JUMP_MAX

    def following(self) -> Session:
        return Session(self.born_ms, self.name, self.number + 1)
