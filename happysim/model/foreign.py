"""Foreign messages: a library's dicts, bytes or other objects, which are not dataclasses."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from typing import Any

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError, ProtocolError


@dataclass(frozen=True)
class Foreign:
    """The wrapper for an object that is sent to a node with an `@on.foreign` handler."""

    content: Snapshot

    @classmethod
    def of(cls, sent: Any, where: str, interns: bool = True, owner: Any = None) -> Foreign:
        """Take a snapshot of `sent`. Raises `ProtocolError` if it cannot be copied."""
        try:
            content = Snapshot.of(sent, interns=interns, owner=owner)
        except FreezeError as error:
            raise ProtocolError(f"{where}: {error}") from None
        if content.uncopied:
            raise ProtocolError(
                f"{where}: the message holds a {content.uncopied}, which cannot be copied; send "
                "plain data"
            )
        return cls(content)

    @property
    def value(self) -> Any:
        """A copy of the object that was sent."""
        return self.content.copy()

    def __freeze__(self) -> Snapshot:
        return self.content

    @classmethod
    def __thaw__(cls, content: Snapshot) -> Foreign:
        return cls(content)


def unwrapping(handler: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `handler` to unwrap a `Foreign`. A plain object, as from `super()`, passes through."""

    @wraps(handler)
    def unwrap(node: Any, host: Any, sender: str, sent: Any) -> Any:
        return handler(node, host, sender, sent.value if type(sent) is Foreign else sent)

    return unwrap
