"""Computes which handlers, faults and branches a finished search has covered.

The search's `Tables` cache every local step that was enabled in some state, so "never" is exact,
and steps that would leave a bound count as covered. Branch coverage traces lines, but only while a
node runs, so code that properties call does not count.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import product
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.choice import BUDGETS, Kind
from happysim.model.timer import is_named
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.spec.coverage import Coverage, Goal
from happysim.spec.coverage.branches import Arcs, tracing
from happysim.spec.coverage.goals import (
    Lacks,
    branch_goals,
    handler_goal,
    home_of_handler,
    node_classes,
    traced_files,
)
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

# The methods of a process that run code of its node.
_RUNNING = ("run", "events")


def handlers_run(tables: Tables) -> dict[str, bool]:
    """Map each of the user's handlers, such as "Server.grant", to whether it ever ran."""
    found: dict[str, bool] = {}
    for _, process in node_classes(tables):
        declared = process.kind.happysim_handlers
        for name in (*declared.messages.values(), *declared.timers.values(), *declared.actions):
            if title := title_of_users_handler(process.kind, name):
                found[title] = found.get(title, False) or process.has_run(name)
    return found


def title_of_users_handler(kind: type, name: str) -> str | None:
    """Return the title of the handler `name` of the class `kind`, unless it is built in."""
    title, file, _ = home_of_handler(kind, name)
    return None if owner_of_file(file) in (Owner.ENGINE, Owner.PROTOCOL) else title


def coverage_of(tables: Tables, traced: dict[str, Arcs]) -> Coverage:
    """Return which faults, handlers and branches occurred in a finished search.

    `tables` has its cached steps, and `traced` the lines that `tracing_handlers` recorded.
    """
    made = Coverage(dict(_faults(tables)))
    for slot, process in node_classes(tables):
        made |= Coverage(dict(_declared(tables, slot, process)))
    return made | Coverage(dict(branch_goals(traced)))


def _faults(tables: Tables) -> Lacks:
    for at, name in enumerate(BUDGETS):
        if tables.budgets[at]:
            lacks = () if tables.fault_budgets.was_paid(at) else ("never happen",)
            yield Goal("faults", "", 0, name), lacks


def _declared(tables: Tables, slot: int, process: NodeProcess) -> Lacks:
    """Yield how far each message, timer and action of the class of `process` was exercised.

    For example, a message may never be sent to the node `slot`, never arrive, or have no effect.
    """
    node: Any = tables.processes[slot]
    states, envelopes = tables.states[slot].values, tables.envelopes.values
    # A frozen message begins with its class.
    sent = {each.message[0] for each in envelopes if each.target == slot}
    delivered, heeded, fired = set(), set(), set()
    for state, envelope, effect in tables.free_effects(slot):
        if node.at(states[state]) is not process:
            continue
        if envelope >= 0:
            delivered.add(envelopes[envelope].message[0])
            if not effect.idle:
                heeded.add(envelopes[envelope].message[0])
        elif effect.choice.kind is Kind.FIRE:
            fired.add(effect.choice.what)

    goal = partial(handler_goal, process.kind)
    declared = process.kind.happysim_handlers
    # Under a timing, the steps that read a clock are not cached, so their effects are unknown.
    has_run = process.has_run if tables.declared.timing else lambda _: False
    for message, name in declared.messages.items():
        stages = {
            "is never sent to it": message in sent,
            "never arrives": message in delivered or has_run(name),
            "never changes or sends anything": message in heeded or has_run(name),
        }
        yield from goal("messages", name, message.__name__, stages)
    for timer, name in declared.timers.items():
        has_fired = has_run(name) or any(is_named(text, [timer]) for text in fired)
        yield from goal("timers", name, f"the timer {timer}", {"never fires": has_fired})
    for name in declared.actions:
        yield from goal("actions", name, "the action", {"is never enabled": process.has_run(name)})


@contextmanager
def tracing_handlers(
    tables: Tables, ownership: Ownership, traced: dict[str, Arcs]
) -> Iterator[None]:
    """Trace the handlers that run in this context, in the user's code and in shipped protocols.

    `traced` receives, by file, the lines that ran directly after each line.
    """

    is_wanted = traced_files(ownership)

    def traced_call(method: Callable[..., Any], *arguments: Any) -> Any:
        with tracing(is_wanted, traced):
            return method(*arguments)

    try:
        for node in tables.nodes:
            # Shadow the methods on the instance, so that other searches are not slowed down.
            vars(node).update(
                {name: partial(traced_call, getattr(node, name)) for name in _RUNNING}
            )
            # `on_start` usually ran before tracing began. If it fails, the search reports it.
            with suppress(ProtocolError):
                node.run(node.initial(), Event("start"))
        yield
    finally:
        for node, name in product(tables.nodes, _RUNNING):
            vars(node).pop(name, None)
