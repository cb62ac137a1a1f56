"""`check_log`: runs the searches for an explanation of a log, and draws the verdict from them."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from happysim.conformance.mapping import (
    Entry,
    Log,
    LogError,
    LogMapping,
    Source,
    log_mapping,
    own_format,
)
from happysim.conformance.matching import arguments_of, handled_by
from happysim.conformance.names import Names
from happysim.conformance.ordering import Chain, decide_in_order
from happysim.conformance.search import Candidate, Search
from happysim.conformance.values import differences
from happysim.conformance.verdict import LogVerdict, shown
from happysim.content.garbage_collection import rare_collection
from happysim.model.external_control import children_stopped
from happysim.model.handlers import users_name
from happysim.model.node import own_fields
from happysim.model.timer import BEGIN, WAKE
from happysim.sandbox.annotations import signature
from happysim.sandbox.intercept import patched
from happysim.search.run_checker import checker_of
from happysim.spec.declarations.discovery import stated_in
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.property import Property, Sort, check_property
from happysim.spec.scenario import Scenario, ScenarioLike
from happysim.worlds.past import pasts_of
from happysim.worlds.world import World

MAX_STATES = 10_000
# The candidates among which the most similar step to an event is looked for.
_COMPARED = 32
# A mismatch among so many first events may be due to a missing start.
_EARLY = 10
_WARNINGS_MAX = 5
_LOST_LINE = (
    "if a crash can come between a step and its line, map each restart to two events: first "
    'Event(node, (*such_steps, "crash")), with unlogged="crash", and then the restart'
)
_TEXT = "map the text with log_mapping(text_key=...)"
_CHECKED = Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.MONITOR
Model = LogMapping | Property | ScenarioLike


@patched()
@children_stopped()
@rare_collection(100_000)
def check_log(
    model: Model,
    *logs: Source,
    max_states: int = MAX_STATES,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> LogVerdict:
    """Check that `logs` are a run of `model` that violates none of its invariants and monitors.

    The scenario's fault budgets apply, but not its `bounded` options or its `Timing`.

    Args:
        model: A `log_mapping`. If the lines have the keys of `Event`, it can also be a scenario, or
            one property.
        logs: Files of JSON lines, which may have prefixes and other text and be compressed with
            gzip, or lists of dicts. Only the order within each file and container is known.
        max_states: The most states that may explain the same events.
        seconds: The limit on wall-clock time.
        memory_mib: The limit on memory.

    Raises:
        LogError: If a log cannot be read or mapped, is past a limit (`happysim guide
            input-limits`), no line is an event, most events of a file are damaged, or the check
            ends at a name that no step of the model can have.
    """
    if isinstance(model, Property):
        model = log_mapping(model.scenario, properties=[model])
    mapping = model if isinstance(model, LogMapping) else log_mapping(model)
    (stated, others), limits = _stated(mapping), Limits(None, seconds, memory_mib)
    checked = [each for each in stated if each.sort in _CHECKED or each.sort.is_of_clients]
    scenario = mapping.scenario.afresh().keeping(e for p in checked for e in pasts_of(p.function))
    worlds = [*scenario.given_worlds.values()]
    files = [Log(e, f"log {n}") for n, e in enumerate(logs, 1)]
    if worlds[0].tables.has_programs:
        raise LogError(f"{scenario} runs programs; a log needs a model that is made of nodes")
    known = Names(worlds)
    known.check_unlogged(mapping.unlogged)
    if worlds[0].tables.has_waiting_handlers:  # No program logs a task's turn or a client's pause.
        mapping = replace(mapping, unlogged=mapping.unlogged | {WAKE, BEGIN})
    try:
        for log in files:
            log.read(mapping, worlds[0].tables.names, limits)
    except LimitReached:
        return LogVerdict("unknown", f"the log was not read: {limits.over()}", scenario)
    _require_events(files, mapping)
    worlds += _crashed_starts(scenario, files, mapping)

    def decide(chains: list[Chain]) -> LogVerdict:
        found = free = Search(chains, mapping, checked).run(worlds, max_states, limits)
        if found.is_complete:
            return _accepted(found, sum(log.mapped for log in files), scenario)
        if found.violations:
            free = Search(chains, mapping, [])
            free.reads = found.reads
            free.run(worlds, max_states, limits)
        return _failed(found, free, known, scenario)

    verdict = decide_in_order(files, mapping, decide)
    _withhold_pass_if_damaged(verdict, files)
    unread = ", ".join(log.name for log in files if log.is_text and not log.mapped)
    if verdict.holds and unread:
        verdict = LogVerdict("unknown", f"{unread} has no JSON; leave it out, or {_TEXT}", scenario)
    if mapping.function is not own_format:
        verdict._module = mapping.function.__module__
    _note_skipped_lines(verdict, files)
    skipped = [each.name for each in stated if each not in checked]
    if worlds[0].tables.declared.timing is not None:
        skipped.append("the Timing")
    _note_unchecked(verdict, skipped, others)
    return verdict


def _crashed_starts(scenario: Scenario, files: list[Log], mapping: LogMapping) -> list[World]:
    """Return the initial states after a crash in a first `on_start`, if `files` may begin so."""
    given = scenario.given_worlds
    crashed = [world for name, world in scenario.worlds.items() if name not in given]
    if "crash" in mapping.unlogged:
        return crashed
    crash_first = {
        entry.node
        for log in files
        for entry in log.entries
        if entry.names & {"crash", "restart"} and entry.previous <= {"start"}
    }
    return [
        world
        for world in crashed
        if all(node.is_up or node.name in crash_first for node in world.nodes())
    ]


def assert_log(model: Model, *logs: Source, **limits: Any) -> LogVerdict:
    """Call `check_log` in a test. Raises `AssertionError` with the report, unless it holds."""
    __tracebackhide__ = True
    if not (verdict := check_log(model, *logs, **limits)).holds:
        raise AssertionError(str(verdict))
    return verdict


def _require_events(files: list[Log], mapping: LogMapping) -> None:
    """Raise `LogError` if `files` have no events, or most of those in one are damaged."""
    events, unmapped = any(e.mapped for e in files), any(e.unmapped for e in files)
    one_line = f"write each event as one JSON object on one line, or {_TEXT}"
    for log in files:
        # A file may have nothing but the line that a kill has torn.
        if log.damaged > max(log.mapped, 1) or (log.is_text and not events):
            why = next(iter(log.warnings.values()), f"{log.name}: no line has a JSON object")
            raise LogError(f"{why}; {one_line}")
    if not events:
        why = "no line is an event; write a log_mapping" if unmapped else "the log is empty"
        if unmapped and mapping.function is not own_format:
            why = f"no line is an event, as the mapping returned none; check it, or {one_line}"
        raise LogError(f"{', '.join(log.name for log in files) or 'no file'}: {why}")


def _withhold_pass_if_damaged(verdict: LogVerdict, files: list[Log]) -> None:
    for log in files:
        if verdict.holds and log.damaged_lines:
            verdict.kind = "unknown"
            verdict.reason = (
                f"line {min(log.damaged_lines)} of {log.name} is damaged, and may hide a "
                "violation; repair or remove it"
            )


def _note_skipped_lines(verdict: LogVerdict, files: list[Log]) -> None:
    verdict.events = sum(log.mapped for log in files)
    verdict.unmapped = sum(len(log.unmapped) for log in files)
    for log in files:
        if log.unmapped:
            some = ", ".join(map(str, log.unmapped[:5])) + (", ..." if log.unmapped[5:] else "")
            count = f"{len(log.unmapped):,} of {len(log.unmapped) + log.mapped:,} lines"
            verdict.notes.append(f"{log.name}: {count} were not mapped or checked: {some}")
        elif not log.mapped:
            verdict.notes.append(f"{log.name} is empty")
        # A pass has no damaged line, and has checked those that were read by a guess.
        texts = verdict.notes if verdict.holds else verdict.warnings
        texts += [*log.warnings.values()][:_WARNINGS_MAX]
        if (more := len(log.warnings) - _WARNINGS_MAX) > 0:
            texts.append(f"{log.name} has {more:,} more such lines")


def _note_unchecked(verdict: LogVerdict, skipped: list[str], others: list[Property]) -> None:
    if skipped:
        verdict.notes.append(f"not checked on a log: {', '.join(skipped)}")
    if names := ", ".join(dict.fromkeys(each.name for each in others)):
        verdict.notes.append(f"not checked, being over other arguments: {names}; pass properties=")


def _stated(mapping: LogMapping) -> tuple[list[Property], list[Property]]:
    """Return the properties of `mapping`, and those that its scenario has with other arguments."""
    if mapping.properties is not None:
        return [*map(check_property, mapping.properties)], []
    make, own = mapping.scenario.function, _arguments(mapping.scenario)
    homes = (sys.modules.get(e.__module__) for e in (make, mapping.function))
    found = dict.fromkeys(prop for home in homes if home for _, prop in stated_in(home))
    alike = [each for each in found if each.scenario.function == make and not each.must_break]
    same = [each for each in alike if _arguments(each.scenario) == own]
    return same, [each for each in alike if each.name not in {prop.name for prop in same}]


def _arguments(scenario: Scenario) -> dict[str, Any]:
    parameters = signature(scenario.function).parameters
    return {name: each.default for name, each in parameters.items()} | dict(scenario.arguments)


def _accepted(search: Search, events: int, scenario: Scenario) -> LogVerdict:
    names = ", ".join(each.name for each in search.properties)
    count = f"{events:,} events"
    made = LogVerdict(
        "holds", f"{count} are a run of {scenario}; checked {names or 'no property'}", scenario
    )
    made._path = search.furthest[0].path()
    if others := ", ".join(each.name for each in search.violations):
        made.notes.append(f"another explanation of the log, or of its start, violates {others}")
    elif names and search.is_ambiguous:
        made.notes.append("the properties were checked on one explanation; there may be others")
    ran = {(e.step.node, e.step.kind, e.step.name) for e in made._path if e.step}
    is_used: dict[str, bool] = {}
    for node, kinds in made._path[0].world.node_classes.items():
        for kind, own in ((each, each.happysim_handlers) for each in kinds):
            messages = {each.__name__: name for each, name in own.messages.items()}
            tables = {"act": {e: e for e in own.actions}, "fire": own.timers, "deliver": messages}
            for way, table in tables.items():
                other = table.get("*") or table.get("Foreign")
                used = {table.get(name, other) for *at, name in ran if at == [node, way]}
                for each in filter(users_name, table.values()):
                    name = f"{kind.__name__}.{users_name(each)}"
                    is_used[name] = is_used.get(name, False) or each in used
    made.unexercised = [name for name, each in is_used.items() if not each]
    return made


def _failed(search: Search, free: Search, known: Names, scenario: Scenario) -> LogVerdict:
    """Report why `search` is not complete. Raises `LogError` if a typo may be the cause."""
    for number, chain in enumerate(free.chains):
        reached = max((each.positions[number] for each in free.furthest), default=0)
        for entry in chain.entries[: reached + 1]:
            known.check_entry(entry)
    is_violation, matcher = free.level > search.level, free.matcher
    made = _violation(search, free, scenario) if is_violation else _mismatch(free, scenario)
    if unseen := ", ".join(known.undeclared(matcher.mapping.unlogged - matcher.seen_unlogged)):
        made.notes.append(f"no step of unlogged= was named {unseen}; check the spelling")
    return made


def _violation(search: Search, free: Search, scenario: Scenario) -> LogVerdict:
    """Report that `search` ends earlier than the one that is `free` of properties."""
    names, doubt = " or ".join(each.name for each in search.violations), _doubt(search)
    if not search.stopped:
        # Other violations may be on paths that later events rule out.
        checkers, search.violations = [*map(checker_of, search.properties)], {}
        again = (e._replace(checkers=checkers) for e in free.furthest[0].path())
        all(map(search.passes, again))
    prop, (message, candidate) = next(iter(search.violations.items()))
    reason = f"{'in one explanation, ' if doubt else ''}{prop.name} is violated"
    reason = f"{reason}: {message}" if message else reason
    made = LogVerdict("unknown" if doubt else "broken", reason, scenario)
    made._path, made.violated = candidate.path(), prop
    if entry := next((each.entry for each in reversed(made._path) if each.entry), None):
        made.file, made.line, made._written = entry.file, entry.line, entry.written
    if doubt:
        made.notes.append(f"no explanation without a violation was found, but {doubt}")
    elif search.is_ambiguous:
        made.notes.append(f"every explanation of the log violates {names}")
    return made


def _mismatch(search: Search, scenario: Scenario) -> LogVerdict:
    found = (miss for each in search.furthest[:_COMPARED] for miss in _misses(search, each))
    best: dict[object, Any] = {}
    for rank, *miss in sorted(found, key=lambda miss: miss[0]):
        best.setdefault((miss[0].file, miss[0].writer), (rank[2] == 0, *miss))
    (has_step, entry, candidate, reason, wrong, possible), *others = best.values()
    doubt = _doubt(search)
    made = LogVerdict("unknown" if doubt else "broken", doubt or reason, scenario)
    made.file, made.line, made._path = entry.file, entry.line, candidate.path()
    made._written = entry.written
    if search.stopped:  # The explanation may be among the candidates that were not tried.
        return made
    made._node, world = entry.node, candidate.world
    made.differences, made.possible, made.notes = [*wrong], possible, [reason] if doubt else []
    if not has_step and entry.node in world.node_classes:
        view = world[entry.node]
        fields = (f"{name}={shown(getattr(view, name))}" for name in own_fields(view))
        if own_fields(view):
            made.notes.append(f"{entry.node} has {', '.join(fields)}")
    is_allowed = any({"crash"} < each.names for chain in search.chains for each in chain.entries)
    if "restart" in entry.names | entry.previous and not is_allowed:
        made.notes.append(_LOST_LINE)
    if not entry.previous and search.level < _EARLY:
        made.notes.append(
            f"no earlier step of {entry.node or 'the model'} is logged; if the log starts in "
            "mid-run, use a whole one, or a scenario that starts in that state"
        )
    for _, waiting, _, why, *_ in others:
        home = waiting.writer.container or "its file"
        made.notes.append(f"{waiting.place} is the next in {home}: {why}")
    while others and made._path[1:] and getattr(made._path[-1].step, "node", "") != entry.node:
        made._path.pop()
    return made


def _misses(search: Search, candidate: Candidate) -> Iterator[tuple[Any, ...]]:
    """Yield the ways in which the next events fail in `candidate`.

    Each has a rank, the entry, the candidate, a reason, the differences and the possible steps. A
    file that waits for a message ranks last, because the sender's file may be what holds it up.
    """
    world, matcher = candidate.world, search.matcher
    for behind, (_, entry) in enumerate(search.next_entries(candidate)):
        event, deliveries = entry.event, {*handled_by(world, entry.node), "deliver", "answer"}
        waits = bool(event.source or entry.names & deliveries)
        for step, _, wrong, blamed in matcher.outcomes(world, entry):
            what = f"the result of `{step.choice}`" if step else "the state"
            reason = f"{what} differs in the model" if wrong else "the search ended here"
            yield (not wrong, behind, 0, len(wrong)), blamed or entry, candidate, reason, wrong, []
        what = f"`{entry.choice or ' or '.join(sorted(entry.names))}`"
        if event.source and not entry.choice:
            what += f" from {event.source}"
        if event.arguments:
            what += f" with {shown(event.arguments)}"
        reason = f"{entry.node or 'the model'} cannot take the step {what}"
        named = matcher.named(world, entry)
        reason += _guard_text(world, entry, bool(named))
        if event.arguments:
            for step in named[::-1]:
                if wrong := tuple(differences("arguments", event.arguments, arguments_of(step))):
                    nearest = f"{reason}; the nearest is `{step.choice}`"
                    yield (waits, behind, 1, len(wrong)), entry, candidate, nearest, wrong, []
        steps = matcher.steps(world, entry.node, ["restart"])
        possible = [str(e.choice) for e in sorted(steps, key=lambda e: e.name not in entry.names)]
        if "restart" in entry.names:
            reason += '; if crashes are not logged, pass unlogged="crash"'
        yield (waits, behind, 2), entry, candidate, reason, (), possible or ["(nothing)"]


def _guard_text(world: World, entry: Entry, has_other_values: bool) -> str:
    """Return what to add to the reason if the step of `entry` is an action with a false guard."""
    names = {entry.choice.what.partition("(")[0]} if entry.choice else entry.names
    for kind in world.node_classes.get(entry.node, ()):
        for name, action in kind.happysim_handlers.actions.items():
            if name in names and action.when and world[entry.node].is_up:
                if action.over or (action.arity and has_other_values):
                    return ": its guard is false, or over= lacks these values"
                return ": its guard is false"
    return ""


def _doubt(search: Search) -> str:
    """Return why `search` may have missed an explanation, or ""."""
    logs = dict.fromkeys(log for chain in search.chains for log in chain.logs)
    entries = search.chains[0].entries
    is_one_sequence = len(logs) == len(search.chains) == 1 and search.chains[0].is_in_file_order
    for log in logs:
        for line in [*log.doubts][:1]:
            if not search.stopped and (
                not is_one_sequence or line <= entries[max(search.level, 0)].line
            ):
                return f"line {line} of {log.name} may have been misread; repair or remove it"
    limits = " and ".join(sorted(search.matcher.limits))
    return search.stopped or (limits and f"{limits} ruled out a fault; allow more in the scenario")
