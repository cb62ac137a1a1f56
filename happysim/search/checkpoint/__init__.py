"""Checkpoints: resume an interrupted exhaustive search, possibly in another process.

A search resumes if the current code gives the same results, whatever its text:

- Every cached local step is run again and must have the same effect.
- Properties are not evaluated again if no module has changed. Otherwise the properties and the
  `within` constraint are evaluated on everything that they saw, and must give the same answers.

Only the way that happysim builds states from local steps (networks, fault budgets, quiescence) is
trusted. A change to that must add a key to the head, so that older files start over.

Version 1 does not record what the properties saw, so it requires the user's modules to be
unchanged. happysim's own modules may differ.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from happysim.content.snapshots.snapshot import snapshots_in
from happysim.errors import CheckpointError
from happysim.model.client_role import Role, is_waiting_client
from happysim.search import evaluation_journal
from happysim.search.checkpoint.destination import Destination
from happysim.search.checkpoint.file import read_head
from happysim.search.checkpoint.findings import findings_as_data, restore_findings
from happysim.search.checkpoint.module_digests import digests_of_modules
from happysim.search.property_checker import PropertyChecker, reads_messages
from happysim.spec.constraint import parts_of
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.step.local_step import NodeState
from happysim.worlds.tables.journal import (
    HasCrashPoints,
    digest_of,
    fault_states_as_data,
    fault_states_from_data,
    redo,
)
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class LacksSteps(CheckpointError):
    """The checkpoint's release omitted steps that this search needs. The message names them."""


@dataclass(frozen=True)
class SearchIdentity:
    """Identifies the search of a checkpoint. No other search can resume from it."""

    scenario: Scenario
    properties: Sequence[Property]
    within: Callable[[World], bool] | None
    max_depth: int | None
    memory: str
    history: bool

    def as_data(self) -> dict[str, Any]:
        """Return the settings that must match, as JSON data with readable keys."""
        worlds = self.scenario.worlds
        tables = self.scenario.tables
        lossy = ", ".join(sorted(tables.faults.droppable))
        within, assuming = parts_of(self.within)
        constraint = None if within is None else getattr(within, "__qualname__", "within")
        if assuming is not None:
            constraint = f"{constraint}, assuming {getattr(assuming, '__qualname__', 'a function')}"
        return {
            "scenario": f"{self.scenario.name}, {self.scenario}",
            "first worlds": {name: world.digest() for name, world in worlds.items()},
            "network": tables.network.name + (lossy and f", with drops between {lossy}"),
            "properties": [f"{prop.sort.value} {prop.name}" for prop in self.properties],
            "within": constraint,
            "max_depth": self.max_depth,
            "memory": self.memory,
            "history": self.history,
        }


@dataclass
class Checkpointer:
    """The callbacks that a kernel uses to write a checkpoint; see `contract.Checkpointer`."""

    destination: Destination
    every: float
    search: SearchIdentity
    checker: PropertyChecker
    tables: Tables
    # See `Bounds`.
    all_crashes: bool = False
    # Why the last checkpoint could not be written, or empty if it was.
    trouble: str = ""
    modules: dict[str, str] = field(default_factory=lambda: digests_of_modules({}))
    _digests: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._identity = self.search.as_data()

    @property
    def path(self) -> str:
        """The file that the kernel writes."""
        return str(self.destination.draft)

    def head(self, worlds: int) -> bytes:
        """Return the checkpoint's header as JSON, for a search that has visited `worlds` states."""
        journal = self.tables.journal
        for entry in journal[len(self._digests) :]:
            self._digests.append(digest_of(self.tables, entry))
        # A property may have loaded a module.
        self.modules = digests_of_modules(self.modules)
        head = {
            "search": self._identity,
            "modules": self.modules,
            "journal": journal,
            "digests": self._digests,
            "ledgers": fault_states_as_data(self.tables),
            "findings": findings_as_data(self.checker, worlds),
            "judged": evaluation_journal.as_data(self.tables, self.checker.journaled),
            "uses_up": self.tables.uses_up,
            "crash_points": True,
            "wakes": True,
            "globals": True,
            "last_level": True,
            "exact_faults": True,
            "outages": self.tables.loses_in_outages,
            "whole_checks": True,
            "all_crashes": self.all_crashes,
            "constrained": sorted(self.tables.constrained),
            "quiescent": self.checker.quiescent_worlds,
            "waiting": self.checker.waiting_worlds,
        }
        return json.dumps(head).encode()

    def written(self, trouble: str) -> None:
        """Record the result of a write: `trouble` is the error, or empty on success."""
        self.trouble = trouble
        try:
            self.destination.take_draft()
        except OSError as error:
            self.trouble = str(error)
            self.destination.draft.unlink(missing_ok=True)


