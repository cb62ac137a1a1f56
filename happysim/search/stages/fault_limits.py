"""The table of faults that are narrower than their names, and the notes in which a pass says so.

A row applies only if its limit can hide a violation of a property that has passed. A declared fault
that no run can have is a doubt.
`tests/search/stages/test_fault_limits.py` has protocols whose bugs lie beyond these limits.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import permutations
from typing import Any, NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.faults import DISK_BUDGETS, Faults
from happysim.model.note import Note, NoteKind, assumption, doubt, kind_of, unexplored
from happysim.spec.evidence_rule import doubt_in
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import UNINJECTED, is_of_suite
from happysim.step.script_process import ScriptProcess

# The `detail` of these notes.
FAULT_LIMIT = "fault limit"
# The budgets that a simulation uses only if it is given a fault of one of these classes. The rates
# of links also give drops and duplicates.
_CUTS = {"Partition", "Bridge", "Ring", "OneOfSplits"}
_SIMULATED_AS = {
    "crashes": {"Crash", "Wipe", "RollBack", "Restore", "Rot", "Misdirect", "Upgrade"},
    "partitions": _CUTS,
    "cuts": _CUTS,
    "drops": _CUTS,
    "duplicates": {"Echo"},
    "tears": {"TearWrites"},
    "lies": {"LyingSync"},
    "fills": {"FillDisk"},
    "wipes": {"Wipe"},
    "stales": {"RollBack"},
    "restores": {"Restore"},
    "rots": {"Rot"},
    "misdirects": {"Misdirect"},
    "resets": {"Reset"},
    "upgrades": {"Upgrade"},
}
# Programs get these only from the faults of a simulation. They have sockets and files of their own.
_OF_PROGRAMS = ("crashes", "partitions", "cuts")
# By the word in `Report.links`.
_BUDGET_OF_RATE = {"loses": "drops", "duplicates": "duplicates"}


class _Pass:
    """What decides whether a limit matters for the `passed` properties of `report`."""

    def __init__(self, report: Report, passed: Sequence[Property], policy: object) -> None:
        tables = report.scenario.tables
        self.faults = tables.declared.faults
        self.network = tables.network.name
        self.is_ordered = tables.declared.is_ordered
        self.connections_end = tables.tracks_connections
        self.nodes = tables.nodes
        self.has_links = len(tables.names) > 1
        self.has_scripts = any(isinstance(process, ScriptProcess) for process in tables.processes)
        # A simulation has network faults of its own, and programs have sockets and files.
        self.is_of_nodes = not tables.has_programs
        self.is_search = self.is_of_nodes and not report.is_simulated
        plans = getattr(policy, "faults", ()) if report.is_simulated else ()
        self.plans = (
            [getattr(plan, "fault", None) for plan in plans] if isinstance(plans, tuple) else []
        )
        self.is_simulated = report.is_simulated
        self.menu = getattr(policy, "drawn_faults", None) or ()
        self.draws_resets = getattr(policy, "has_usual_menu", False)
        self.policy = policy
        self.tables = tables
        timing = tables.declared.timing
        self.is_timed = self.is_search and timing is not None
        self.needs_progress = self.is_search and any(map(_is_about_progress, passed))
        # Otherwise any message may be late or lost anyway, which covers every partition.
        self.has_deadlines = self.is_timed and (tables.declared.must_arrive or self.needs_progress)

    def planned(self, name: str) -> list[Any]:
        """Return the simulated faults of the class `name`, which this layer cannot import."""
        return [fault for fault in self.plans if type(fault).__name__ == name]


def _faults_of_links(run: _Pass) -> set[str]:
    """Return the budgets whose faults may come from the rates of links, in a simulation."""
    policy = run.policy
    if getattr(policy, "arguments", None):  # Each run may have other links.
        return {"drops", "duplicates"}
    declared = (run.tables.topology.link(*pair) for pair in permutations(run.tables.names, 2))
    degraded = (getattr(fault, "link", None) for fault in (*run.plans, *run.menu))
    links = [link for link in (*declared, *degraded) if link]
    found = set()
    if getattr(policy, "loss_max", 0) or any(link.loss or link.corrupt for link in links):
        found.add("drops")
    if getattr(policy, "duplicate_max", 0) or any(link.duplicate for link in links):
        found.add("duplicates")
    return found


def _is_about_progress(prop: Property) -> bool:
    return prop.is_of_liveness or prop.sort is Sort.QUIESCENT or bool(recoveries_in(prop))


def _no_connection_resets(run: _Pass) -> bool:
    if run.network != "tcp" or not run.is_search:
        return False
    return (run.faults.blocks_links or run.connections_end) and not run.faults.resets


def _notices_are_prompt(run: _Pass) -> bool:
    can_end = run.faults.crashes or run.faults.resets
    return run.network == "tcp" and run.is_timed and bool(can_end)


def _partitions_are_complete(run: _Pass) -> bool:
    if not run.faults.partitions or run.faults.cuts or run.faults.splits:
        return False
    return run.has_deadlines or (run.needs_progress and run.faults.may_stay_cut)


def _clients_stay_connected(run: _Pass) -> bool:
    if partitions := run.planned("Partition"):
        return run.has_scripts and not any(partition.sides for partition in partitions)
    return run.faults.blocks_links and run.has_scripts and run.has_deadlines


def _last_messages_arrive(run: _Pass) -> bool:
    """Return whether a crash cannot lose a message. Otherwise its receiver's outage does that."""
    faults = run.faults
    has_loss = faults.drops or faults.partial_sends or faults.blocks_links
    if run.network != "unordered" or not run.needs_progress or has_loss:
        return False
    return bool(faults.crashes) and 0 < len(faults.crashable) < len(run.nodes)


