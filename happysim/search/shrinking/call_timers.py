"""Names the timer of a call by its request, as `plans.py` names a message by its sender.

Such a timer has the number of its call. Removing a retry changes the numbers of the later calls, so
they cannot be matched by text.
"""

from __future__ import annotations

from happysim.model.choice import Choice, Kind
from happysim.model.timer import DataTimer, is_named
from happysim.model.waiting.tasks import CALL_TIMEOUT, RESEND
from happysim.model.waiting.waiters import waiters_in
from happysim.worlds.world import World

_NAMES = CALL_TIMEOUT, RESEND


def is_call_timer(choice: Choice) -> bool:
    """Return whether `choice` ends a call by its timeout, or sends its request again."""
    return choice.kind is Kind.FIRE and is_named(choice.what, _NAMES)


class CallTimers:
    """The labels of the timers of calls. A label has all that its call has, except the number."""

    def __init__(self) -> None:
        self._labels: dict[tuple[int, int], dict[str, str]] = {}

    def labels(self, world: World, node: int) -> dict[str, str]:
        """Return the label of each timer that a call of `node` may have, by its text."""
        key = node, world.state_number(node)
        if key not in self._labels:
            self._labels[key] = _labels_of(world, node)
        return self._labels[key]

    def like(self, text: str, label: str, world: World, node: int) -> str:
        """Return the timer to fire for `text`, which had that `label`, or `text` if none has it."""
        labels = self.labels(world, node)
        if labels.get(text) == label:
            return text
        return next((other for other in labels if labels[other] == label), text)


def _labels_of(world: World, node: int) -> dict[str, str]:
    labels: dict[str, str] = {}
    for waiter in waiters_in(world[world.tables.names[node]]):
        call = waiter.call
        if call is not None:
            for name in _NAMES:
                label = f"{name} {call.request} at {waiter.place.line} {call.missing}"
                labels[DataTimer(name, call.number)] = label
    return labels
