"""`HandlerResult`: one call of a handler, and the calls that remain to try after it.

A handler that calls `host.choose` has several outcomes. Its first run takes the first option of
each `choose`. Each other outcome needs another run, whose *picks* say which options to take.
"""

from __future__ import annotations

from collections.abc import Coroutine
from typing import NamedTuple, NoReturn

from happysim.content.freeze import Frozen
from happysim.errors import ProtocolError
from happysim.model.host import UNNAMED
from happysim.step.local_step import Outcome

# For each `choose` of a handler, in order, the index of the option that it returns.
Picks = tuple[int, ...]


class HandlerResult(NamedTuple):
    """The `outcome` of one call of a handler, with the `options` and the pick of each `choose`."""

    outcome: Outcome
    options: list[list[Frozen]]
    picks: Picks

    def chosen_values(self) -> tuple[Frozen, ...]:
        """Return the result of each `choose` that the text of this run's step names."""
        values = (options[pick] for options, pick in zip(self.options, self.picks, strict=False))
        return tuple(value for value in values if value != UNNAMED)


def other_picks(options: list[list[Frozen]], picks: Picks, fixed: int) -> list[Picks]:
    """Return the picks that remain to be tried after a run that took `picks` among `options`.

    That run was given its first `fixed` picks. Each result repeats at least so many of `picks`, and
    then takes another option.
    """
    return [
        (*picks[:position], other)
        for position in range(fixed, len(options))
        for other in range(1, len(options[position]))
    ]


def reject_result(result: object, where: str) -> NoReturn:
    """Raise `ProtocolError` because the handler `where` returned `result` instead of None."""
    if isinstance(result, Coroutine):
        result.close()
    raise ProtocolError(
        f"{where} returned a {type(result).__name__}; a handler must return None, "
        "and cannot be a generator or a coroutine"
    )
