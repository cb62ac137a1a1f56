"""Compiled handlers do what real coroutines do under asyncio, on random programs.

Both get the same answers, exceptions and cancellations, while other handlers change their fields.
For fresh seeds: `python -m tests.oracles.test_handlers_agree FIRST COUNT`.
"""

import ast
import asyncio
import copy
import linecache
import random
import re
import sys
import warnings
from collections import deque
from contextlib import closing, suppress
from contextvars import copy_context
from dataclasses import dataclass

import pytest

from happysim import Node, World, action, remote
from happysim.content.overriding import overriding
from happysim.model.raised import Tolerated
from happysim.model.site import TOLERATED
from happysim.model.timer import is_wake
from happysim.model.waiting.compiler import (
    aliases,
    expressions,
    intrinsics,
    live_locals,
    placeholders,
)
from happysim.model.waiting.gathering import Gatherer
from happysim.specifications import UnorderedDict
from properties.support.sizes import sized
from tests.oracles.random_handlers import random_source
from tests.support.kernels import one_kernel

FIELDS = ("log", "items", "table", "unordered", "box", "total", "tags", "fuel", "is_running")
FIELDS += ("scores", "members", "queue", "lease", "spare", "pair")
STEPS = 80


@dataclass
class Box:
    items: list
    count: int


@dataclass(frozen=True)
class Lease:
    term: int


@dataclass(frozen=True)
class Frozen(ValueError):
    code: int


@dataclass(slots=True, eq=False)
class Slotted(KeyError):
    code: int


@dataclass
class Scope:
    log: list
    swallows: bool

    def __enter__(self):
        self.log.append("enter")
        return 7

    def __exit__(self, kind, error, traceback):
        self.log.append(f"exit {kind and kind.__name__}")
        return self.swallows and kind is ValueError


def answer(x, tag):
    if tag % 9 == 4:
        raise (KeyError if x % 2 else ValueError)(x)
    return (x + tag) % 5


class Mirror(Node):
    @remote(raises=(KeyError, ValueError))
    def echo(self, host, x, tag):
        return answer(x, tag)


class RealNode:
    def __init__(self):
        for field in FIELDS:
            setattr(self, field, copy.deepcopy(getattr(self, field)))


class RealHost:
    """The waits of a host, on a real event loop."""

    def __init__(self):
        self.loop = asyncio.new_event_loop()
        self.loop.set_exception_handler(lambda loop, context: None)
        # By tag: the argument of each call that has no answer yet, and its future.
        self.calls = {}
        self._locks = {"a": asyncio.Lock(), "b": asyncio.Lock()}
        self._task = None

    async def call(self, to, request):
        x, tag = request
        future = self.loop.create_future()
        self.calls[tag] = x, future
        return await future

    async def gather(self, *parts, return_exceptions=False):
        return tuple(await asyncio.gather(*parts, return_exceptions=return_exceptions))

    def lock(self, name):
        return self._locks[name]

    def start(self, coroutine):
        self._task = self.loop.create_task(coroutine)

    def cancel(self, method):
        self._task.cancel()

    def respond(self, tag):
        x, future = self.calls.pop(tag)
        if not future.cancelled():
            try:
                future.set_result(answer(x, tag))
            except (KeyError, ValueError) as error:
                future.set_exception(error)

    def settle(self):
        while self.loop._ready:
            self.loop.call_soon(self.loop.stop)
            self.loop.run_forever()

    def close(self):
        while tasks := asyncio.all_tasks(self.loop):
            for task in tasks:
                task.cancel()
            self.settle()
        self.loop.close()


def subjects_of(seed):
    """Return the class of the program `seed` as a node, and with real coroutines."""
    source = random_source(seed)
    file = f"<random handlers {seed}>"
    linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    with warnings.catch_warnings(action="ignore", category=SyntaxWarning):
        code = compile(source, file, "exec")
    shared = {"Box": Box, "Scope": Scope, "UnorderedDict": UnorderedDict, "suppress": suppress}
    shared |= {"CancelledError": asyncio.CancelledError, "__name__": __name__}
    shared |= {"Lease": Lease, "NOBODY": Lease(1), "Frozen": Frozen, "Slotted": Slotted}
    shared |= {"deque": deque, "sys": sys}
    compiled = {**shared, "Base": Node, "action": action, "echo": Mirror.echo}
    real = {**shared, "Base": RealNode, "action": lambda method: method, "echo": lambda *call: call}
    exec(code, compiled)
    exec(code, real)
    return compiled["Subject"], real["Subject"]


def requests_in(world):
    """Return the steps that deliver a request, by its tag."""
    steps = [choice for choice in world.choices() if choice.node == "m"]
    return {int(re.search(r"tag=(\d+)", choice.what)[1]): choice for choice in steps}


