"""Compares the search over sets of local states with `bfs()`, on one random protocol."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import pairwise
from random import Random
from typing import Any

import pytest

from happysim import (
    Property,
    Report,
    Verdict,
    World,
    always,
    bfs,
    linearizable,
    quiescent,
    reachable,
    step_always,
    together,
)
from happysim.errors import HandlerRaised
from happysim.invariants import converges, single_leader_per_term
from happysim.objects import Register
from happysim.proofs import bounded_proof_of, state_sets
from happysim.search import outside_bound
from happysim.search.convergence.endings import without_continuation
from happysim.search.interleaved.proof_turns import ProofTurns
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.property import Sort
from tests.oracles.models.families import FAMILIES
from tests.oracles.models.phased import Condition, condition
from tests.oracles.state_sets_evidence import claimed_facts, facts_outside
from tests.oracles.state_sets_modes import (
    BOTH,
    EXACT,
    FREE,
    LOOSE,
    TRIED,
    WORK_MAX,
    Record,
    limited,
)
from tests.support.without_doubts import explore

# A protocol with more states than this is searched with a limit on messages in flight instead.
STATES_MAX, IN_FLIGHT_MAX = 10_000, 3
# The same on ordered links, whose states are costlier.
ORDERED_STATES_MAX = 1_000
# Above this many combinations, the steps between them are not compared.
COMBINATIONS_MAX_FOR_STEPS = 60
# A light comparison has this many times fewer states, and less work.
LIGHT_DIVISOR = 3
# One of so many protocols gets every comparison.
THOROUGH_EVERY = 6
# The fields of each node, and then the history.
Combination = tuple[Any, ...]
_DECLINED = "state_sets() cannot check it, because "


class Disagreement(AssertionError):
    """The search has a wrong result."""


def value_of(node: Any, field: str) -> Any:
    value = getattr(node, field)
    return tuple(value) if field == "log" else value


class Case:
    """The protocol of `family` with this `seed`, and what `bfs()` finds out about it.

    If it `is_light`, all searches are shorter, and it compares only verdicts and bounded proofs.

    Attributes:
        is_whole: Whether `bfs()` visits all states, and needs no limit on messages in flight.
        is_ordered: Whether the links are ordered, so that no mode is exact.
        reached: The combinations that it has reached.
        tally: What has been compared.
    """

    def __init__(self, seed: int, family: str = "phased", is_light: bool = False) -> None:
        self.is_light = is_light
        self.seed = seed
        self.family = family
        self.protocol = FAMILIES[family](seed)
        self.is_ordered = self.protocol.network().kind == "ordered"
        self.scenario = self.protocol.scenario()
        self.within = condition(self.protocol.within)
        self.assuming = condition(self.protocol.assuming)
        self.tally = Counter(protocols=1)
        self.slice_work = Random(seed).choice([None, 50, 1000])
        self.is_whole = True
        self.reached, report = self.combinations(partial(self.by_bfs, history=True))
        if report.stopped == "worlds":
            self.is_whole = False
            self.reached, _ = self.combinations(self.by_bfs)
        self.properties = self.properties_over(self.scenario)
        self.expected = self.by_bfs(*self.properties)

    def require(self, is_true: object, *details: object) -> None:
        if not is_true:
            title = f"Case({self.seed}, {self.family!r})"
            raise Disagreement("\n".join(map(str, [title, self.protocol, *details])))

    # -- searches --------------------------------------------------------------------------------

    @contextmanager
    def limited(self, modes: str, work_max: int = WORK_MAX) -> Iterator[Record]:
        if self.is_light:
            work_max = min(work_max, WORK_MAX // LIGHT_DIVISOR)
        with limited(modes, work_max, self.slice_work, self.seed) as record:
            yield record
        self.tally += record.tally

    def search(self, *properties: Property, **options: Any) -> Report:
        scenario = properties[0].scenario if properties else self.scenario
        given = {"within": self.within, "assuming": self.assuming, "by": state_sets()}
        # With `past_exceptions`, an exception would end a search, and only a small one follow it.
        alone = {"beyond_bound": False, "past_exceptions": False}
        return explore(scenario, *properties, **alone | given | options)

    def by_bfs(self, *properties: Property, **options: Any) -> Report:
        within = options.pop("within", self.within)

        def has_few_messages(world: World) -> bool:
            return len(world.in_flight) <= IN_FLIGHT_MAX and (within is None or within(world))

        options["within"] = within if self.is_whole else has_few_messages
        states_max = ORDERED_STATES_MAX if self.is_ordered else STATES_MAX
        if not self.is_whole:
            states_max = min(states_max // 2, STATES_MAX // 10)
        if self.is_light:
            states_max //= LIGHT_DIVISOR
        return self.search(*properties, by=bfs(), max_worlds=states_max, **options)

    def is_inside(self, world: World) -> bool:
        return all(each(world) for each in (self.within, self.assuming) if each)

    def combination(self, world: World) -> Combination:
        fields = self.protocol.fields
        nodes = [tuple([value_of(node, field) for field in fields]) for node in world.nodes()]
        return *nodes, world.history if self.protocol.has_history else None

    def combinations(self, search: Callable[..., Report]) -> tuple[set[Combination], Report]:
        """Return the combinations on which `search` evaluates a goal that is never reached."""
        seen = set()

        @reachable(self.scenario)
        def records(world: World) -> bool:
            seen.add(self.combination(world))
            return False

        return seen, search(records)

    def steps(self, search: Callable[..., Report]) -> tuple[set[tuple[Combination, ...]], Report]:
        """Return the changes of a combination on which `search` evaluates a step property."""
        seen = set()

        @step_always(self.scenario)
        def records(before: World, after: World) -> bool:
            step = self.combination(before), self.combination(after)
            if step[0] != step[1] and self.is_inside(after):
                seen.add(step)
            return True

        return seen, search(records)

    # -- properties ------------------------------------------------------------------------------

    def properties_over(self, scenario: Callable[[], Any]) -> list[Property]:
        """Return random properties. Each names values that are reached, but maybe not together."""
        random = Random(self.seed)
        slots = range(len(self.protocol.rules))
        values = [sorted({each[slot] for each in self.reached}, key=str) for slot in slots]

        def pattern(size: int) -> Condition:
            wanted = []
            for slot in random.sample(slots, min(size, len(slots))) if self.reached else ():
                fields = list(zip(self.protocol.fields, random.choice(values[slot]), strict=True))
                wanted += [(f"n{slot}", *each) for each in random.sample(fields, 3)]
            return lambda world: all(value_of(world[e], field) == v for e, field, v in wanted)

        def declared(declare: Any, name: str, function: Callable[..., bool]) -> Property:
            function.__name__ = function.__qualname__ = name
            return declare(scenario)(function)

        def never(name: str, is_bad: Condition) -> Property:
            return declared(always, name, lambda world: not is_bad(world))

        source, target, late = pattern(2), pattern(1), pattern(2)
        limit, calls = random.randint(1, 4), random.randint(1, 2)
        properties = [
            never("pair", pattern(2)),
            never("all_nodes", pattern(4)),
            never("total", lambda w: sum(e.count + len(e.log) for e in w.nodes()) > limit),
            declared(reachable, "goal", pattern(3)),
            declared(step_always, "step", lambda a, b: not source(a) or target(a) or not target(b)),
            together(scenario, never("one", pattern(3)), never("two", pattern(2)), name="both"),
        ]
        if self.protocol.has_history:
            properties.append(linearizable(scenario, Register(0)))
            properties.append(never("calls", lambda w: late(w) and len(w.history.calls) < calls))
        unusual = [
            declared(quiescent, "ends", lambda w: not late(w)),
            never("messages", lambda w: late(w) and len(w.in_flight) > 1),
            never("budget", lambda w: late(w) and w.faults_left["crashes"] == 0),
            declared(step_always, "moves", lambda a, b: not (source(a) and source(b))),
        ]
        chosen = random.sample(properties, random.randint(2, len(properties)))
        if self.protocol.is_replicated:
            updates = random.choice([None, "act"])
            return [chosen[0], converges(scenario, value="kept", updates=updates)]
        if self.family == "voting" and random.random() < 0.5:
            leads = single_leader_per_term(scenario, term="count", leads=lambda e: e.phase == "c")
            return [leads]
        return chosen + [each for each in unusual if random.random() < 0.06]

    # -- comparisons -----------------------------------------------------------------------------

    def compare_sets(self, mode: str) -> None:
        """Compare the combinations that `mode` reaches."""
        with self.limited(mode):
            found, report = self.combinations(self.search)
        if report.complete:
            self._require_covered(f"{mode} sets", found, self.reached, mode)
            if mode == EXACT and not (self.is_whole or self.is_ordered):
                self._require_witness(found - self.reached)

    def compare_steps(self, mode: str) -> None:
        """Compare the steps that `mode` takes, if the protocol is small."""
        if len(self.reached) <= COMBINATIONS_MAX_FOR_STEPS:
            with self.limited(mode):
                found, report = self.steps(self.search)
            if report.complete:
                self._require_covered(f"{mode} steps", found, self.steps(self.by_bfs)[0], mode)

    def _require_covered(self, name: str, found: set[Any], wanted: set[Any], mode: str) -> None:
        self.require(found >= wanted, f"the {name} lack", [*wanted - found][:1])
        if self.is_whole and mode == EXACT and not self.is_ordered:
            self.require(found == wanted, f"the {name} also have", [*found - wanted][:1])
            self.tally[f"{name} equal"] += 1
        else:
            self.tally[f"{name} include"] += 1

    def _require_witness(self, combinations: set[Combination]) -> None:
        """Require a run to one of `combinations`, which the limited `bfs()` has not reached."""
        if combinations:
            wanted = Random(self.seed).choice(sorted(combinations, key=str))
            goal = reachable(self.scenario)(lambda world: self.combination(world) == wanted)
            with limited(EXACT, 4 * WORK_MAX):
                verdict = self.search(goal)[goal]
            self.require(verdict.holds, "no run leads to", wanted, verdict)
            self._require_replay(verdict)
            self.tally["witnesses beyond bfs"] += 1

    def compare_verdicts(self, modes: str) -> None:
        """Compare the verdicts of `state_sets()` with only `modes`."""
        with self.limited(modes) as record:
            report = self.search(*self.properties)
        self.compare_report(report, modes)
        for verdict in report.verdicts.values():
            if verdict.unknown:
                self._require_reason(verdict, report, modes)
        if record.work_at_bounds and modes not in (EXACT, LOOSE):
            self.compare_bounded_proofs(modes, Random(self.seed).choice(record.work_at_bounds))

    def compare_default(self) -> None:
        """Compare the verdicts of the default strategy, if all its searches begin at once."""
        with self.limited(BOTH), pytest.MonkeyPatch.context() as patch:
            if Random(self.seed).random() < 0.7:
                # Otherwise the breadth-first search would end first on most small protocols.
                patch.setattr(ProofTurns, "_share", lambda *_: 30)
            by = Portfolio(head_start=1, workers=1)
            report = self.search(*self.properties, by=by, max_worlds=STATES_MAX // 5)
        self.compare_report(report, "default")
        self.tally["default proofs by sets"] += "set" in report.reduction

    def compare_report(self, report: Report, name: str) -> None:
        """Compare the verdicts in `report`, and count them under `name`."""
        for prop, verdict in report.verdicts.items():
            expected = _verdict_like(prop, self.expected)
            if _has_run(verdict):
                self._require_replay(verdict)
                self.require(_has_run(expected) or not self._rules_out(prop), verdict, expected)
            elif not verdict.unknown:
                self.require(not _has_run(expected), name, verdict, expected)
                if self.is_whole and self.expected.complete:
                    self._require_same_proof(verdict, expected, name)
            if prop in self.properties:
                self.tally[f"{name} {type(verdict).__name__}"] += 1
                self._count_outcome(verdict, expected, name)
        for note in report.notes:
            if isinstance(note.detail, outside_bound.CutOff):
                self._require_true_cut_off(note, report)
        self.tally[f"{name} decided"] += not any(report[each].unknown for each in self.properties)

    def _count_outcome(self, verdict: Verdict, expected: Verdict, name: str) -> None:
        subject = "converges" if verdict.of.divergence else self.protocol.network().name
        if name not in (BOTH, FREE):
            return
        if _has_run(verdict):
            self.tally[f"{subject}: run replayed"] += 1
        elif not verdict.unknown:
            self.tally[f"{subject}: proved"] += 1
        elif "does not replay" in verdict.reason:
            truth = "true" if _has_run(expected) else "false"
            self.tally[f"{subject}: {truth} alarm dropped"] += 1

    def _rules_out(self, prop: Property) -> bool:
        """Return whether `bfs()` would have found a run for `prop`."""
        is_asked = prop in self.properties and self.expected.stopped != "worlds"
        return self.is_whole and (is_asked or self.expected.complete)

    def _require_same_proof(self, verdict: Verdict, expected: Verdict, name: str) -> None:
        self.require(type(verdict) is type(expected), name, verdict, expected)
        if verdict.holds and ((name == EXACT and not self.is_ordered) or expected.bounds):
            # Only a mode that adds runs may have cut a state that no run reaches.
            self.require(verdict.bounds == expected.bounds, name, verdict, expected)

    def _require_reason(self, verdict: Verdict, report: Report, modes: str) -> None:
        reason, prop = verdict.reason, verdict.of
        if not reason.startswith(_DECLINED):
            is_as_bfs = reason.startswith(("a handler raised", "not reached within"))
            is_unasked = prop.sort is Sort.NO_RAISE
            self.require(is_as_bfs or is_unasked or report.stopped == "worlds", verdict)
            return
        self.tally[f"{modes} declined: {reason.removeprefix(_DECLINED)}"] += 1
        if "does not replay" in reason and modes != LOOSE and not self.is_ordered:
            # A step may leave a constraint across nodes, and a network fault is not a step here.
            is_constrained = self.within or self.assuming
            may_fail = prop.name == "moves" or (prop.name == "step" and is_constrained)
            self.require(may_fail, modes, verdict)

    def _worlds_along(self, start: str, schedule: Sequence[Any]) -> list[World]:
        worlds = [self.properties[0].scenario.worlds[start]]
        for choice in schedule:
            worlds.append(worlds[-1].step(choice))
        return worlds

    def _require_replay(self, verdict: Verdict) -> None:
        """Take the steps of `verdict` one by one, and evaluate its property at the end."""
        prop, schedule = verdict.of, verdict.schedule
        if prop.sort is Sort.NO_RAISE:
            worlds = self._worlds_along(verdict.start, schedule[:-1])
            with pytest.raises(HandlerRaised):
                worlds[-1].step(schedule[-1])
        else:
            worlds = self._worlds_along(verdict.start, schedule)
            self.require(_is_decided_along(prop, worlds[-2:]), "it does not replay", verdict)
        if prop.divergence:  # Its continuation may leave the bound.
            del worlds[len(without_continuation(verdict).schedule) + 1 :]
        self.require(all(map(self.is_inside, worlds)), "it leaves the constraint", verdict)

    def _require_true_cut_off(self, warning: Any, report: Report) -> None:
        if warning.detail.steps is None:
            return
        (prop,) = [e for e in report.verdicts if e.name == warning.subject]
        *inside, last = worlds = self._worlds_along(*warning.detail)
        self.require(all(map(self.is_inside, inside)) and not self.within(last), warning)
        self.require(self.assuming is None or self.assuming(last), warning)
        self.require(_is_decided_along(prop, worlds[-2:]), warning)
        self.tally["warnings"] += 1

    def compare_bounded_proofs(self, modes: str, work: int) -> None:
        """Stop the search after `work`, and check each note "proved while ..." by `bfs()`."""
        with self.limited(modes, work) as record:
            report = self.search(*self.properties)
        proofs: dict[BoundedProof, list[Property]] = {}
        for prop, verdict in report.verdicts.items():
            if proof := bounded_proof_of(verdict):
                proofs.setdefault(proof, []).append(prop)
            self.tally["bounds too small"] += any("too small" in note for note in verdict.notes)
        for proof, proved in proofs.items():
            inside = self.by_bfs(*self.properties, within=condition(proof.condition))
            for prop in proved:
                verdict = _verdict_like(prop, inside)
                self.require(not verdict.broken, proof, verdict)
                self.tally["bounded proofs"] += 1
                self.tally["bounded proofs on ordered links"] += self.is_ordered
                self.tally["bounded proofs of converges"] += bool(prop.divergence)
                is_false = _verdict_like(prop, self.expected).broken
                self.tally["bounded proofs of false properties"] += is_false
            claimed = claimed_facts(record.provers[-1], proof, proved)
            missing = facts_outside(record.provers[-1], condition(proof.condition), claimed)
            self.require(not missing, proof, "does not contain", missing)
            self.tally["facts reached inside a bound"] += 0 if missing is None else len(claimed)

    def compare(self) -> Counter[str]:
        """Compare the sets and the verdicts, and for some seeds in all modes. Return `tally`."""
        self.tally["whole"] += self.is_whole
        self.tally["combinations"] += len(self.reached)
        if self.is_light:
            self.compare_verdicts(FREE)
            return self.tally
        is_thorough = self.seed % THOROUGH_EVERY == 0
        is_free = self.family == "voting" or (self.family != "phased" and self.seed % 2)
        if not self.protocol.is_replicated:
            self.compare_sets(FREE if is_free else EXACT)
        self.compare_verdicts(FREE if is_free else BOTH)
        if self.family == "phased" and self.seed % 2:
            self.compare_verdicts(FREE)
        if is_thorough and self.family == "phased":
            self.compare_sets(LOOSE)
            self.compare_verdicts(EXACT)
            self.compare_verdicts(LOOSE)
        if is_thorough:
            self.compare_steps(FREE if is_free else EXACT)
            self.compare_verdicts(TRIED)
            self.compare_default()
            self.tally["thorough"] += 1
        return self.tally

    def outcome(self, is_fresh: bool) -> list[str]:
        """Return all that a search reports, as text. If it `is_fresh`, no step is cached yet."""
        properties = self.properties_over(self.protocol.scenario()) if is_fresh else self.properties
        with self.limited(FREE if self.seed % 2 else BOTH) as record:
            report = self.search(*properties)
        counts = report.worlds, report.steps, report.depth, report.stopped
        lines = [f"seed {self.seed}: {counts}, work {[each.work for each in record.provers]}"]
        for verdict in report.verdicts.values():
            lines += [str(verdict), *verdict.notes]
            if _has_run(verdict):
                lines += map(str, verdict.schedule)
        return [*lines, *report.warnings]


def _verdict_like(prop: Property, report: Report) -> Verdict:
    """Return the verdict with the name of `prop`. Each search has its own `no_handler_raises`."""
    (verdict,) = [each for each in report.verdicts.values() if each.of.name == prop.name]
    return verdict


def _has_run(verdict: Verdict) -> bool:
    return getattr(verdict, "schedule", None) is not None


def _is_decided_along(prop: Property, worlds: list[World]) -> bool:
    """Return whether the end of `worlds` violates `prop`, or reaches it if it is a goal."""
    if prop.sort is Sort.STEP_ALWAYS:
        return any(prop.judge(*step) is not None for step in pairwise(worlds))
    if prop.sort is Sort.QUIESCENT and not prop.applies_to(worlds[-1]):
        return False
    return prop.judge(worlds[-1]) is not None
