"""A naive search without caches: an independent oracle for results, and a baseline for speed.

It runs the protocol classes directly. A state holds live node objects. A step copies the node that
acts, runs its handler on the copy, and appends the sent messages to a list of those in flight. A
set of canonical keys records the visited states.

It shares no code with the engine's tables, processes, worlds or kernels. It uses only the classes
that protocols are written with (Node, Script, Faults, History), and no code that compares states.
It has the obvious optimizations: a step copies only one node, immutable values are shared, and each
node's key is computed once.

A handler that iterates over a set sees the order of a plain set here, so it should sort.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from itertools import combinations
from typing import Any

from happysim.model.faults import Faults
from happysim.model.network import Delivery, ordered, unordered
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.spec.property import Property, Sort
from tests.oracles.naive.state import DOWN, NEW, Client, Local, Setup, State
from tests.oracles.naive.steps import Instead, acted, durable, ignored, lost_in_outages, successors


@dataclass
class Found:
    """The counts of a search: `worlds`, `steps` (also to visited states) and greatest `depth`.

    `broken` gives the fewest choices to a violation, by property name; for a `reachable` property
    the fewest choices to a witness. A handler that raised is a violation of `no_handler_raises`.
    """

    worlds: int = 0
    steps: int = 0
    depth: int = 0
    seconds: float = 0.0
    starts: int = 1
    quiescent: int = 0
    broken: dict[str, int] = field(default_factory=dict)

    @property
    def generated(self) -> int:
        return self.steps + self.starts


def start(
    *processes: Node | Script,
    faults: Faults | None = None,
    network: Delivery | None = None,
    symmetric: object = (),
) -> State:
    """Return the initial state. The arguments are those of `World.of`.

    `symmetric` is ignored, so every state is visited.
    """
    faults = faults or Faults()
    nodes = [each for each in processes if isinstance(each, Node)]
    made = {each.name: deepcopy(each) if isinstance(each, Node) else each for each in processes}
    peers = {
        node.name: tuple(
            other.name
            for other in nodes
            if other is not node and other.happysim_family is node.happysim_family
        )
        for node in nodes
    }
    names = tuple(made)
    network = network or unordered()
    setup = Setup(names, made, peers, faults, network.kind, splits(nodes, faults))
    setup = replace(setup, outlives_sender=network is ordered(), loses=network is unordered())
    locals_ = tuple(
        Client(each, (), False)
        if isinstance(each, Script)
        else Local(each, NEW, frozenset(), [durable(each)] if faults.unsynced_loss else [])
        for each in made.values()
    )
    state = State(setup, locals_, (), faults.budgets)
    early = []
    for node in nodes:
        started = list(
            acted(state, node.name, lambda node, host: node.on_start(host), budget=False)
        )
        if not faults.partial_sends:
            started = [(own, after) for own, after in started if own]
        # A start is left as a first step if it chooses, or may crash with partial sends.
        if len(started) == 1 and isinstance(started[0][1], State):
            state = started[0][1]
            early.append(node.name)
    return replace(state, setup=replace(setup, unstarted=locals_, early=tuple(early)))


def crashed_starts(first: State) -> list[State]:
    """Return the initial states like `first` in which early starts have crashed."""

    def starts(state: State, name: str, is_own: bool) -> list[State]:
        if state.local(name).status != NEW:
            return []
        made = acted(state, name, lambda node, host: node.on_start(host))
        return [after for own, after in made if own == is_own and isinstance(after, State)]

    setup = replace(first.setup, all_crashes=True)
    states = [State(setup, setup.unstarted, (), setup.faults.budgets)]
    for state in states if setup.faults.start_crashes else ():
        # On an ordered network, a crash loses what earlier starts have sent.
        for is_own in (False, True) if setup.network == "ordered" else (False,):
            states += [after for name in setup.early for after in starts(state, name, is_own)]
    found = [state for state in states if any(state.local(n).status == DOWN for n in setup.early)]
    for name in setup.early:
        found = [next(iter(starts(state, name, is_own=True)), state) for state in found]
    return list({state.key(True): state for state in found}.values())


def splits(nodes: list[Node], faults: Faults) -> tuple[frozenset[str], ...]:
    """Return each partition of `nodes` once, as the side without the first node."""
    names = frozenset(node.name for node in nodes)
    if faults.splits:
        sides = [frozenset(side) for side in faults.splits]
        first = nodes[0].name
        return tuple(dict.fromkeys(names - side if first in side else side for side in sides))
    rest = [node.name for node in nodes[1:]]
    sizes = range(1, len(rest) + 1)
    return tuple(frozenset(side) for size in sizes for side in combinations(rest, size))


@dataclass
class _Search:
    """One breadth-first search, with its visited set and its queue."""

    properties: tuple[Property, ...]
    within: Callable[[Any], bool] | None
    history: bool
    uses_up: bool
    found: Found
    seen: set[Any] = field(default_factory=set)
    queue: deque[tuple[State, int]] = field(default_factory=deque)

    def __post_init__(self) -> None:
        self.of_worlds = self.of(Sort.ALWAYS, Sort.REACHABLE, Sort.LINEARIZABLE)
        self.of_steps = self.of(Sort.STEP_ALWAYS)
        self.of_ends = self.of(Sort.QUIESCENT)

    def of(self, *sorts: Sort) -> list[Property]:
        return [each for each in self.properties if each.sort in sorts]

    def ask(self, properties: list[Property], choices: int, *states: Any) -> None:
        for each in properties:
            if each.name not in self.found.broken and each.judge(*states) is not None:
                self.found.broken[each.name] = choices

    def visit(self, state: State, depth: int) -> bool:
        """Visit `state` if it is new. Return False if it is outside the bounds."""
        key = state.key(self.history)
        if key not in self.seen:
            if self.within is not None and not self.within(state):
                return False
            self.seen.add(key)
            self.queue.append((state, depth))
            self.found.depth = max(self.found.depth, depth)
            self.ask(self.of_worlds, depth - 1, state)
        return True

    def expand(self, state: State, depth: int, at_limit: bool) -> None:
        """Take every step from `state`. At the depth limit, only check for quiescence."""
        ended = is_terminal = True
        for own, after in successors(state):
            ended = ended and not own
            is_terminal = is_terminal and (not own or after is Instead.HELD_BACK)
            if not at_limit:
                self.take(state, after, depth)
        for after in ignored(state) if self.uses_up and not at_limit else ():
            self.found.steps += self.visit(after, depth + 1)
        for after in lost_in_outages(state) if self.uses_up and not at_limit else ():
            self.take(state, after, depth)
        if ended and not any(getattr(each, "waiting", False) for each in state.locals):
            self.found.quiescent += 1
            self.ask(self.of_ends, depth - 1, state)
        elif is_terminal and not _can_be_repaired(state):
            self.ask(self.of_ends, depth - 1, state)

    def take(self, state: State, after: State | Instead, depth: int) -> None:
        """Count and check the step from `state`, at `depth`, to `after`."""
        if isinstance(after, State):
            if self.visit(after, depth + 1):
                self.found.steps += 1
                self.ask(self.of_steps, depth, state, after)
        elif after is Instead.RAISED:
            self.found.steps += 1
            self.found.broken.setdefault("no_handler_raises", depth)


def _can_be_repaired(state: State) -> bool:
    """Return whether a node of `state` can restart, or its partition can heal."""
    is_down = any(isinstance(local, Local) and local.status == DOWN for local in state.locals)
    return (is_down and state.can_pay("restarts")) or bool(state.cut and state.can_pay("heals"))


def explore(
    first: State | Mapping[str, State],
    *properties: Property,
    within: Callable[[Any], bool] | None = None,
    history: bool = False,
    max_depth: int | None = None,
    max_worlds: int | None = None,
    seconds: float | None = None,
    uses_up: bool = False,
    all_crashes: bool = False,
) -> Found:
    """Visit every state breadth first, as `happysim.explore` does. `first` has depth 1.

    Each property is checked on every state, step or quiescent state that it applies to, until the
    search ends. With `uses_up`, ignored messages are consumed. For `all_crashes`, see `Setup`.
    `max_worlds` and `seconds` are checked between states.
    """
    given = list(first.values()) if isinstance(first, Mapping) else [first]
    starts = [*given, *(crashed for state in given for crashed in crashed_starts(state))]
    search = _Search(properties, within, history, uses_up, Found(starts=len(starts)))
    began = time.perf_counter()
    for state in starts:
        search.visit(replace(state, setup=replace(state.setup, all_crashes=all_crashes)), 1)
    while search.queue and not (max_worlds and len(search.seen) >= max_worlds):
        state, depth = search.queue.popleft()
        search.expand(state, depth, depth == max_depth)
        if seconds is not None and time.perf_counter() - began > seconds:
            break
    search.found.worlds = len(search.seen)
    search.found.seconds = time.perf_counter() - began
    return search.found
