"""`HandlerResult`: one call of a handler, and the calls that remain to try after it.

A handler that calls `host.choose` has several outcomes. Its first run takes the first option of
each `choose`. Each other outcome needs another run, whose *picks* say which options to take.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Coroutine, Generator
from typing import NamedTuple, NoReturn

from happysim.content.error_lines import at_line
from happysim.content.freeze import Frozen
from happysim.errors import ProtocolError
from happysim.model.host import UNNAMED
from happysim.model.picks import may_lead_to
from happysim.model.waiting.methods import REPLACED
from happysim.step.local_step import Outcome
from happysim.step.usage.declarations import users_function
from happysim.step.usage.source import at_definition, nodes_of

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


def other_picks(
    options: list[list[Frozen]], picks: Picks, fixed: int, choosing: str = ""
) -> list[Picks]:
    """Return the picks that remain to be tried after a run that took `picks` among `options`.

    That run was given its first `fixed` picks. Each result repeats at least so many of `picks`, and
    then takes another option. If `choosing` is given, only picks that may have that text remain.
    """
    others = [
        (*picks[:position], other)
        for position in range(fixed, len(options))
        for other in range(1, len(options[position]))
    ]
    if choosing:
        return [other for other in others if may_lead_to(choosing, options, other)]
    return others


def reject_result(result: object, where: str, handler: object = None) -> NoReturn:
    """Raise `ProtocolError` because `handler`, described by `where`, has returned `result`."""
    if isinstance(result, Coroutine):
        result.close()
    if inspect.iscoroutinefunction(handler):  # A class wraps each that it is defined with.
        raise ProtocolError(f"{where}: {REPLACED}")
    error = ProtocolError(
        f"{where} returned a {type(result).__name__}; a handler must return None. "
        f"{_instead_of_returning(result)}"
    )
    function = users_function(handler)
    if function is None:
        raise error
    code = getattr(inspect.unwrap(function), "__code__", function.__code__)
    exits = [node for node in nodes_of(code) if isinstance(node, ast.Return) and node.value]
    if len(exits) == 1:
        raise at_line(error, code, exits[0].lineno)
    raise at_definition(error, code)


def _instead_of_returning(result: object) -> str:
    if isinstance(result, Generator):
        return (
            "It cannot be a generator: to send, call host.send(to, message), and to wait, make it "
            "`async def` and write `await host.sleep(seconds)` or `await host.call(to, request)`"
        )
    if isinstance(result, Coroutine):
        return "To wait for a coroutine, make the handler `async def` and write `await`"
    return (
        "To answer a node, call host.reply(message), and to answer a client, host.respond(value). "
        "Only a @remote method answers with `return`"
    )