def _some_never_pause(run: _Pass) -> bool:
    spares_nodes = 0 < len(run.faults.crashable) < len(run.nodes)
    return run.is_timed and bool(run.faults.pauses) and spares_nodes


def _unplanned(run: _Pass) -> list[str]:
    """Return the declared budgets for which a simulation has no fault."""
    if not (run.is_simulated and (run.is_of_nodes or capabilities(run.policy).is_simulated)):
        return []
    classes = [type(fault) for fault in (*run.plans, *run.menu)]
    if not all(cls.__module__.startswith("happysim.sim.faults") for cls in classes):
        return []  # A user's own fault may do anything.
    names = {cls.__name__ for cls in classes}
    if run.draws_resets:
        names.add("Reset")
    planned = {budget for budget, faults in _SIMULATED_AS.items() if faults & names}
    planned |= _faults_of_links(run)
    if run.is_ordered:
        planned.discard("duplicates")
    declared = {budget for budget in _SIMULATED_AS if getattr(run.faults, budget)}
    if run.network == "duplicating":
        declared.add("duplicates")
    if not run.is_of_nodes:
        declared.intersection_update(_OF_PROGRAMS)
    return [budget for budget in _SIMULATED_AS if budget in declared - planned]


def uninjected(declared: Faults, faults: Iterable[Any], is_ordered: bool) -> tuple[str, ...]:
    """Return the budgets of `declared` that none of the simulated `faults` of a suite injects."""
    names: set[str] = set()
    injected = set()
    for fault in faults:
        names.update(base.__name__ for base in type(fault).__mro__)
        if (link := getattr(fault, "link", None)) and link.loss:
            injected.add("drops")
    if is_ordered:
        names.discard("Echo")
    injected.update(budget for budget, classes in _SIMULATED_AS.items() if classes & names)
    return tuple(name for name in _SIMULATED_AS if getattr(declared, name) and name not in injected)


def _doubts_of_suite(run: _Pass, scenario: Scenario) -> Iterator[Note]:
    """Yield a doubt for each given fault that the suite of `scenario` lacks in all scenarios."""
    for budget in UNINJECTED.of(scenario.function):
        if budget == "tears" and not run.is_of_nodes:
            continue  # Programs tear their own files.
        text = f"no simulation of the suite has {budget}, although its faults= declares them"
        answer = "check that fault in a scenario of your own, and remove it from faults="
        yield doubt_in(scenario, unexplored(text, f"no {budget}"), answer, f"unused:{budget}")


def _doubts(run: _Pass, ignored_rates: Sequence[str]) -> Iterator[Note]:
    """Yield a doubt for each declared fault that no run can have."""
    for budget in _unplanned(run):
        text = f"the simulation has no {budget}, although Faults declares them"
        answer = "add that fault to its faults= or menu=, or remove it from Faults"
        yield doubt(unexplored(text, f"no {budget}"), answer, waiver=f"unused:{budget}")
    if run.planned("Echo") and run.is_ordered:
        note = unexplored("Echo does nothing on ordered links", "no echoes")
        yield doubt(note, "remove it, or use unordered()", waiver="unused:Echo")
    if run.is_simulated:
        return
    for rate in ignored_rates:
        budget = _BUDGET_OF_RATE[rate]
        text = f"a link {rate} messages, but a search has only the {budget} of Faults"
        answer = f"add {budget}=1 for that link"
        yield doubt(unexplored(text, f"no {budget}"), answer, waiver="unused:link-rates")


