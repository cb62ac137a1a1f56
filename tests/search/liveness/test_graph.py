"""Compares both graphs with brute force, which tries every set of steps that could repeat."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import combinations
from random import Random
from typing import NamedTuple

from happysim.search.liveness.explorer import new_graph
from happysim.search.liveness.graph import ASKED, BEYOND, FAULT, HELD, HOT, OWED, STRONG, Graph
from properties.support.sizes import sized
from tests.support.kernels import kernel_fixture

kernel = kernel_fixture("reference")

Edge = tuple[int, int, int]  # from, to, label


class Case(NamedTuple):
    marks: list[int]
    flags: list[int]
    steps: list[list[tuple[int, int]]]
    starts: int
    asks_at_start: bool
    # For each label and then each variant: its base label, and the labels that it resets.
    paid: list[list[int]]

    def put_into(self, graph: Graph) -> Graph:
        for flags in self.flags:
            graph.add_label(flags)
        for base, *renews in self.paid[len(self.flags) :]:
            graph.add_variant(base, renews)
        for marks in self.marks:
            graph.add_world(marks)
        for steps in self.steps:
            graph.add_steps(steps)
        return graph

    def is_fair(self, worlds: set[int], edges: Sequence[Edge]) -> bool:
        """Apply the definition of fairness to a run that repeats exactly these forever."""
        for label, flags in enumerate(self.flags):
            offers = [
                [to for to, each in self.steps[at] if self.paid[each][0] == label] for at in worlds
            ]
            is_possible = any(to != HELD for here in offers for to in here)
            is_due = flags & OWED and is_possible and (flags & STRONG or all(offers))
            if is_due and all(label not in self.paid[each] for *_, each in edges):
                return False
        return True

    def waits(self, world: int, waited: object, label: int | None = None) -> bool:
        is_asked = self.asks_at_start and (label is None or self.flags[self.paid[label][0]] & FAULT)
        return bool(self.marks[world] & HOT and (waited or is_asked or self.marks[world] & ASKED))


def drawn(seed: int, worlds_max: int) -> Case:
    random = Random(seed)
    count, labels = random.randint(1, worlds_max), random.randint(1, 4)
    paid = [[label] for label in range(labels)]
    paid += [random.choices(range(labels), k=random.randint(2, 3)) for _ in range(seed % 3)]
    targets = [*range(count)] * 3 + [BEYOND, HELD]
    steps = [
        [(random.choice(targets), random.randrange(len(paid))) for _ in range(random.randint(1, 3))]
        for _ in range(count - (random.random() < 0.2))
    ]
    marks = random.choices([0, ASKED, HOT, HOT | ASKED], [1, 1, 7, 3], k=count)
    flags = random.choices([0, FAULT, OWED, OWED | STRONG], [1, 2, 8, 8], k=labels)
    return Case(marks, flags, steps, random.randint(1, min(2, count)), random.random() < 0.5, paid)


def is_tour(edges: Sequence[Edge]) -> bool:
    """Return whether one closed walk takes all of `edges`."""
    for pairs in ([(a, b) for a, b, _ in edges], [(b, a) for a, b, _ in edges]):
        reached = {edges[0][0]}
        for _ in pairs:
            reached |= {b for a, b in pairs if a in reached}
        if not all(reached.issuperset(pair) for pair in pairs):
            return False
    return True


def shortest_stem(case: Case) -> int | None:
    edges = {(at, *step) for at, steps in enumerate(case.steps) for step in steps if step[0] < HELD}
    hot = {at for at in range(len(case.steps)) if case.marks[at] & HOT}
    inner = [edge for edge in edges if hot.issuperset(edge[:2])]
    stays = {at for at in hot if case.is_fair({at}, [])}
    for size in range(len(inner), 0, -1):
        for some in combinations(inner, size):
            worlds = {edge[0] for edge in some}
            if not worlds <= stays and is_tour(some) and case.is_fair(worlds, some):
                stays |= worlds
    level = {(at, case.waits(at, False)) for at in range(case.starts)}
    for length in range(2 * len(case.marks)):
        if any(waits and at in stays for at, waits in level):
            return length
        level = {
            (to, case.waits(to, waits, label))
            for at, waits in level
            for source, to, label in edges
            if source == at
        }
    return None


def test_a_valid_lasso_is_found_exactly_if_brute_force_finds_one() -> None:
    cases = sized(1_000, 2_500)
    seen: Counter[str] = Counter()
    for seed in range(cases):
        case = drawn(seed, 5)
        found = case.put_into(new_graph()).lasso(case.starts, case.asks_at_start)
        assert (found and len(found[1])) == shortest_stem(case), seed
        seen["none" if found is None else "cycle" if found[2] else "end"] += 1
        if found is not None:
            here, stem, cycle = found
            waits, edges = case.waits(here, False), []
            for number, (world, place) in enumerate([*stem, *cycle]):
                assert world == here, seed
                assert waits or number < len(stem), seed
                here, label = case.steps[world][place]
                waits = case.waits(here, waits, label)
                edges.append((world, here, label))
            assert waits, seed
            assert not cycle or cycle[0][0] == here, seed
            assert case.is_fair({here, *(world for world, _ in cycle)}, edges[len(stem) :]), seed
    assert min(seen[each] for each in ("none", "cycle", "end")) > cases / 12


def test_both_implementations_find_the_same_paths_in_larger_graphs(kernel: str) -> None:
    for seed in range(sized(300, 1000) if kernel == "native" else 1):
        case = drawn(seed, 40)
        one, other = case.put_into(Graph()), case.put_into(new_graph())
        assert one.lasso(case.starts, case.asks_at_start) == other.lasso(
            case.starts, case.asks_at_start
        ), seed
        assert one.path(1, one.worlds - 1) == other.path(1, one.worlds - 1), seed
        assert (one.steps, one.count(HOT)) == (other.steps, other.count(HOT))
