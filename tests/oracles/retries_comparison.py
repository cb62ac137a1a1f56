"""Compares the lowering for retries with the real one, without the witness of the product.

A finished search must have seen all that real runs show: each combination of fields, each step
between two, each quiescent one, and each value of a history variable.
"""

import linecache
import random
import sys
from collections import Counter
from types import ModuleType

from happysim import Node, always, quiescent, step_always
from happysim.content.freeze import freeze
from happysim.invariants import Past
from happysim.model.node import own_fields
from happysim.model.waiting.retries.rules import Naming
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.retries.differences import difference_in
from happysim.search.state_sets.retries.lowering import Retries
from happysim.spec.scenario import Bounds

RUNS = 40
STEPS = 50
# The work for each naming.
WORK_MAX = SECOND // 2
SORTS = ("states", "steps", "quiescent", "past")


class Unsound(AssertionError):
    """A finished search lacks something that a real run has."""


def module_of(source):
    name = f"retrying_design_{len(sys.modules)}"
    file = f"<{name}>"
    linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    module = sys.modules[name] = ModuleType(name)
    exec(compile(source, file, "exec"), vars(module))
    return module


def fields_of(node):
    return node.is_up, *(freeze(getattr(node, name)) for name in own_fields(node.__class__))


def combination(world):
    return tuple(map(fields_of, world.nodes(Node)))


class Comparison:
    """The `scenario`, which takes options of `World.of`, and what its runs show of one `sort`."""

    def __init__(self, scenario, sort="states", states_max=1500):
        self.sort = sort
        self._states_max = states_max
        self.seen = set()
        self.tally = Counter()
        self._past = Past(frozenset(), lambda values, node: values | {node.memory})

        def unconfirmed():
            return scenario(allows=["unconfirmed-proofs", "unconfirmed-handlers", "state"])

        self.prop = self._recording(unconfirmed)
        self.real = self._of_real_runs()

    def _observe(self, world):
        if self.sort != "past":
            return combination(world)
        return combination(world), *(self._past.of(world, node) for node in world.nodes(Node))

    def _recording(self, scenario):
        def of_state(world):
            self.seen.add(self._observe(world))
            return True

        def of_step(before, after):
            self.seen.add((combination(before), combination(after)))
            return True

        if self.sort == "steps":
            return step_always(scenario)(of_step)
        if self.sort == "past":
            return always(scenario)(self._past.reader(of_state))
        return (quiescent if self.sort == "quiescent" else always)(scenario)(of_state)

    def _real_steps(self):
        """Yield the steps of a breadth-first search, and then those of some random runs."""
        (start,) = self.prop.scenario.with_new_tables().given_worlds.values()
        yield start, start
        queue = [start]
        known = {start}
        for world in queue:
            for choice in world.choices():
                after = world.step(choice)
                yield world, after
                if after not in known and len(known) < self._states_max:
                    known.add(after)
                    queue.append(after)
        rng = random.Random(1)
        for _ in range(RUNS):
            world = start
            for _ in range(STEPS):
                if choices := world.choices():
                    before, world = world, world.step(rng.choice(choices))
                    yield before, world

    def _of_real_runs(self):
        steps = self._real_steps()
        if self.sort == "steps":
            pairs = {(combination(before), combination(after)) for before, after in steps}
            return {(before, after) for before, after in pairs if before != after}
        worlds = {after for _, after in steps}
        if self.sort == "quiescent":
            worlds = {world for world in worlds if world.is_quiescent or world.is_terminal}
        return set(map(self._observe, worlds))

    def compare(self, namings=tuple(Naming)):
        """Raise `Unsound`, or count the outcome of the search with each of `namings`."""
        real = Prover(self.prop.scenario, [self.prop], Bounds())
        assert not difference_in(real.tables)
        for naming in namings:
            search = self._last_search(real, naming)
            is_finished = self.prop in search.proved
            self.tally["proofs"] += is_finished
            self.tally["proofs with crowds"] += is_finished and bool(search.lowering.places)
            self.tally["declined"] += bool(search.obstacle(self.prop))
            if is_finished and (missing := self.real - self.seen):
                raise Unsound(f"{naming}, {self.sort}: no {min(missing, key=repr)}")

    def _last_search(self, real, naming):
        lowering = Retries(naming)
        work = 0
        while True:
            self.seen.clear()
            search = real.lowered([self.prop], lowering)
            while search.is_active and lowering == search.lowering:
                if work + search.work >= WORK_MAX:
                    return search
                search.take_turn()
                lowering = lowering.corrected(search.graph)
            if not search.is_active:
                return search
            work += search.work