def _doubts_on_budgets(run: _Pass, scenario: Scenario) -> Iterator[Note]:
    """Yield a doubt for each budget that a search cannot use up, because it needs another."""
    if run.is_simulated:
        return
    for name, base in DISK_BUDGETS.items():
        wanted = getattr(run.faults, name)
        possible = getattr(run.faults, base)
        if possible < wanted < math.inf:
            text = f"only {possible} of {name}={wanted} can happen, because {base}={possible}"
            answer = f"write {base}={wanted}, or {name}={possible}"
            yield doubt_in(scenario, unexplored(text, f"too few {base}"), answer, f"unused:{name}")
    if run.faults.upgrades and not run.faults.restarts:
        note = unexplored(
            "no upgrade can happen, because it needs a crash and a restart", "no upgrades"
        )
        yield doubt_in(scenario, note, "allow one of each", "unused:upgrades")


def _upgrades_are_final(run: _Pass) -> bool:
    upgrades = run.faults.upgrades
    return bool(upgrades) and not any((node.name, node.kind) in upgrades for node in run.nodes)


class _Limit(NamedTuple):
    """The `text` of a note, and whether it `matters`.

    `{syncs}` is how far a disk can go back.

    A suite chooses its own faults, so it names a limit only if that `is_of_network`, which its user
    has chosen.
    """

    matters: Callable[[_Pass], object]
    text: str
    is_of_network: bool = False


_LIMITS = (
    _Limit(_no_connection_resets, "no connection is refused, reset or timed out (see resets=1)"),
    _Limit(
        _notices_are_prompt,
        "the notice of a lost connection takes no longer than a message",
        is_of_network=True,
    ),
    _Limit(_partitions_are_complete, "a partition is two-way, with two sides (cuts= has others)"),
    _Limit(_clients_stay_connected, "no partition cuts a client script off"),
    _Limit(
        lambda run: run.faults.duplicates and run.is_of_nodes and run.network == "ordered",
        "a duplicate comes right after its original (unordered() lets it come late)",
    ),
    _Limit(
        lambda run: run.faults.duplicates and run.is_timed and run.network == "unordered",
        "a duplicate comes within the latency of its original",
    ),
    _Limit(_last_messages_arrive, "a crash stops no message of its node (see partial_sends=1)"),
    _Limit(_some_never_pause, "only crashable nodes pause"),
    _Limit(lambda run: run.faults.tears and run.is_of_nodes, "only list elements are torn"),
    _Limit(
        lambda run: run.faults.lies and run.is_of_nodes and not run.faults.restores,
        "a lying disk loses at most {syncs} at a crash (restores=1 goes further back)",
    ),
    _Limit(
        lambda run: run.faults.rots and run.is_of_nodes,
        "a record rots only at a restart, to one other value, and fails its checksum",
    ),
    _Limit(
        lambda run: run.faults.misdirects and run.is_of_nodes,
        "only the last write before a restart is misdirected, within its list",
    ),
    _Limit(_upgrades_are_final, "no upgrade is rolled back (list the old class after the new)"),
)


def fault_limits_in(report: Report, policy: object) -> list[Note]:
    """Return the limits of faults that matter for the passes of `report`, and their doubts."""
    if "worlds" not in vars(report.scenario):
        return []
    asked = [prop for prop in report.verdicts if prop.sort is not Sort.NO_RAISE]
    passed = [
        prop
        for prop in asked or report.verdicts
        if not report[prop].broken and prop.sort is not Sort.REACHABLE
    ]
    if not passed:
        return []
    run = _Pass(report, passed, policy)
    syncs = count_of(run.faults.images_kept, "sync")
    is_users = not is_of_suite(report.scenario)
    notes = [
        assumption(limit.text.format(syncs=syncs), detail=FAULT_LIMIT)
        for limit in _LIMITS
        if (limit.is_of_network or is_users) and limit.matters(run)
    ]
    notes += _doubts_on_budgets(run, report.scenario)
    if not run.is_simulated and kind_of(run.tables.start_gap) is NoteKind.UNEXPLORED:
        note = unexplored("beside programs, no run crashes a node inside its first on_start")
        notes.append(doubt(note, "write Faults(start_crashes=False)"))
    # A suite spreads the faults over its scenarios, so one of those need not have them all.
    notes += _doubts(run, report.links) if is_users else _doubts_of_suite(run, report.scenario)
    return notes
