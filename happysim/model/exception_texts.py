"""The text of an exception in the user's code, which must be the same in each run."""

from __future__ import annotations

import re
import traceback

# As in `<Order object at 0x7f01>` or `<code object f at 0x7f01, file ...>`.
_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]{6,}(?=[>,;: ])")


def without_addresses(text: str) -> str:
    """Return `text` without the memory addresses that `repr` writes."""
    return _ADDRESS.sub("", text)


def class_and_message(error: BaseException) -> str:
    """Return the last lines of the traceback of `error`, without addresses."""
    _stop_computed_notes(error)
    return without_addresses("".join(traceback.format_exception_only(error)).strip())


def _stop_computed_notes(error: BaseException) -> None:
    """Keep `traceback` from asking a `__getattr__` for the notes of `error` or of its causes."""
    seen: set[int] = set()
    waiting: list[BaseException | None] = [error]
    while waiting:
        related = waiting.pop()
        if related is None or id(related) in seen:
            continue
        seen.add(id(related))
        if hasattr(type(related), "__getattr__"):
            vars(related).setdefault("__notes__", [])
        waiting += [related.__cause__, related.__context__]
        if isinstance(related, BaseExceptionGroup):
            waiting += related.exceptions
