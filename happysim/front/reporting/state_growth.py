"""Diagnoses an infinite state space by finding the fields and channels that keep growing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from happysim.front.reporting.bound_offer import is_one_of_cases, offer_of
from happysim.model.node import Node
from happysim.model.note import NoteKind
from happysim.model.timer import DataTimer
from happysim.search.exhaustive.dict_order import dict_order_hint
from happysim.search.exhaustive.outlook import unbounded_sends
from happysim.search.state_sets.idle import is_checked_when_idle
from happysim.search.state_sets.obstacles import obstacle_of
from happysim.search.state_sets.quantity_names import classes_with, joined
from happysim.search.state_sets.sizes import Quantity
from happysim.search.vacuity.sources import attributes_read_by, is_users
from happysim.spec.bounded_proof import NO_PROOF, BoundedProof, bounded_proof_of
from happysim.spec.budget import budget_sample_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.step.local_step import NodeState, ScriptState
from happysim.step.process import NodeProcess, Process
from happysim.worlds.tables.tables import Tables

if TYPE_CHECKING:
    from happysim.front.reporting.growing_waits import Growing

# At most _STATES_MAX states are examined, in the order visited. Fewer than _STATES_MIN show no
# trend.
_STATES_MAX, _STATES_MIN = 20_000, 20
_PARTS = 4
# Of a node whose handlers wait, about so many states are examined, because that is slower.
_WAITING_STATES_MAX = 2_000
# The values of `Report.stopped` that an infinite state space can cause.
_OUT_OF_BUDGET = ("seconds", "memory", "worlds", "budget")


def needs_bound(report: Report) -> bool:
    """Return whether a limit has stopped the search of `report`, and that is not a pass."""
    is_sample = any(map(budget_sample_of, report.verdicts.values()))
    passes = is_sample or report.scenario.bounds.unknown_passes
    return report.stopped in _OUT_OF_BUDGET and not passes


def shown_proof(report: Report, prop: Property) -> BoundedProof | None:
    """Return the bound within which `prop` was proved, unless `prop` is vacuous."""
    if any(note.subject and note.kind is NoteKind.VACUOUS for note in report.notes_on(prop)):
        return None
    return bounded_proof_of(report[prop])


def proved_bound_in(report: Report) -> str:
    """Offer a bound within which the search of `report` has proved all its undecided properties.

    Returns an empty string if it has none.
    """
    proofs = {prop: proof for prop in report.undecided if (proof := shown_proof(report, prop))}
    if not proofs or len(proofs) < len(report.undecided) or is_of_suite(report.scenario):
        return ""
    if any(map(is_one_of_cases, proofs)):
        return ""
    if any(note.detail == NO_PROOF for prop in report.undecided for note in report[prop].notes):
        return ""
    advice = offer_of({prop: proof.condition for prop, proof in proofs.items()})
    text = f"{_queued_copies(report.scenario)}for a verdict of Holds, {advice}"
    if beyond := dict.fromkeys(name for proof in proofs.values() for name in proof.beyond):
        text += f"; that bound has no run for {joined([*beyond])}"
    return f"{text}; runs beyond a bound are only sampled"


def _queued_copies(scenario: Scenario) -> str:
    """Return the start of a hint if resent requests pile up in a callee that waits, or else ""."""
    if all(node.kind.happysim_routines is None for node in scenario.tables.nodes):
        return ""
    from happysim.front.reporting.growing_waits import resent_into  # noqa: PLC0415 - seldom needed

    callee = resent_into(scenario.tables)
    if callee is None:
        return ""
    return f"resend= queues copies without end, because each starts another run of {callee}; "


def growth_in(scenario: Scenario, properties: Sequence[Property] = ()) -> str:
    """Describe the part of the state of `scenario` that keeps growing, and how to bound it.

    Returns an empty string if nothing grows. The state space may then be large but finite.
    """
    if "worlds" not in vars(scenario):
        return ""  # The initial state was never built.
    if properties and all(each.liveness.is_synchronous for each in properties):
        return ""  # The search for dead states needs no bound, and one would hide stalls.
    tables = scenario.tables
    if tables.declared.timing is not None:
        return ""  # These states are those of the search that ignores time.
    if is_of_suite(scenario):
        return _growth_in_suite(scenario)
    why = _growth(scenario, tables, properties)
    if why:
        why += "; runs beyond a bound are only sampled"
    if why and any(each.sort is Sort.EVENTUALLY for each in properties):
        why += (
            ". A bound would hide a livelock in which it keeps growing: for a ballot or a "
            "term, give the property view=by_rank(...) instead"
        )
    return ". ".join(filter(None, [dict_order_hint(tables), why]))


def _growth_in_suite(scenario: Scenario) -> str:
    """Describe a growing field to the user of a suite, who cannot change its scenarios."""
    if scenario.bounds.unknown_passes or scenario.bounds.max_depth is not None:
        return ""  # The suite's own limits end the search.
    if fields := _growing_fields(scenario):
        return (
            f"{_grown(fields)}; if it is unbounded, let {fields[0][0]} stop at a "
            "limit, or end the search with --max-depth; bugs beyond a bound are not found"
        )
    return ""


def _grown(fields: Sequence[tuple[str, str, bool, int]]) -> str:
    clauses = []
    for kind, field, is_length, most in fields:
        what = "has reached length" if is_length else "has grown to"
        clauses.append(f"{kind}.{field} {what} {most}")
    return f"{joined(clauses)}, and each value is a new state"


def _growth(scenario: Scenario, tables: Tables, properties: Sequence[Property]) -> str:
    causes = []
    # Unlike the growth of a field, this is certain.
    if resent := next(unbounded_sends(scenario, scenario.bounds.constraint), None):
        choice, text = resent
        causes.append(
            f"`{choice}` can send {text} any number of times before it arrives, and each copy in "
            f"flight is a new state; {_remedy_for_resends(tables, properties)}"
        )
    if fields := _growing_fields(scenario):
        limits = []
        for kind, field, is_length, most in fields:
            value = f"len(each.{field})" if is_length else f"each.{field}"
            limits.append(f"all({value} <= {_bound(most)} for each in world.nodes({kind}))")
        advice = _remedy_for_field(scenario, fields[0][1], " and ".join(limits))
        causes.append(f"{_grown(fields)}; {advice}")
    elif waits := _growth_of_waits(scenario, tables, bool(resent)):
        causes.append(waits)
    if causes:
        return ". ".join(causes)
    for process, states in _in_order(tables):
        asked = [len(each.answers) for each in states if isinstance(each, ScriptState)]
        if _grows(asked):
            return (
                f"the client script {process.name} has made {asked[-1]} calls; if it never ends, "
                "limit it: for _ in range(2)"
            )
    for name, timer in _growing_timers(tables):
        return (
            f"the timer `{timer}` of {name} is set with ever larger data, and each value is a "
            "new state; if it is unbounded, set it only up to a limit, or write "
            "@bounded(max_depth=20)"
        )
    return ""


def _growth_of_waits(scenario: Scenario, tables: Tables, has_resends: bool) -> str:
    """Describe the calls, runs or locals that keep growing in nodes whose handlers wait."""
    found = _growing_waits(tables, has_resends)
    if not found:
        return ""
    # A loop that no bound can limit must be rewritten first.
    first = max(found, key=lambda part: (not part.condition, part.is_of_copies, found[part]))
    text = first.text.format(found[first])
    if not first.condition:
        return text
    limits = dict.fromkeys(part.condition.format(_bound(most)) for part, most in found.items())
    return f"{text}; if that is unbounded, {_advice(scenario, ' and '.join(limits))}"


def _growing_waits(tables: Tables, has_resends: bool) -> dict[Growing, int]:
    """Return the largest size of each part of the nodes' waits that keeps growing.

    If the model `has_resends` without a limit, two runs for one caller are evidence enough.
    """
    found: dict[Growing, int] = {}
    for process, visited in _in_order(tables):
        if not isinstance(process, NodeProcess) or process.kind.happysim_routines is None:
            continue
        from happysim.front.reporting.growing_waits import sizes_in  # noqa: PLC0415 - seldom needed

        states = [state for state in visited if not state.version]
        states = states[:: len(states) // _WAITING_STATES_MAX + 1]
        measured = [sizes_in(process.kind, state.fields, _measure) for state in states]
        for growing in dict.fromkeys(growing for sizes in measured for growing in sizes):
            series = [sizes.get(growing, 0) for sizes in measured]
            grows = has_resends if growing.is_of_copies else _grows(series)
            if grows:
                found[growing] = max(found.get(growing, 0), *series)
    return found


def _remedy_for_field(scenario: Scenario, field: str, condition: str) -> str:
    within = scenario.bounds.within
    if is_users(within) and field in attributes_read_by(within):
        return f"within= already reads `{field}`, so a tighter bound may help: `{condition}`"
    return f"if it is unbounded, {_advice(scenario, condition)}"


def _remedy_for_resends(tables: Tables, properties: Sequence[Property]) -> str:
    by_depth = "@bounded(max_depth=20)"
    # Duplicates would also reorder messages, which an ordered or causal network rules out.
    if tables.network.kind != "unordered":
        return f"let the sender give up after a few attempts, or write {by_depth}"
    duplicating = "World.of(..., network=duplicating()), where one copy stands for any number"
    # A sender that never stops is never quiescent.
    if any(obstacle_of(prop, tables) or is_checked_when_idle(prop) for prop in properties):
        return f"write {duplicating}, or {by_depth}"
    return f"the default strategy and state_sets() allow for that; else write {duplicating}"


def _advice(scenario: Scenario, condition: str) -> str:
    """Say how to limit the search of `scenario` to the states that satisfy `condition`."""
    home = scenario.function.__name__
    if scenario.bounds.within is not None:
        return f"extend the scenario's within= by `and {condition}`"
    where = f" above `def {home}`" if home.isidentifier() else ""
    if scenario.bounds != Bounds():  # A second decorator would replace the first.
        return f"add `within=lambda world: {condition}` to the @bounded{where}"
    return f"write @bounded(within=lambda world: {condition}){where}"


def _in_order(tables: Tables) -> Iterator[tuple[Process, list[Any]]]:
    """Yield each process with its local states, in the order in which the search found them.

    States that only random runs have found are left out.
    """
    for slot, process in enumerate(tables.processes):
        most = _STATES_MAX if isinstance(process, NodeProcess) else len(tables.states[slot])
        yield process, tables.states_seen(slot, most)


def _growing_timers(tables: Tables) -> Iterator[tuple[str, str]]:
    """Yield the node and the name of each timer whose payload keeps growing during the search."""
    for process, states in _in_order(tables):
        sizes: dict[str, list[int]] = {}
        for state in states[:_STATES_MAX]:
            if not isinstance(state, NodeState):
                continue
            for timer in state.timers:
                if isinstance(timer, DataTimer):
                    sizes.setdefault(timer.name, []).append(_measure(timer.data)[0])
        yield from ((process.name, timer) for timer, each in sizes.items() if _grows(each))


def _growing_fields(scenario: Scenario) -> list[tuple[str, str, bool, int]]:
    """Return the node fields that keep growing during the search, the largest first.

    Each is its class, its name, whether its size is a length or else its value, and the largest
    size.
    """
    found: dict[tuple[str, str, bool], int] = {}
    for process, visited in _in_order(scenario.tables):
        if not isinstance(process, NodeProcess):
            continue
        states = [each for each in visited[:_STATES_MAX] if isinstance(each, NodeState)]
        for at, name in enumerate(process.kind.happysim_fields):
            if name in process.kind.happysim_hidden:
                continue
            measured = [_measure(each.fields[at]) for each in states if not each.version]
            sizes = [size for size, _ in measured]
            if _grows(sizes):
                key = _class_name(scenario, process.kind, name), name, measured[-1][1]
                found[key] = max(found.get(key, 0), *sizes)
    return [(*key, found[key]) for key in sorted(found, key=lambda key: -found[key])]


def _class_name(scenario: Scenario, kind: type[Node], field: str) -> str:
    """Name the first class with `field` of `kind` that the module of `scenario` has a name for."""
    names = getattr(scenario.function, "__globals__", {})
    classes = classes_with(Quantity(kind, (field,), is_length=False))
    known = (base for base in classes if names.get(base.__name__) is base)
    return next(known, classes[0]).__name__


def _measure(value: Any) -> tuple[int, bool]:
    """Return the size of `value`, a field in its hashable form, and whether that is a length.

    The size of an integer is its value.
    """
    if isinstance(value, int):
        return value, False
    if isinstance(value, tuple) and value and isinstance(value[0], type):
        return (len(value) - 1) // (2 if value[0] is dict else 1), True
    return (len(value), True) if isinstance(value, str | bytes | tuple) else (0, False)


def _grows(sizes: list[int]) -> bool:
    """Return True if `sizes` keep growing: each quarter has a higher maximum than the last."""
    if len(sizes) < _STATES_MIN:
        return False
    part = len(sizes) // _PARTS
    most = [max(sizes[at * part : (at + 1) * part]) for at in range(_PARTS)]
    return all(before < after for before, after in pairwise(most))


def _bound(most: int) -> int:
    """Suggest a bound for a value that has reached `most`, small enough to search exhaustively."""
    return max(2, min(most // _PARTS, 5))
