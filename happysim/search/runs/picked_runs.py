"""Runs as a function of a list of small numbers, the *picks*, which Hypothesis draws and shrinks.

Each pick selects one step. As in the guided search, steps come in *bursts*: a trigger, such as a
timer or a fault, and then the steps that it causes within a random group of nodes. Messages to the
other nodes are left for later.

A pick selects by rendezvous hashing of the steps' texts, not by an index. So it keeps its step if
other steps are no longer enabled, because an earlier step, a node or a fault budget was removed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from hashlib import blake2b
from math import log
from typing import Any, NamedTuple

from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.model.message_class import message_class
from happysim.search.constrained_crashes import list_crashes_for
from happysim.search.timing.by_hand import next_steps, point_after
from happysim.search.timing.plans import Follower, Point
from happysim.spec.property import no_handler_raises
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World

# The weights of each group of steps. A run draws one for each group.
_WEIGHTS = {
    "burst": (2, 20, 20, 50),
    "event": (1,),
    "late": (0.1, 0.3, 1),
    "fault": (0.1, 0.5, 2),
    "repair": (0.3, 2),
    "idle": (0.01, 0.01, 0.3),
}
# The probabilities that a node takes part in a burst. A run draws one.
_MEMBER = (0.6, 0.6, 0.8, 1)
# The kinds of steps that join a burst if it has enabled them.
_CAUSED = (Kind.DELIVER, Kind.ACT, Kind.RESTART)


class _Option(NamedTuple):
    """An enabled step. `way` is its triple of `World.enabled`, or under a timing its result."""

    choice: Choice
    is_ignored: bool
    way: Any


class PickedRuns:
    """Makes the runs from `world`, an initial state of `scenario`.

    Steps are named by their text. Under a timing, a name has no clock readings, and ends with
    " late" for the last time at which the step is possible.
    """

    def __init__(self, world: World, scenario: Scenario) -> None:
        is_timed = world.tables.declared.timing is not None
        self.world, self._assuming = world, scenario.bounds.assuming
        no_raise = no_handler_raises(scenario)
        list_crashes_for(scenario.bounds.assumption, world.tables)
        rules = RunRules(RunKind.TIMED, scenario.bounds.assumption)
        self._follower = Follower(world, no_raise, rules) if is_timed else None
        self._first: Any = point_after(self._follower, ()).moment if self._follower else world

    def names(self, seed: int, picks: Iterable[tuple[int, str]]) -> list[str]:
        """Return the step that each of `picks` selects, until none is enabled or one raises.

        Each pick comes with the name of a step to take instead if it is enabled, or "".
        """
        weights = {group: _one_of(each, seed, group) for group, each in _WEIGHTS.items()}
        member, state, names = _one_of(_MEMBER, seed), self._first, list[str]()
        burst, known, moved, trigger = set[str](), set[str](), set[str](), (0, "")
        for pick, wanted in picks:
            if not (options := self._options(state)):
                break
            useful = {name for name, each in options.items() if not each.is_ignored}
            if names:
                for name in useful - known:
                    choice = options[name].choice
                    is_member = (
                        choice.node == trigger[1] or _unit(seed, trigger, choice.node) < member
                    )
                    if choice.kind in _CAUSED and is_member and not choice.crashing:
                        burst.add(name)
            burst &= useful
            groups = {n: "burst" if n in burst else _group_of(e, moved) for n, e in options.items()}
            group = min({*groups.values()}, key=lambda e: -log(_unit(seed, pick, e)) / weights[e])
            name = _picked({n: e for n, e in options.items() if groups[n] == group}, seed, pick)
            name = wanted if wanted in options else name
            if name not in burst:
                burst, trigger = set(), (pick, options[name].choice.node)
            names.append(name)
            moved.add(options[name].choice.node)
            state, known = self._after(state, options[name]), useful
        return names

    def schedule(self, names: Iterable[str]) -> Sequence[Choice]:
        """Return the run of the steps `names`, without those that are not enabled.

        A delivery falls back on a message of the same class, because removing an earlier step often
        changes the numbers in later messages.
        """
        state, taken = self._first, []
        for name in names:
            options = self._options(state)
            found = options.get(name) or options.get(name.removesuffix(" late"))
            if found is None and (wanted := Choice.parse(name)) and wanted.kind is Kind.DELIVER:
                like = (e for e in options.values() if _role(e.choice) == _role(wanted))
                found = next((each for each in like if not each.is_ignored), None)
            if found is not None:
                taken.append(found.choice)
                state = self._after(state, found)
        return self._follower.steps.schedule_of(state) if self._follower else taken

    def _options(self, state: Any) -> dict[str, _Option]:
        if state is None or getattr(state, "raised", None) is not None:
            return {}
        if self._follower is None:
            options = (_Option(e[0], is_ignored(e[2]), e) for e in state.enabled())
            return {str(e.choice): e for e in options if self._is_possible(state, e)}
        found: dict[str, _Option] = {}
        for (choice, _), after in next_steps(self._follower, state).items():
            if self._is_ruled_out(self._follower, state, after):
                continue
            name = str(replace(choice, reading=""))
            name = f"{name} late" if name in found else name
            found[name] = _Option(choice, after.is_ignored, after)
        return found

    def _is_possible(self, state: Any, option: _Option) -> bool:
        """Return whether the scenario's assumption allows the untimed step `option` in `state`."""
        if self._assuming is None:
            return True
        after = self._after(state, option)
        return after is None or self._assuming(after)

    def _is_ruled_out(self, follower: Follower, before: Any, after: Any) -> bool:
        """Return whether the assumption rejects the timed step from `before` to `after`."""
        if self._assuming is None or after.path is None or after.raised is not None:
            return False
        return follower.checked(Point(before), after) is None

    def _after(self, state: Any, option: _Option) -> Any:
        if self._follower is not None:
            return option.way
        return None if getattr(option.way[2], "raised", None) else state.take(*option.way)


def _unit(*key: object) -> float:
    """Hash `key` to a number above 0 and up to 1."""
    return (int.from_bytes(blake2b(repr(key).encode(), digest_size=4).digest()) + 1) / (1 << 32)


def _one_of(values: Sequence[float], *key: object) -> float:
    return values[int((1 - _unit(*key)) * len(values))]


def _group_of(option: _Option, moved: set[str]) -> str:
    """Return the group of `option` in `_WEIGHTS`. The nodes in `moved` have taken a step."""
    choice = option.choice
    if option.is_ignored or (choice.kind is Kind.CRASH and choice.node not in moved):
        return "idle"
    if choice.kind in REPAIRS or choice.kind is Kind.RESUME:
        return "repair"
    if choice.is_fault or choice.kind.is_timed:
        return "fault"
    return "late" if choice.source else "event"


def _picked(options: dict[str, _Option], seed: int, pick: int) -> str:
    """Select a sort of step, then a step, so that a sort with many variants is no more likely."""
    sorts = {name: _role(each.choice)[:2] for name, each in options.items()}
    sort = min({*sorts.values()}, key=lambda each: (_unit(seed, pick, each), each))
    return min((n for n in options if sorts[n] == sort), key=lambda n: _unit(seed, pick, n))


def _role(choice: Choice) -> tuple[str, str, str, str]:
    """Return the kind of `choice`, the name of its message, timer or action, and its route."""
    name = "" if choice.is_fault or choice.kind.is_timed else message_class(choice.what)
    return "crash" if choice.crashing else choice.kind.value, name, choice.source, choice.node
