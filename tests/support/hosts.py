"""A fake host for calling a handler directly, without a world."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, cast

from happysim import Host


class Noting:
    """Records a handler's messages, responses, timers with their delays, and syncs."""

    operation = None
    now = 0

    def __init__(self, *peers: str) -> None:
        self.peers = peers
        self.sent: list[tuple[str, Any]] = []
        self.timers: dict[str, Any] = {}
        self.syncs = 0

    def send(self, to: str, message: Any) -> None:
        self.sent.append((to, message))

    def broadcast(self, message: Any, to: Iterable[str] | None = None) -> None:
        self.sent += [(each, message) for each in (self.peers if to is None else to)]

    def reply(self, message: Any) -> None:
        self.sent.append(("the sender", message))

    def respond(self, value: Any, to: Any = None) -> None:
        self.sent.append((to.client if to else "the client", value))

    def set_timer(self, name: str, seconds: Any) -> None:
        self.timers[name] = seconds

    def cancel_timer(self, name: str) -> None:
        self.timers.pop(name, None)

    @property
    def random(self) -> Noting:
        return self

    def shuffle(self, items: list[Any]) -> None:
        """Leave the order unchanged."""

    def sync(self) -> None:
        self.syncs += 1


def noting(*peers: str) -> tuple[Host, list[tuple[str, Any]]]:
    """Return a `Noting` host and its list of (receiver, message)."""
    made = Noting(*peers)
    return cast(Host, made), made.sent