@dataclass(frozen=True)
class Checkpoint:
    """A checkpoint file that was read: its JSON `head`, and the offset `start` of its states."""

    path: str
    head: dict[str, Any]
    start: int

    @property
    def history(self) -> bool:
        """Whether the clients' history was part of a world."""
        return bool(self.head["search"].get("history"))

    @property
    def uses_up(self) -> bool:
        """Whether delivering an ignored message was a step. Format version 1 left it in flight."""
        return bool(self.head.get("uses_up"))

    @property
    def all_crashes(self) -> bool:
        """See `Bounds`. A checkpoint without this setting has it off."""
        return bool(self.head.get("all_crashes"))

    @property
    def constrained(self) -> frozenset[str]:
        """See `Bounds`. An older checkpoint lacks this setting."""
        parts = self.head.get("constrained")
        return frozenset(map(str, parts)) if isinstance(parts, list) else frozenset()

    def restore(self, to: Checkpointer) -> None:
        """Load this checkpoint's cached steps and findings into the search that `to` belongs to.

        Raises `CheckpointError` if the checkpoint belongs to another search, or if the code now
        behaves differently.
        """
        try:
            self._redo(to)
            self._restore(to)
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            raise CheckpointError(f"{self.path}: its header is inconsistent: {error}") from None
        except LacksSteps:
            raise
        except CheckpointError as error:
            if isinstance(error, HasCrashPoints) and "all_crashes" not in self.head:
                raise LacksSteps("the crashes inside handlers") from None
            if isinstance(error, HasCrashPoints) and to.tables.constrained - self.constrained:
                raise LacksSteps("the crashes that the state constraint hid") from None
            raise CheckpointError(f"{self.path}: {error}") from None
        with to.tables.using_up(self.uses_up):
            if to.tables.hides_messages and self._has_read_messages(to):
                raise LacksSteps("the steps that only change the messages in flight")

    def _has_read_messages(self, to: Checkpointer) -> bool:
        """Return whether a property or `within` has read the messages in flight."""
        if "judged" not in self.head:  # Version 1 did not record that, so assume the worst.
            return to.search.within is not None
        results = (each for prop in to.checker.journaled for each in prop.results.values)
        return any(reads_messages(each.reads) for each in results)

    def _compare(self, to: Checkpointer, *, has_other_starts: bool = False) -> None:
        """Raise `CheckpointError` for the first setting in which the two searches differ."""
        theirs, ours = dict(self.head["search"]), to.search.as_data()
        if "files" in theirs:
            _compare_files(theirs.pop("files"), to.modules)
            del ours["network"]
        if "exact_faults" not in self.head:
            given = to.search.scenario.given_worlds
            ours["first worlds"] = {name: ours["first worlds"][name] for name in given}
        if theirs.keys() != ours.keys():
            raise CheckpointError("its header does not identify the search")
        if has_other_starts:
            del ours["first worlds"]
        # A checkpoint without `last_level` may lack the queued states at the limit on depth.
        if "last_level" in self.head and _is_deeper(ours["max_depth"], theirs["max_depth"]):
            del ours["max_depth"]
        for what, value in ours.items():
            # Compare as text, because the order of the initial states matters too.
            if json.dumps(theirs[what]) != json.dumps(value):
                raise CheckpointError(
                    f"it belongs to another search; {what}: {_short(theirs[what])}, "
                    f"and here {_short(value)}"
                )

    def _redo(self, to: Checkpointer) -> None:
        """Compare the two searches, and run the cached steps again."""
        entries = [(int(a), int(b), int(c), int(d)) for a, b, c, d in self.head["journal"]]

        def attempt(given: Checkpointer) -> None:
            self._compare(given)
            redo(given.tables, entries, self.head["digests"])

        if "whole_checks" not in self.head and (lacking := _left_out(to, self.head)):
            self._compare(to, has_other_starts=True)
            raise LacksSteps(lacking)
        # No local step shows a loss in an outage, so the digests do not either.
        sees_losses = self.uses_up or to.checker.judges_quiescence or to.checker.judges_steps
        if sees_losses and to.tables.loses_in_outages != bool(self.head.get("outages")):
            self._compare(to)
            if self.head.get("outages"):
                raise CheckpointError("it belongs to another search, whose outages lose messages")
            raise LacksSteps("the losses of messages in an outage")
        scenario = to.search.scenario
        if "exact_faults" not in self.head and len(scenario.given_worlds) < len(scenario.worlds):
            self._compare(to)
            raise LacksSteps("the crashes inside a first on_start")
        if "wakes" not in self.head and to.tables.has_waiting_handlers:
            # A checkpoint without `wakes` has handlers that go on in the step that wakes them.
            # They also save other locals, which the digests do not show.
            old = replace(to.search.scenario, has_old_wakes=True)
            self._compare(replace(to, search=replace(to.search, scenario=old)))
            raise LacksSteps("the exact steps of handlers that wait")
        try:
            attempt(to)
        except CheckpointError:
            if "globals" not in self.head and _holds_globals(to.tables):
                # In a checkpoint without `globals`, an adopted object holds copies of them.
                self._compare(to)
                raise LacksSteps("the identity of objects from globals") from None
            if "exact_faults" not in self.head and (lacking := _finer_faults(to.tables)):
                self._compare(to)
                raise LacksSteps(lacking) from None
            if "all_crashes" in self.head:
                raise
            # Without `all_crashes`, an adopted object's monotonic clock may show the time of day.
            old = replace(to.search.scenario, has_old_clocks=True)
            attempt(replace(to, search=replace(to.search, scenario=old), tables=old.tables))
            raise LacksSteps("a monotonic clock that differs from the wall clock") from None

    def _restore(self, to: Checkpointer) -> None:
        head, tables, checker = self.head, to.tables, to.checker
        fault_states_from_data(tables, head["ledgers"])
        restore_findings(checker, head["findings"])
        checker.quiescent_worlds = int(head["quiescent"])
        checker.waiting_worlds = int(head.get("waiting", 0))
        if "judged" in head:
            changed = not head["modules"].items() <= to.modules.items()
            # Only an evaluation shows whether a property looks inside a random id.
            has_ids = any(process.site.ids.are_drawn for process in tables.processes)
            evaluation_journal.restore(
                tables, checker.journaled, head["judged"], reevaluate=changed or has_ids
            )


