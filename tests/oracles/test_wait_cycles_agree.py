"""`no_deadlock` beside a heartbeat agrees with brute force on the whole graph of states.

The oracle knows nothing of cycles. To it, a wait is lasting if it is in each state that steps
without a fault lead to.
"""

from collections import Counter
from contextlib import suppress
from random import Random

import pytest

from happysim import Faults, Node, World, action, bfs, check, message, no_deadlock, on, remote
from happysim.model.choice import REPAIRS
from happysim.model.waiting.waiters import waiters_in
from happysim.networks import ordered, tcp
from happysim.spec.wait_cycles import blocked_handlers
from properties.support.sizes import sized
from tests.support.tables import slow_case

NAMES = "abc"
STATES_MAX = 1500


class Refused(Exception):
    pass


@message
class Ask:
    plan: tuple
    path: str


class Worker(Node):
    """Follows a `plan`. The local `path` is different for each of its waits."""

    plan: tuple = ()

    def on_start(self, host):
        if self.name == "a":
            host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("beat", seconds=1)

    @action(when=lambda self: self.plan)
    async def work(self, host):
        plan, self.plan = self.plan, ()
        with suppress(Refused):
            await self.follow(host, plan, self.name)

    @remote(raises=Refused)
    async def serve(self, host, plan, path):
        await self.follow(host, plan, path + host.name)

    @on(Ask)
    async def ask(self, host, sender, request):
        with suppress(Refused):
            await self.follow(host, request.plan, request.path + host.name)
        host.respond(None)

    async def follow(self, host, plan, path):
        kind, *rest = plan or ("end",)
        inner = f"{path}."
        try:
            if kind == "lock":
                async with host.lock(rest[0]):
                    await self.follow(host, rest[1], inner)
            elif kind == "call":
                await host.call(rest[0], Worker.serve(rest[1], inner), timeout=rest[2])
            elif kind == "ask":
                await host.call(rest[0], Ask(rest[1], inner))
            elif kind == "quorum":
                plans = dict(rest[0])
                requests = {name: Worker.serve(plans[name], inner) for name in plans}
                await host.call_all(plans, requests.get, quorum=rest[1])
            elif kind == "gather":
                first = self.follow(host, rest[0], f"{inner}0")
                second = self.follow(host, rest[1], f"{inner}1")
                await host.gather(first, second, return_exceptions=rest[2])
            elif kind == "refuse":
                raise Refused
        except (TimeoutError, ConnectionError):
            pass
        assert path


class Watched(Worker):
    has_cancelled: bool = False

    @action(when=lambda self: not self.has_cancelled and not self.plan)
    def give_up(self, host):
        self.has_cancelled = True
        host.cancel(self.work)


def draw_plan(random, depth):
    if depth == 0:
        return random.choice([("lock", "x", ()), ("lock", "x", ()), ("refuse",), ()])
    kind = random.choice(["lock", "lock", "call", "call", "ask", "quorum", "gather"])
    first = draw_plan(random, depth - 1)
    if kind == "lock":
        return kind, random.choice("xxy"), first
    if kind in ("call", "ask"):
        return kind, random.choice("ab"), first, random.choice([None, None, None, 1])
    if kind == "quorum":
        one, other = random.sample(NAMES, 2)
        return kind, ((one, first), (other, draw_plan(random, 0))), random.choice([1, 2])
    return kind, first, draw_plan(random, 0), random.random() < 0.5


SETTINGS = {
    "plain": {},
    "duplicates": {"faults": Faults(duplicates=1)},
    "crashes": {"faults": Faults(crashes=1, restarts=1), "network": ordered()},
    "resets": {"faults": Faults(resets=1), "network": tcp()},
    "cancels": {},
}


def design(seed, setting):
    random = Random(seed)
    first = "lock", "x", draw_plan(random, random.choice([1, 2]))
    second = ("lock", "x", draw_plan(random, 1)) if random.random() < 0.6 else ()
    kind = Watched if setting == "cancels" else Worker
    nodes = kind("a", plan=first), Worker("b", plan=second), Worker("c")
    return World.of(*nodes, **SETTINGS[setting])


def graph_of(start):
    """Return the successors without a fault of each state, or None if there are too many."""
    start.tables.include_all_crashes()
    graph = {start: []}
    pending = [start]
    for world in pending:
        for choice, slot, move in world.enabled():
            after = world.take(choice, slot, move)
            is_fault = choice.kind.is_fault or choice.crashing
            if choice.kind in REPAIRS or not is_fault:
                graph[world].append(after)
            if after not in graph:
                graph[after] = []
                pending.append(after)
        if len(graph) > STATES_MAX:
            return None
    return graph


def key_of(name, waiter):
    return name, waiter.place.locals.get("path"), waiter.place.line, waiter.waits_for


def lasting_waits(graph):
    lasting = {
        world: Counter(key_of(name, each) for name in NAMES for each in waiters_in(world[name]))
        for world in graph
    }
    has_changed = True
    while has_changed:
        has_changed = False
        for world in reversed(graph):
            for after in graph[world]:
                if lasting[world] - lasting[after]:
                    lasting[world] &= lasting[after]
                    has_changed = True
    return lasting


@pytest.mark.parametrize("setting", ["plain", *map(slow_case, [*SETTINGS][1:])])
def test_only_lasting_waits_are_reported_and_each_deadlock_is_found(setting):
    verdicts = Counter()
    for seed in range(sized(25, 100)):
        graph = graph_of(design(seed, setting))
        if graph is None:
            continue
        lasting = lasting_waits(graph)
        is_found = False
        for world in graph:
            blocked = Counter(key_of(*each) for each in blocked_handlers(world))
            assert not blocked - lasting[world], (seed, str(world))
            is_found |= bool(blocked)
        if setting == "plain":
            # With faults, a call may also wait forever without a cycle.
            assert is_found == any(lasting.values()), seed
        prop = no_deadlock(design, seed=seed, setting=setting)
        assert check(prop, by=bfs(), workers=1).broken == any(lasting.values()), seed
        verdicts[is_found] += 1
    assert verdicts[True]
    assert verdicts[False]
