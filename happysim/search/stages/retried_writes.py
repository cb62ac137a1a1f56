"""After a pass of a history's checker, says if a client retries a write as a new operation.

The first attempt may still take effect, so the checker accepts a write that is applied twice. A
short sample with its own cache of steps looks for such a retry, so the note has a real run, and
does not depend on the workers of the search. It changes no verdict.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from dataclasses import replace
from types import FunctionType
from typing import Any

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.choice import Kind
from happysim.model.client_role import Role
from happysim.model.commands import CommandRequest
from happysim.model.external_control import children_stopped
from happysim.model.named_messages import methods_named, named_on_line
from happysim.model.note import Note, assumption, info
from happysim.sandbox.cpython import names_in
from happysim.sandbox.watchdog import Watchdog, interruptible, suspended_watchdog
from happysim.search.jobs import run_job, search, under_timing
from happysim.search.liveness.dispatch import jobs_for
from happysim.search.strategies.short import short_runs, step_price
from happysim.search.vacuity.missed_clients import calls_read_by, has_timeout
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.sample import SAMPLE_WORK
from happysim.search.vacuity.sources import is_users
from happysim.spec.constraint import both
from happysim.spec.objects import SequentialObject
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.retried_writes import retried_write
from happysim.spec.scenario import Bounds
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Verdict
from happysim.step.process import NodeProcess
from happysim.worlds.clients import client_of_lane
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Code without a `timeout=` that names none of these cannot go on after an unanswered call.
_GIVING_UP = frozenset({"TimedOut", "TimeoutError", "ConnectionError", "OSError", "abandon"})
# A simulation repeats at most so many of its runs.
_SIMULATED_RUNS = 8
# In wall-clock seconds: the limit on one call of the user's code, and the least on the sample.
_CALL_SECONDS = 10.0
_SECONDS_MIN = 10.0


def with_retried_writes(report: Report, bounds: Bounds, seconds_used: float) -> Report:
    """Return `report` with a note on each pass whose history may have a write more than once.

    The search has taken `seconds_used` of the time in `bounds`, and the sample gets the rest.
    """
    passing = [
        (prop, calls.specification)
        for prop, verdict in report.verdicts.items()
        if not (verdict.broken or prop.must_break)
        for calls in calls_read_by(prop)
        if calls.specification is not None
    ]
    if not passing or not _applies(report, bounds):
        return report
    deadline = math.inf
    if bounds.has_time_limit:
        deadline = time.perf_counter() + (bounds.seconds or 0) - seconds_used
    try:
        for prop, model in passing:
            notes = _guarded_notes(prop, model, report, bounds, deadline)
            verdict = replace(report[prop], notes=(*report[prop].notes, *notes))
            report = replace(report, verdicts={**report.verdicts, prop: verdict})
    except KeyboardInterrupt:
        return replace(report, stopped="interrupt")
    return report


def _applies(report: Report, bounds: Bounds) -> bool:
    if report.stopped in ("interrupt", "memory") or report.has_hung:
        return False
    if capabilities(bounds.by).has_schedule or is_of_suite(report.scenario):
        return False
    if not (report.worlds or report.runs) or "worlds" not in vars(report.scenario):
        return False
    tables = report.scenario.tables
    if tables.has_programs or tables.externals:
        return False
    return any(map(_may_give_up, _functions_of_clients(tables)))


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
            code = function.__code__
            pending += named_on_line(function, {*names_in(code), *code.co_freevars}, None)


def _may_give_up(function: FunctionType) -> bool:
    return has_timeout(function) or not _GIVING_UP.isdisjoint(names_in(function.__code__))


def _guarded_notes(
    prop: Property, model: SequentialObject, report: Report, bounds: Bounds, deadline: float
) -> list[Note]:
    """Return the notes on `prop`. An error or a limit gives one that says what is unknown."""
    seconds = min(_SECONDS_MIN + report.seconds, deadline - time.perf_counter())
    if seconds <= 0:
        return [_unknown("no time was left")]
    watchdog = Watchdog(seconds, bounds.memory_mib, _CALL_SECONDS)
    try:
        with suspended_watchdog(), children_stopped(), watchdog, interruptible():
            return _notes(prop, model, report, bounds)
    except KeyboardInterrupt:
        if watchdog.ended is None:
            raise
        why = "the time or the memory ran out"
    except HandlerDiffers:
        raise
    except HappysimError as error:  # Its runs may go deeper than the main search.
        why = str(error).partition("\n")[0]
    return [_unknown(why)]


def _unknown(why: str) -> Note:
    return info(f"whether a client retries a write was not checked: {why}")


def _notes(prop: Property, model: SequentialObject, report: Report, bounds: Bounds) -> list[Note]:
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
    found = _sample(Property(Sort.LINEARIZABLE, scenario, has_no_retry, prop.name), bounds)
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


def _sample(probe: Property, bounds: Bounds) -> Verdict | None:
    """Return the verdict on `probe`, if any, of a few runs like those that `bounds` allow."""
    scenario = probe.scenario
    can = capabilities(bounds.by)
    if not can.is_simulated:
        found = _searched(probe, bounds)
    elif can.for_replay is not None:
        policy = can.for_replay(_SIMULATED_RUNS)
        if in_one_process := capabilities(policy).in_one_process:
            policy = in_one_process()
        found = search(scenario, Bounds(by=policy), [probe], may_go_on=False)
    else:
        return None
    if found.stopped == "interrupt":
        raise KeyboardInterrupt
    return found.verdicts.get(probe)


def _searched(probe: Property, bounds: Bounds) -> Report:
    scenario = probe.scenario
    clients = scenario.tables.clients.named(Role.DECLARED, Role.RECORDING)

    def clients_are_up(world: World) -> bool:
        # A client that has restarted may well mean a new operation.
        return all(world[name].is_up for name in clients)

    may_crash = clients and scenario.tables.declared.faults.restarts
    price = step_price(scenario)
    work = min(SAMPLE_WORK, price * (bounds.max_worlds or SAMPLE_WORK))
    policy = short_runs(1, work, Reached())
    own = Bounds(
        max_depth=bounds.max_depth,
        max_worlds=work // price,
        within=both(bounds.within, clients_are_up if may_crash else None),
        by=policy,
        history=True,
        assuming=bounds.assuming,
    )
    (job,) = jobs_for([probe], own)
    return run_job(scenario, under_timing(scenario, job, policy), None)
