"""Tests what a run needs by enumeration, in a small untimed model. It shares no code with the rule.

A *twin* of a run, for the need "A before B", is any run of the model in which

- A waits for B, and both may pass the steps of their process that lay between them;
- each process takes its other steps in their old order, and the processes interleave in any way.
  Only if none can go on like that does the first step that is possible go ahead;
- a message that the run never sent arrives at once, in any order with others of that kind;
- a timer or an action that the run never offered may come at any time.

For a fault, the twins leave that out instead. A twin ends when it can take no step of the run.

The need is true if there is a twin, no twin fails, and each can be continued without a fault or a
failure, up to a state in which nothing is left to do.

A step is known by its kind, its processes and its class. So no class may be sent twice on a link.
"""

from __future__ import annotations

from functools import cache
from typing import NamedTuple

from happysim import Choice


class Role(NamedTuple):
    kind: str
    source: str
    node: str
    name: str


def role_of(choice):
    return Role(choice.kind.value, choice.source, choice.node, choice.what.partition("(")[0])


def enabled(world):
    """Return each step by its role. `choices` would hide the deliveries that change nothing."""
    with world.tables.using_up(True):
        return {role_of(choice): choice for choice, _, _ in world.enabled() if not choice.crashing}


def successor(world, choice):
    with world.tables.using_up(True):
        return world.step(choice)


def deliveries(world):
    for node in world.nodes():
        for source, text in world.arriving(node.name):
            yield Role("deliver", source, node.name, text.partition("(")[0])


class Oracle:
    """Checks the needs of the run `schedule` from `world`, which violates the invariant `holds`."""

    def __init__(self, world, schedule, holds):
        self.world = world
        self.holds = cache(holds)
        self.enabled = cache(enabled)
        self.successor = cache(successor)
        self.can_rest = cache(self._can_rest)
        self.steps = [role_of(choice) for choice in schedule]
        self.seen = {*self.enabled(world), *deliveries(world)}
        for choice in schedule:
            world = successor(world, choice)
            self.seen |= {*self.enabled(world), *deliveries(world)}
        self.missing = sorted(deliveries(world))

    def objection(self, need):
        """Return why `need`, an item of the JSON output, is false. Return None if it is true."""
        if need["kind"] == "fault":
            return self._objection_to_fault(need["steps"])
        second = need["after"] or role_of(Choice.parse(need["delivery"]))
        return self._objection_to_order(need["before"], second)

    def has_need(self, faults):
        """Return whether the run needs an order at one process, or one of `faults`."""
        if any(self._objection_to_fault(fault["steps"]) is None for fault in faults):
            return True
        return any(self._objection_to_order(*pair) is None for pair in self._pairs())

    def _pairs(self):
        for first, one in enumerate(self.steps, 1):
            later = [*enumerate(self.steps, 1)][first:]
            for second, other in [*later, *zip(self.missing, self.missing, strict=True)]:
                if one.node == other.node and one != other and "drop" not in (one.kind, other.kind):
                    yield first, second

    def _objection_to_fault(self, numbers):
        steps = []
        for number, step in enumerate(self.steps, 1):
            if number not in numbers:
                steps.append(step)
            elif step.kind == "drop":
                steps.append(step._replace(kind="deliver"))
        return self._objection(steps, None, None)

    def _objection_to_order(self, first, second):
        """`first` is the number of a step. `second` is one too, or a message that never arrives."""
        if isinstance(second, int):
            return self._objection(self.steps, first - 1, second - 1)
        return self._objection([*self.steps, second], first - 1, len(self.steps))

    def _objection(self, steps, a, b):
        """Enumerate the twins that take `steps`, of which the one at index `a` waits for `b`."""
        earlier = [_awaited(steps, index, a, b) for index in range(len(steps))]
        todo = [(self.world, frozenset(), ())]
        visited = set()
        has_twin = False
        while todo:
            world, done, path = todo.pop()
            if (world, done) in visited:
                continue
            visited.add((world, done))
            if not self.holds(world):
                return f"a twin fails: {path}"
            now = self.enabled(world)
            new = [role for role in now if role not in self.seen and not now[role].is_fault]
            moves = [(role, None) for role in new if role.kind == "deliver"]
            if not moves:
                left = [at for at, role in enumerate(steps) if at not in done and role in now]
                ready = [at for at in left if earlier[at] <= done]
                if a is None or b in done:
                    ready = ready or left[:1]
                    has_twin |= not left
                    if not left and not self.can_rest(world):
                        return f"the failure is only put off: {path}"
                moves = [(steps[at], at) for at in ready]
                moves += [(role, None) for role in new if left]
            for role, at in moves:
                after = self.successor(world, now[role])
                todo.append((after, done if at is None else done | {at}, (*path, str(now[role]))))
        return None if has_twin else "there is no twin"

    def _can_rest(self, world):
        if not self.holds(world):
            return False
        choices = self.enabled(world).values()
        steps = [step for step in choices if not step.is_fault or step.kind.value == "restart"]
        return not steps or any(self.can_rest(self.successor(world, step)) for step in steps)


def _awaited(steps, index, a, b):
    """Return the indexes of the `steps` that have to precede the one at `index`."""
    found = {b} if index == a else set()
    for other in range(index):
        may_pass = a is not None and a <= other < index <= b and (other == a or index == b)
        if steps[other].node == steps[index].node and not may_pass:
            found.add(other)
    return found
