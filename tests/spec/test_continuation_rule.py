"""A continuation that passes obeys the assumption and the timing, and makes no write."""

from functools import partial
from itertools import product
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    bfs,
    bounded,
    call,
    check,
    eventual_synchrony,
    eventually,
    guided,
    message,
    on,
    recovers,
    shrink,
    uniform,
)
from happysim.invariants import converges
from happysim.proofs import state_sets
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support.tables import slow_case

STRATEGIES = {
    "default": None,
    "bfs": bfs(),
    "guided": guided(runs=300),
    "uniform": uniform(runs=200),
}


def warnings_of(verdict):
    return " ".join(note for note in verdict.notes if note.is_caveat)


# -- writes ----------------------------------------------------------------------------------------


@message
class Add:
    pass


@message
class Put:
    pass


@message
class Share:
    has_item: bool


class Cart(Node):
    """Has one item or none. Nothing makes up for a lost `Add`."""

    has_item: bool = False

    @on(Add)
    def added(self, host, sender, add):
        self.has_item = True

    @on(Put)
    def put(self, host, sender, put):
        self.has_item = True
        host.broadcast(Add())
        host.respond(None)


class Local(Cart):
    sends_left: int = 2

    @action(when=lambda self: self.sends_left)
    def add(self, host):
        self.sends_left -= 1
        self.has_item = True
        host.broadcast(Add())


class Remote(Cart):
    """Its write only sends."""

    @action(when=lambda self: not self.has_item)
    def add(self, host):
        host.send(host.peers[0], Add())
        host.send(self.name, Add())


class Deferred(Cart):
    """A timer applies its write."""

    @action(when=lambda self: not self.has_item)
    def add(self, host):
        host.set_timer("apply")

    @on.timer("apply")
    def apply(self, host):
        host.send(host.peers[0], Add())
        host.send(self.name, Add())


class OnTimer(Cart):
    def on_start(self, host):
        host.set_timer("add")

    @on.timer("add")
    def add(self, host):
        if not self.has_item:
            self.has_item = True
            host.broadcast(Add())
        host.set_timer("add")


class RemoteOnTimer(OnTimer):
    def add(self, host):
        if not self.has_item:
            host.send(host.peers[0], Add())
            host.send(self.name, Add())
        host.set_timer("add")


class Clearing(Local):
    @action(when=lambda self: self.has_item)
    def clear(self, host):
        self.has_item = False


class Expiring(Local):
    def on_start(self, host):
        host.set_timer("clear")

    @on.timer("clear")
    def clear(self, host):
        self.has_item = False
        host.set_timer("clear")


class Syncing(Local):
    """Correct, if the user's `sync` counts as gossip."""

    is_syncing: bool = False

    @action(when=lambda self: not self.is_syncing)
    def sync(self, host):
        self.is_syncing = True
        host.send(self.name, Share(False))
        host.broadcast(Share(self.has_item))

    @on(Share)
    def merge(self, host, sender, share):
        self.has_item |= share.has_item
        self.is_syncing &= sender != self.name


def lossy(kind, allows=()):
    return World.of(kind("a"), kind("b"), faults=Faults(drops=1), allows=allows)


def put_twice():
    yield call("a", Put())
    yield call("a", Put())


def with_client():
    faults = Faults(drops=1, droppable=["a", "b"])
    return World.of(Cart("a"), Cart("b"), Script("user", put_twice), faults=faults)


@pytest.mark.parametrize("updates", [None, []])
@pytest.mark.parametrize("kind", [Local, Remote, Deferred])
def test_an_unnamed_action_is_no_repair(kind, updates):
    limits = {"by": bfs(), "max_depth": 6}
    assert check(converges(lossy, kind=kind, value="has_item", updates="add"), **limits).broken
    verdict = check(converges(lossy, kind=kind, value="has_item", updates=updates), **limits)
    assert verdict.unknown
    step = "the request `Add`" if kind is Deferred and updates is None else "the action `add`"
    assert step in warnings_of(verdict)
    assert 'updates="add"' in warnings_of(verdict)


