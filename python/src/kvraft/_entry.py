import warnings
import weakref


class Entry:
    """Lets one with statement enter an object such as a lock or a watch, and warns if none does."""

    def __init__(self, call: str) -> None:
        self._call = call
        self._holder: dict[None, object] = {}
        text = f"{call}() does nothing without a with statement"
        self._warning = weakref.finalize(self, warnings.warn, text, RuntimeWarning, 2)

    @property
    def is_claimed(self) -> bool:
        return bool(self._holder)

    def claim(self) -> None:
        self._warning.detach()
        # One atomic step, because several threads may try at once.
        if self._holder.setdefault(None, own := object()) is not own:
            raise ValueError(
                f"Cannot enter the result of {self._call}() twice; call {self._call}() for each with statement"
            )

    def release(self) -> None:
        """Allows another try after an entry that has left nothing behind."""
        self._holder.clear()
