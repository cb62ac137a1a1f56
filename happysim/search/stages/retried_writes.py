"""After a pass of a history's checker, says if a client retries a write as a new operation.

The first attempt may still take effect, so the checker accepts a write that is applied twice. A
short sample with its own cache of steps looks for such a retry, so the note has a real run, and
does not depend on the workers of the search. It changes no verdict.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from types import FunctionType
from typing import Any

from happysim.model.choice import Kind
from happysim.model.client_role import Role
from happysim.model.commands import CommandRequest
from happysim.model.note import Note, assumption, info
from happysim.model.waiting.methods import methods_named
from happysim.sandbox.cpython import closure_of, names_in, nested_code
from happysim.search.stages.probes import ProbeFailed, can_probe, probed
from happysim.search.vacuity.sources import is_users
from happysim.spec.constraint import both
from happysim.spec.history_readers import calls_read_by
from happysim.spec.objects import SequentialObject
from happysim.spec.property import Property, Sort
from happysim.spec.report import OwnNote, Report
from happysim.spec.retried_writes import retried_write
from happysim.spec.scenario import Bounds
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken
from happysim.step.process import NodeProcess
from happysim.worlds.clients import client_of_lane
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Code without a `timeout=` that names none of these cannot go on after an unanswered call.
_GIVING_UP = frozenset({"TimedOut", "TimeoutError", "ConnectionError", "OSError", "abandon"})


def retry_notes(report: Report, bounds: Bounds, seconds_used: float) -> Iterator[OwnNote]:
    """Yield a note on each pass whose history may have a write more than once.

    The search has taken `seconds_used` of the time in `bounds`.
    """
    passing = [
        (prop, calls.specification)
        for prop, verdict in report.verdicts.items()
        if not (verdict.broken or prop.must_break)
        for calls in calls_read_by(prop)
        if calls.specification is not None
    ]
    if not passing or not _applies(report, bounds):
        return
    is_late = bounds.has_time_limit and seconds_used >= (bounds.seconds or 0)
    for prop, model in passing:
        if is_late:  # Its notes change no verdict, so they must not outlast the time limit.
            yield prop, _not_checked("no time was left")
            continue
        for note in _notes(prop, model, report, bounds):
            yield prop, note


def _applies(report: Report, bounds: Bounds) -> bool:
    if not can_probe(report, bounds) or is_of_suite(report.scenario):
        return False
    return any(map(_may_give_up, _functions_of_clients(report.scenario.tables)))


def _functions_of_clients(tables: Tables) -> Iterator[FunctionType]:
    """Yield the user's functions that the clients have, or that those name."""
    clients = tables.clients
    pending: list[Any] = []
    for process in tables.processes:
        if not isinstance(process, NodeProcess):
            pending.append(process.script.function)
        elif process.name in clients:
            pending += methods_named(process.kind)
    seen = set()
    while pending:
        function = pending.pop()
        if is_users(function) and function not in seen:
            seen.add(function)
            yield function
            pending += map(function.__globals__.get, names_in(function.__code__))
            pending += closure_of(function).values()
            pending += function.__defaults__ or ()


def _may_give_up(function: FunctionType) -> bool:
    return _has_timeout(function) or not _GIVING_UP.isdisjoint(names_in(function.__code__))


def _has_timeout(function: FunctionType) -> bool:
    """Return whether `function` passes a keyword `timeout`. Its code has a tuple of their names."""
    constants = [value for code in nested_code(function.__code__) for value in code.co_consts]
    return any(type(names) is tuple and "timeout" in names for names in constants)


def _not_checked(why: str) -> Note:
    return info(f"whether a client retries a write was not checked: {why}")


def _notes(prop: Property, model: SequentialObject, report: Report, bounds: Bounds) -> list[Note]:
    """Return the notes on `prop`. An error or a limit gives one that says what is unknown."""
    # The client of each retry that was seen, by the reason that reports it.
    retries: dict[str, str] = {}

    def has_no_retry(world: World) -> bool | str:
        call = retried_write(world.history, model)
        if call is None:
            return True
        is_request = isinstance(call.operation, CommandRequest)
        name = type(call.operation.command if is_request else call.operation).__name__
        client = client_of_lane(call.client, world)
        text = f"{client} retries `{name}` as a new operation"
        retries[text] = client
        return text

    scenario = report.scenario.with_new_tables()
    # A simulation evaluates a property of this sort only at the end of a run.
    probe = Property(Sort.LINEARIZABLE, scenario, has_no_retry, prop.name)
    try:
        found = probed(probe, report, _without_crashed_clients(bounds, scenario.tables))
    except ProbeFailed as why:
        return [_not_checked(str(why))]
    if not isinstance(found, Broken) or found.reason not in retries:
        return []
    client = retries[found.reason]
    if any(step.kind is Kind.CRASH and step.node == client for step in found.schedule or ()):
        return []
    remedy = "use resend=, or loop inside host.invoke"
    if scenario.tables.clients.roles[client] is Role.SCRIPT:
        remedy = "use a client node with resend="
    text = (
        f"{found.reason} after a timeout, so {prop.name} accepts that both attempts take effect; "
        f"to check that the write takes effect once, {remedy}"
    )
    brief = f"{found.reason}, so it may take effect twice ({remedy})"
    return [assumption(text, brief, prop.name)]


def _without_crashed_clients(bounds: Bounds, tables: Tables) -> Bounds:
    """Return `bounds` for runs in which no client restarts. It may well mean a new operation."""
    clients = tables.clients.named(Role.DECLARED, Role.RECORDING)
    if not (clients and tables.declared.faults.restarts):
        return bounds

    def clients_are_up(world: World) -> bool:
        return all(world[name].is_up for name in clients)

    return replace(bounds, within=both(bounds.within, clients_are_up))