@pytest.mark.parametrize("by", [*STRATEGIES.values(), state_sets()], ids=[*STRATEGIES, "sets"])
def test_no_strategy_passes_it(by):
    verdict = check(converges(lossy, kind=Local, value="has_item"), by=by)
    assert verdict.unknown
    assert warnings_of(verdict) or "cannot check it" in verdict.reason


@pytest.mark.parametrize("updates", [None, []])
@pytest.mark.parametrize("kind", [OnTimer, RemoteOnTimer])
def test_nor_is_a_timer_that_writes(kind, updates):
    prop = converges(lossy, kind=kind, value="has_item", updates=updates)
    verdict = check(prop, by=bfs(), max_depth=5)
    assert "the timer `add`, which may be a write" in warnings_of(verdict)


@message
class Counted:
    names: frozenset


class Counting(Node):
    names: frozenset = frozenset()

    def on_start(self, host):
        self.names = frozenset([self.name])
        host.set_timer("gossip")

    @on.timer("gossip")
    def gossip(self, host):
        host.broadcast(Counted(self.names))
        host.set_timer("gossip")

    @on(Counted)
    def merge(self, host, sender, counted):
        self.names |= counted.names


def test_gossip_between_equal_counters_is_not_a_write():
    prop = converges(lossy, kind=Counting, value=lambda node: len(node.names), updates=[])
    assert check(prop, by=state_sets()).holds


def test_a_client_that_repeats_its_write_is_no_repair():
    verdict = check(converges(with_client, value="has_item"))
    assert 'updates="user"' in warnings_of(verdict)


@pytest.mark.parametrize(
    ("kind", "advice"),
    [(Clearing, 'updates=["add", "clear"]'), (Expiring, 'add "clear" to updates=')],
)
def test_the_warning_adds_the_write_that_updates_leaves_out(kind, advice):
    verdict = check(converges(lossy, kind=kind, value="has_item", updates="add"))
    assert advice in warnings_of(verdict)


def carts():
    return lossy(Local)


carts_agree = converges(carts, value="has_item", updates="add")


def test_a_trace_is_doubtful_if_a_new_write_hides_its_bug(monkeypatch):
    trace = trace_of(check(carts_agree))
    monkeypatch.setitem(globals(), "Local", Clearing)
    replayed = replay(trace, Path(__file__).parents[2])
    assert replayed.is_doubtful
    assert "the action `clear`" in replayed.untested


def test_an_action_that_only_gossips_repairs_once_the_writes_are_named():
    limits = {"by": bfs(), "max_depth": 5}
    named = partial(converges, lossy, kind=Syncing, value="has_item", updates="add")
    (doubt,) = check(named(), **limits).doubts
    assert 'allows=["repairs:sync"]' in doubt.answer
    assert check(named(allows=("repairs:sync",)), **limits).holds
    warning = warnings_of(check(converges(lossy, kind=Syncing, value="has_item"), **limits))
    assert 'updates="add"' in warning


# -- the assumption --------------------------------------------------------------------------------


@message
class Release:
    pass


class Lock(Node):
    """Only a suspicion frees it if the release is lost. With `ticks`, it is never idle."""

    by_timer: bool = False
    ticks: bool = False
    is_held: bool = True
    has_suspected: bool = False

    def on_start(self, host):
        if self.by_timer:
            host.set_timer("expire", seconds=5)
        if self.ticks:
            host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        host.set_timer("tick", seconds=1)

    @on(Release)
    def release(self, host, sender, release):
        self.is_held = False

    @action(when=lambda self: self.is_held and not self.by_timer)
    def suspect(self, host):
        self.expire(host)

    @on.timer("expire")
    def expire(self, host):
        self.has_suspected = self.is_held
        self.is_held = False


class Holder(Node):
    def on_start(self, host):
        host.send("lock", Release())


def locked(drops=1, **fields):
    nodes = Lock("lock", **fields), Holder("holder")
    return World.of(*nodes, faults=Faults(drops=drops), allows=["unused:Lock.suspect"])


def never_suspects(world):
    return not world["lock"].has_suspected


def is_freed(world):
    return not world["lock"].is_held


GOALS = {
    "recovers": recovers,
    "eventually": eventually,
    "synchrony": lambda *given, **more: eventually(*given, fair=eventual_synchrony(), **more),
}