def _is_deeper(ours: int | None, theirs: int | None) -> bool:
    """Return whether the limit on depth `ours` allows more than `theirs`. None is no limit."""
    return theirs is not None and (ours is None or ours > theirs)


def _left_out(to: Checkpointer, head: dict[str, Any]) -> str:
    """Name what the search of `to` checks, but a `head` without `whole_checks` may not have."""
    tables = to.tables
    recording = tables.clients.named(Role.RECORDING)
    if any(node.name in recording and is_waiting_client(node.kind) for node in tables.nodes):
        return "the pauses before host.invoke"
    pasts = () if tables.pasts is None else tables.pasts.pasts
    if any(tables.has_prefix or past.is_active is not None for past in pasts):
        return "a part of the nodes' past"
    of_ends = (prop for prop in to.search.properties if prop.sort is Sort.QUIESCENT)
    has_quiescent = any(not (prop.is_of_deadlock or prop.divergence) for prop in of_ends)
    if has_quiescent and (head.get("waiting") or tables.faults.may_stay_cut):
        return "the states in which a client or a message waits forever"
    return ""


def _reorders_writes(tables: Tables) -> bool:
    """Return whether a node has had unsynced writes that a crash may lose in any order."""
    states = (state for numbering in tables.states for state in numbering.values)
    return any(isinstance(state, NodeState) and state.losses for state in states)


def _finer_faults(tables: Tables) -> str:
    """Name outcomes of faults in `tables` that a checkpoint without `exact_faults` lacks."""
    if _reorders_writes(tables):
        return "the crashes that lose writes out of order"
    if tables.spares_links and (tables.faults.crashes or tables.faults.fills):
        return "the messages that outlive their sender"
    if tables.has_flushing_objects:
        return "the crashes between the flushes of a start"
    return ""


def _holds_globals(tables: Tables) -> bool:
    """Return whether an adopted object in `tables` has kept the identity of one of its parts."""
    states = (state for numbering in tables.states for state in numbering.values)
    fields = (state.fields for state in states if isinstance(state, NodeState))
    snapshots = (snapshot for frozen in fields for snapshot in snapshots_in(frozen))
    return any(snapshot.held or snapshot.aliases for snapshot in snapshots)


def _compare_files(theirs: dict[str, str], ours: dict[str, str]) -> None:
    """Raise `CheckpointError` if a user's module changed since a version 1 checkpoint was written.

    `theirs` has the checkpoint's digests by module name, and `ours` the current ones. Version 1
    lists a property that happysim generates, such as `linearizable`, under the name of the user's
    module but with the digest of happysim's module.
    """
    own = {digest for name, digest in theirs.items() if name.partition(".")[0] == "happysim"}
    for name, digest in theirs.items():
        if digest not in own and digest != ours.get(name):
            raise CheckpointError(
                f"{name} has changed since the checkpoint was written; start a new search"
            )


def _short(value: Any) -> str:
    text = str(value)
    return text if len(text) < 100 else f"{text[:97]}..."


def read(path: str) -> Checkpoint:
    """Read the checkpoint at `path`. Raises `CheckpointError` if it is not one, or is damaged."""
    return Checkpoint(path, *read_head(path))