def after_call(world, tag):
    """Deliver the request `tag`, and its answer. That is not a step if no task waits for it."""
    world = world.step(requests_in(world)[tag])
    answers = [choice for choice in world.choices() if choice.source == "m"]
    return world.step(answers[0]) if answers else world


def next_event(rng, node, host):
    """Return the name of an action, or the tag of the call that is answered."""
    if not node.is_running:
        return "begin"
    actions = ["grow", "grow", "swap", "stop"]
    return rng.choice(actions if rng.random() < 0.25 else sorted(host.calls))


def settled_worlds(world):
    """Yield each state that `world` has once its woken handlers have gone on, in any order."""
    seen = {world}
    pending = [world]
    while pending:
        world = pending.pop()
        wakes = [choice for choice in world.choices() if is_wake(choice.what)]
        if not wakes:
            yield world
        for wake in wakes:
            if (after := world.step(wake)) not in seen:
                seen.add(after)
                pending.append(after)


def difference(world, node, host):
    """Return how `world` differs from the real `node` and its `host`, or None."""
    got = {field: getattr(world["n"], field) for field in FIELDS}
    got["calls"] = sorted(requests_in(world))
    wanted = {**vars(node), "calls": sorted(host.calls)}
    if sys.version_info < (3, 12):
        # Comprehensions are compiled inline, as from Python 3.12 on. Before that, one raises a
        # plain NameError if it reads a deleted local.
        for state in got, wanted:
            state["log"] = [line.replace("UnboundLocalError", "NameError") for line in state["log"]]
    for key, value in got.items():
        if value != wanted[key]:
            return f"{key} is {value}, not {wanted[key]}"
    return None


def first_difference(seed):
    """Run the program `seed` both ways. Return what differed first, or None.

    asyncio runs its ready tasks in one order, which must be among those of the model.
    """
    compiled, real = subjects_of(seed)
    rng = random.Random(seed)
    # The programs catch their own assertions, after which a real coroutine goes on.
    tolerant = copy_context()
    tolerant.run(TOLERATED.set, Tolerated.CAUGHT_ASSERTIONS)
    worlds = [tolerant.run(World.of, compiled("n"), Mirror("m"))]
    node = real()
    # asyncio drops each later exception of a `gather`, and the programs raise many.
    drops_all = overriding(Gatherer, "_is_expected", lambda *_: True)
    with closing(RealHost()) as host, drops_all:
        for step in range(STEPS):
            event = next_event(rng, node, host)
            if isinstance(event, str):
                worlds = [world.step(f"act n {event}") for world in worlds]
                getattr(node, event)(host)
            else:
                worlds = [after_call(world, event) for world in worlds]
                host.respond(event)
            host.settle()
            settled = [each for world in worlds for each in settled_worlds(world)]
            worlds = [each for each in dict.fromkeys(settled) if not difference(each, node, host)]
            if not worlds:
                return f"seed {seed}, step {step}: {difference(settled[0], node, host)}"
    return None


@one_kernel
def test_random_handlers_agree_with_real_coroutines():
    assert list(filter(None, map(first_difference, range(sized(12, 300))))) == []


def read_operands_late(monkeypatch):
    monkeypatch.setattr(expressions.Expressions, "_is_stable", lambda *_: True)


def forget_what_handlers_read(monkeypatch):
    real = live_locals._Analysis._try

    def without_handlers(self, node, after, exits):
        real(self, node, after, exits)
        return real(self, ast.Try(node.body, [], node.orelse, node.finalbody), after, exits)

    monkeypatch.setattr(live_locals._Analysis, "_try", without_handlers)


def lose_aliases_into_unordered_dicts(monkeypatch):
    real = placeholders._parts
    monkeypatch.setattr(
        placeholders, "_parts", lambda value: [] if type(value) is UnorderedDict else real(value)
    )


def lose_identities(monkeypatch):
    monkeypatch.setattr(aliases, "links_in", lambda *_: True)


def copy_the_items_of_loops(monkeypatch):
    monkeypatch.setattr(
        intrinsics, "items_of", lambda items, *_: items if type(items) is list else tuple(items)
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "plant",
    [
        lose_identities,
        copy_the_items_of_loops,
        read_operands_late,
        forget_what_handlers_read,
        lose_aliases_into_unordered_dicts,
    ],
)
def test_a_fault_in_the_compiler_is_noticed(plant, monkeypatch):
    plant(monkeypatch)
    assert any(map(first_difference, range(300)))


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    differences = list(filter(None, map(first_difference, range(first, first + count))))
    lines = [*differences, f"{count - len(differences)} of {count} programs agree"]
    sys.stdout.write("\n".join(lines) + "\n")
    sys.exit(bool(differences))
