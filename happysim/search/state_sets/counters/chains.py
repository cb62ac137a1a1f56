"""Checks a property on counters, for every T at once.

Values on one side of T compare at random, so the search reaches many false violations. But a real
one is reached for every T. Its *shape* does not depend on T: the parts that the property has read,
without their sides, and the results of its comparisons. So let T be each of its counters in rising
order. Their sides then form a *chain*: the lowest are AT and the others HIGH, then those are LOW
and the next ones AT, and so on. Violations are an alarm only if those of one shape have a chain.

The tracked seeds join the parts that were read, because they often rule a chain out.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Sequence
from functools import partial
from typing import Any, NamedTuple

from happysim.model.counters.forks import Caller, Forks, Side, Unsupported, all_forks
from happysim.model.counters.frozen import without_sides
from happysim.sandbox.code_observer import CodeObserver
from happysim.search.runs import work as prices
from happysim.search.state_sets.counters.nodes import Counting
from happysim.search.state_sets.declined import Alarm
from happysim.spec.memoization.memoized_property import Evaluation, MemoizedProperty, are_local
from happysim.spec.property import Property
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The index of a world among the arguments, and the key of a part of it; see `Evaluation`.
_Read = tuple[Any, ...]
_Sides = tuple[Side, ...]
# The values of other parts, such as a history variable, may depend on T beyond their sides.
_OF_SHAPE = ("field", "status")
_MAY_FAIL = "it may be violated"


class _Violation(NamedTuple):
    """The `reads` and the `results` of a call that has failed, as far as T cannot change them."""

    reads: tuple[_Read, ...]
    results: tuple[bool, ...]


class _Log:
    """Logs the reads of the world with this `index` among the arguments, until the call fails."""

    def __init__(self, index: int, reads: list[_Read], forks: Forks) -> None:
        self._index = index
        self._reads = reads
        self._forks = forks

    def append(self, key: tuple[Any, ...]) -> None:
        if not self._forks.has_failed:
            self._reads.append((self._index, *key))


class ChainedProperty(MemoizedProperty):
    """`prop` on the states of `tables`. It fails for the state that completes a chain.

    Attributes:
        prop: The property.
        obstacle: Why it cannot be checked on these counters, or "".
    """

    def __init__(self, prop: Property, tables: Tables, counting: Counting) -> None:
        super().__init__(prop.name, prop.judge)
        self.prop = prop
        self.obstacle = ""
        self._domain = counting.domain
        self._observer = CodeObserver(counting.guard.examine)
        self._sides: defaultdict[Hashable, set[_Sides]] = defaultdict(set)
        # The frames of handlers that wait are in an order that depends on T.
        seeds = [seed for seed in counting.tracked if not seed.is_local]
        self._seed_fields = [
            ("field", tables.slot_of[node.name], seed.position)
            for node in tables.nodes
            for seed in seeds
            if seed.kind is node.kind
        ]

    def check_stateless(self) -> None:
        """Do nothing. The second witness checks the property on real states."""

    def _evaluate(self, worlds: tuple[World, ...]) -> Evaluation:
        self.evaluations += 1
        reads: list[_Read] = []
        try:
            calls = all_forks(self._domain, Caller.PROPERTY, partial(self._call, worlds, reads))
        except Unsupported as error:
            self.obstacle = Alarm(error)
            return self._result(_MAY_FAIL, reads)
        worlds[0].tables.surcharges.total += prices.COUNTER_CHECK * len(calls)
        violations = [violation for violation in calls if violation is not None]
        if not violations:
            return self._result(None, reads)
        of_seeds = tuple((len(worlds) - 1, *key) for key in self._seed_fields)
        has_chain = any(self._completes_chain(worlds, each, of_seeds) for each in violations)
        return self._result(_MAY_FAIL if has_chain else None, [*reads, *of_seeds])

    def _result(self, wrong: str | None, reads: Sequence[_Read]) -> Evaluation:
        keys = tuple(dict.fromkeys(reads))
        return Evaluation(wrong, are_local(keys), keys)

    def _call(
        self, worlds: tuple[World, ...], all_reads: list[_Read], forks: Forks
    ) -> _Violation | None:
        """Call the property with these `forks`, and add what it reads to `all_reads`."""
        reads: list[_Read] = []
        # From its first text on, its course may depend on T.
        prefixes: list[_Violation] = []

        def note_prefix() -> None:
            if not prefixes:
                prefixes.append(_Violation(tuple(dict.fromkeys(reads)), tuple(forks.results)))

        forks.on_text = note_prefix
        watched = [world.watched(_Log(index, reads, forks)) for index, world in enumerate(worlds)]
        try:
            passes = self._observer.run(self._passes_on, watched)
        except Unsupported:
            if not forks.has_failed:
                raise
        finally:
            all_reads += reads
        # Even the frozen form of T differs from that of an equal constant. A history variable of
        # a standard invariant keeps only values that `==` decides.
        has_frozen = bool(prefixes) and all(read[1] != "past" for read in reads)
        note_prefix()
        return prefixes[0] if forks.has_failed or has_frozen or not passes else None

    def _passes_on(self, worlds: Sequence[World]) -> bool:
        prop = self.prop
        prop.prepare()
        try:
            answer = prop.sandbox.run(prop.function, *worlds)
            is_pass = answer is True or answer is None
            return is_pass and prop.meaning(answer, prop.function, worlds) is None
        except AssertionError:
            return False
        except MemoryError:
            raise
        except Exception as error:
            raise Unsupported(f"the property may raise {type(error).__name__}") from error

    def _completes_chain(
        self, worlds: tuple[World, ...], violation: _Violation, of_seeds: tuple[_Read, ...]
    ) -> bool:
        if any(read[1] not in _OF_SHAPE for read in violation.reads):
            return True
        values = tuple(worlds[read[0]].mark(read[1:]) for read in (*violation.reads, *of_seeds))
        sides: list[Side] = []
        known = self._sides[violation, without_sides(values, sides)]
        if tuple(sides) in known:
            return False
        if has_chain([*known, tuple(sides)]):
            return True
        known.add(tuple(sides))
        return False


def has_chain(vectors: Collection[_Sides]) -> bool:
    """Return whether some order of the counters gives one of `vectors` for T at each of them."""
    # By the positions that are LOW: those that are LOW for the next T.
    steps: defaultdict[frozenset[int], list[frozenset[int]]] = defaultdict(list)
    for sides in vectors:
        steps[_positions(sides, Side.LOW)].append(_positions(sides, Side.LOW, Side.AT))
    count = len(next(iter(vectors)))
    reached = [frozenset[int]()]
    for low in reached:
        if len(low) == count:
            return True
        reached += [following for following in steps[low] if following not in reached]
    return False


def _positions(sides: _Sides, *wanted: Side) -> frozenset[int]:
    return frozenset(position for position, side in enumerate(sides) if side in wanted)