@pytest.mark.parametrize("by_timer", [False, True])
@pytest.mark.parametrize(
    ("goal", "ticks"),
    [
        *product(GOALS, [False]),
        ("recovers", True),
        ("eventually", True),
        slow_case("synchrony", True),
    ],
)
def test_a_goal_is_not_reached_through_a_state_that_is_ruled_out(goal, by_timer, ticks):
    fields = {"by_timer": by_timer, "ticks": ticks}
    assumed = bounded(assuming=never_suspects)(locked)
    assert check(GOALS[goal](locked, **fields)(is_freed)).holds
    assert check(GOALS[goal](assumed, drops=0, **fields)(is_freed)).holds
    verdict = shrink(check(GOALS[goal](assumed, **fields)(is_freed)))
    assert "`assuming` rules out" in verdict.reason


@pytest.mark.parametrize("strategy", ["default", "bfs", "uniform"])
@pytest.mark.parametrize("goal", GOALS)
def test_nor_if_the_assumption_is_an_option_of_the_check(goal, strategy):
    prop = GOALS[goal](locked)(is_freed)
    verdict = check(prop, by=STRATEGIES[strategy], assuming=never_suspects)
    assert [step.kind.value for step in shrink(verdict).schedule] == ["drop"]
    assert check(prop).holds


def test_an_assumption_may_rule_out_a_step_only_for_a_while():
    def suspects_only_after_a_loss(world):
        return never_suspects(world) or not world.in_flight

    for goal in GOALS.values():
        assert check(goal(locked, ticks=True)(is_freed), assuming=suspects_only_after_a_loss).holds


class Resyncing(Local):
    """Sends its item again only in a full resync."""

    has_resynced: bool = False

    def on_start(self, host):
        host.set_timer("resync", seconds=5)

    @on.timer("resync")
    def resync(self, host):
        if self.has_item:
            self.has_resynced = True
            host.broadcast(Add())
        host.set_timer("resync", seconds=5)


def never_resyncs(world):
    return not any(cart.has_resynced for cart in world.nodes())


@pytest.mark.parametrize("by", STRATEGIES.values(), ids=STRATEGIES)
def test_replicas_do_not_agree_through_a_state_that_is_ruled_out(by):
    prop = converges(lossy, kind=Resyncing, value="has_item", updates="add")
    assert not check(prop, by=by, max_worlds=300).broken
    verdict = shrink(check(prop, by=by, assuming=never_resyncs))
    assert "`assuming` rules out `fire" in verdict.reason


def test_nor_does_the_prover_let_them():
    prop = converges(lossy, kind=Resyncing, value="has_item", updates="add")
    assert check(prop, by=state_sets()).holds
    assert check(prop, by=state_sets(), assuming=lambda world: world["a"].sends_left >= 0).holds
    assert not check(prop, by=state_sets(), assuming=never_resyncs).holds


# -- the timing ------------------------------------------------------------------------------------


class Postponing(Resyncing):
    """Each heartbeat resets its resync, which so never happens while messages are on time."""

    resync_after: float = 5

    def on_start(self, host):
        host.set_timer("beat", seconds=1)
        host.set_timer("resync", seconds=self.resync_after)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("resync", seconds=self.resync_after)
        host.set_timer("beat", seconds=1)


def timed(resync_after):
    carts = [Postponing(name, resync_after=resync_after, sends_left=name == "a") for name in "ab"]
    return World.of(*carts, faults=Faults(drops=1), timing=Timing(latency=(0, 0.1)))


def are_equal(world):
    return world["a"].has_item == world["b"].has_item


@pytest.mark.parametrize(
    "stated",
    [
        slow_case(lambda **given: converges(timed, value="has_item", updates="add", **given)),
        lambda **given: recovers(timed, **given)(are_equal),
    ],
    ids=["converges", "recovers"],
)
def test_a_repair_that_the_timing_rules_out_does_not_pass(stated):
    assert "ignores the timing" in warnings_of(check(stated(resync_after=5), max_worlds=80))
    assert not warnings_of(check(stated(resync_after=0.5), max_worlds=80))
