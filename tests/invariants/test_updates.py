"""`converges(updates=...)` asks whether the replicas agree if the updates stop now."""

import asyncio
import math
import random
from dataclasses import replace
from itertools import product
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    ScenarioError,
    Script,
    World,
    action,
    bfs,
    call,
    check,
    dfs,
    duplicating,
    durable,
    guided,
    message,
    on,
    ordered,
    program,
    shrink,
    simulated,
    swarm,
    uniform,
)
from happysim.clients import choose
from happysim.invariants import converges
from happysim.model.note import NoteKind
from happysim.networks import unordered
from happysim.proofs import state_sets
from happysim.sans_io import connect
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from properties.support.sizes import sized
from tests.invariants.test_gossip import (
    Beating,
    Digests,
    Library,
    RandomPeer,
    Replica,
    Ring,
    State,
    cause_of,
    suffix_for,
    without_a_broken_ring,
)
from tests.support.tables import combinations, slow_case, with_all_pairs

SUFFIX = "if the updates stop here, no later step changes a value"


class Timed(Replica):
    """Writes on a timer with data, instead of in an action."""

    def on_start(self, host):
        super().on_start(host)
        self.writes = 0
        host.set_timer("edit", 1, seconds=(0.5, 3))

    @on.timer("edit")
    def on_edit(self, host, by):
        self.entry = self.entry[0] + by, self.name
        host.set_timer("edit", by, seconds=(0.5, 3))


class Parametrized(Replica):
    @action(over=[1, 2])
    def write(self, host, by):
        self.entry = self.entry[0] + by, self.name


class Eager(Node):
    """Sends each write once, and has no timer."""

    breaks_ties: bool = True
    entry: tuple = durable((0, ""))

    @action
    def write(self, host):
        self.entry = self.entry[0] + 1, self.name
        host.broadcast(State(self.entry))

    @on(State)
    def merge(self, host, sender, state):
        if state.entry[: 1 + self.breaks_ties] > self.entry[: 1 + self.breaks_ties]:
            self.entry = state.entry


class Writing(Library):
    def write(self):
        self.entry = self.entry[0] + 1, self.name


def _connected(breaks_ties):
    def construct(name, peers, send):
        return Writing(name, peers, send, breaks_ties)

    class Server(connect(construct, receive="receive", tick="tick", timeouts=Writing.write)):
        @property
        def entry(self):
            return self.impl.entry

    return Server


CONNECTED = _connected(False), _connected(True)


@message
class Put:
    pass


@message
class Get:
    pass


class Serving(Replica):
    @on(Put)
    def put(self, host, sender, request):
        self.entry = self.entry[0] + 1, self.name
        host.reply(State(self.entry))

    @on(Get)
    def get(self, host, sender, request):
        host.reply(State(self.entry))


def writer(server):
    first = yield choose([Put(), Get()])
    for request in [first, *[Put(), Get()] * 20]:
        try:
            yield call(server, request, timeout=1)
        except TimeoutError:
            continue


def cluster(kind=Replica, breaks_ties=True, names="ab", writes=math.inf, **options):
    if kind == "connected":
        return World.of(*map(CONNECTED[breaks_ties], names), **options)
    if kind is Eager:
        return World.of(*(Eager(name, breaks_ties=breaks_ties) for name in names), **options)
    nodes = [
        kind(n, breaks_ties=breaks_ties, writes=0 if kind is Serving else writes) for n in names
    ]
    clients = [Script(f"at_{name}", writer, name) for name in names[:2] if kind is Serving]
    return World.of(*nodes, *clients, **options)


def agree(updates="write", **arguments):
    return converges(lambda: cluster(**arguments), value="entry", updates=updates)


def vacuity(verdict):
    return [note for note in verdict.notes if note.kind is NoteKind.VACUOUS and "updates=" in note]


# The class of the replicas, its updates, and the fewest steps to a tie.
STYLES = {
    "name": (Replica, "write", 2),
    "method": (RandomPeer, Replica.write, 2),
    "over": (Parametrized, ["write"], 2),
    "timer": (Timed, "edit", 2),
    "timer_method": (Timed, [Timed.on_edit, "write"], 2),
    "no_timer": (Eager, "write", 2),
    "rounds": (Beating, "write", 2),
    "connected": ("connected", Writing.write, 2),
    "clients": (Serving, ("at_a", "at_b"), 4),
    "client_function": (Serving, writer, 4),
    "request": (Serving, Put, 4),
}


@pytest.mark.parametrize("style", sized(["name", "method", "over", "timer", "request"], STYLES))
def test_a_tie_is_found_at_once_although_the_writes_could_go_on(style):
    kind, updates, _ = STYLES[style]
    verdict = check(agree(updates, kind=kind, breaks_ties=False), max_worlds=20_000)
    assert (
        verdict.reason == f"a ends with (1, 'a'), but b with (1, 'b'); {suffix_for(kind, SUFFIX)}"
    )
    assert len(cause_of(verdict)) == 2


STRATEGIES = {
    "bfs": {"by": bfs(), "max_worlds": 300},
    "default": {"max_worlds": 300},
    "dfs": {"by": dfs(), "max_depth": 5},
    "uniform": {"by": uniform(runs=sized(5, 20)), "max_depth": 30},
    "guided": {"by": guided(runs=sized(5, 20)), "max_depth": 30},
    "simulated": {"by": simulated(runs=sized(5, 20), until=6)},
    "swarm": {"by": swarm(1, runs=sized(10, 20), until=6)},
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("style", "strategy"),
    sized(
        [("name", "bfs"), ("name", "guided")],
        combinations(["name", "timer", "no_timer", "clients"], STRATEGIES),
    ),
)
def test_each_strategy_finds_it_and_the_run_shrinks(style, strategy):
    kind, updates, steps = STYLES[style]
    options = STRATEGIES[strategy]
    if hasattr(options.get("by"), "runs"):
        options = options | {"by": replace(options["by"], runs=500)}
    verdict = check(
        agree(updates, kind=kind, breaks_ties=False), **options | {"max_worlds": 50_000}
    )
    assert verdict.reason.endswith(SUFFIX)
    assert len(shrink(verdict).schedule) <= 3 * steps


def tied():
    return cluster(breaks_ties=False)


ties = converges(tied, value="entry", updates=Replica.write)


@pytest.mark.slow
@pytest.mark.parametrize("strategy", ["default", "simulated"])
def test_its_trace_replays(strategy):
    verdict = shrink(check(ties, **STRATEGIES[strategy]))
    trace = loads(dumps(trace_of(verdict)))
    again = replay(trace, Path(__file__).parents[2])
    assert again.broken
    assert again.as_recorded


FAULTS = [
    Faults(),
    Faults(drops=2, crashes=1),
    Faults(crashes=1, restarts=0),
    Faults(partitions=1, heals=0),
    Faults(cuts=1, mends=0),
]
GOSSIP = {
    **{style: STYLES[style][:2] for style in ("method", "timer", "rounds", "connected", "request")},
    "ring": (Ring, "write"),
    "digests": (Digests, "write"),
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("style", "faults", "strategy"), with_all_pairs(product(GOSSIP, FAULTS, STRATEGIES))
)
def test_correct_gossip_is_not_accused(style, faults, strategy):
    kind, updates = GOSSIP[style]
    prop = agree(updates, kind=kind, names="abc", faults=without_a_broken_ring(kind, faults))
    assert not check(prop, **STRATEGIES[strategy]).broken


@pytest.mark.slow
@pytest.mark.parametrize("strategy", [slow_case("default"), slow_case("uniform"), "simulated"])
@pytest.mark.parametrize("network", [ordered(), duplicating()])
def test_a_write_that_is_on_its_way_is_not_a_difference(network, strategy):
    verdict = check(agree(kind=Eager, names="abc", network=network), **STRATEGIES[strategy])
    assert not verdict.broken
    assert not vacuity(verdict)


def test_a_write_that_is_lost_for_good_is_one():
    verdict = check(agree(kind=Eager, faults=Faults(drops=1)), max_worlds=1000)
    assert [step.kind.value for step in verdict.schedule] == ["act", "drop"]


class Resending(Eager):
    """Tells only b of a write at once, and the others in a later step or after a restart."""

    is_due: bool = False

    def on_start(self, host):
        host.broadcast(State(self.entry))

    @action(when=lambda self: self.name == "a")
    def write(self, host):
        self.entry, self.is_due = (self.entry[0] + 1, self.name), True
        host.send("b", State(self.entry))

    @action(when=lambda self: self.is_due)
    def spread(self, host):
        self.is_due = False
        host.broadcast(State(self.entry))


@pytest.mark.parametrize("restarts", [0, slow_case(1)])
def test_a_node_that_is_down_is_given_up_only_if_it_cannot_restart(restarts):
    def world():
        faults = Faults(crashes=1, restarts=restarts, crashable=["b"])
        return World.of(*map(Resending, "abc"), faults=faults, network=unordered(loses=False))

    def with_idle_writer():
        faults = Faults(crashes=1, restarts=restarts, crashable=["a"])
        return World.of(
            Resending("a"), Eager("b"), Eager("c"), faults=faults, network=unordered(loses=False)
        )

    limits = {"by": bfs(), "max_depth": 6}
    assert not check(converges(world, value="entry", updates="write"), **limits).broken
    verdict = check(converges(with_idle_writer, value="entry", updates="write"), **limits)
    assert verdict.broken == (restarts == 0)


@pytest.mark.slow
@pytest.mark.parametrize("strategy", sized(["default", "simulated"], STRATEGIES))
def test_without_updates_an_invariant_that_cannot_fail_says_so(strategy):
    verdict = check(agree(None, breaks_ties=False), **STRATEGIES[strategy])
    [note] = vacuity(verdict)
    assert note.is_caveat


@pytest.mark.slow
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_correct_gossip_needs_no_warning_although_its_writes_go_on(strategy):
    verdict = check(agree(None, writes=1000), **STRATEGIES[strategy])
    assert not verdict.broken
    assert not vacuity(verdict)


@pytest.mark.slow
@pytest.mark.parametrize("strategy", sized(["default", "simulated"], STRATEGIES))
def test_there_is_no_warning_if_it_could_have_failed(strategy):
    assert not vacuity(check(agree(), **STRATEGIES[strategy]))
    assert not vacuity(check(agree(None, writes=1), **STRATEGIES[strategy]))


@pytest.mark.slow
def test_a_search_that_cannot_check_it_says_that_instead(tmp_path):
    verdict = check(agree(), by=bfs(checkpoint=tmp_path / "saved"), max_worlds=50)
    assert [doubt.waiver for doubt in verdict.doubts] == ["only-quiescent"]


@pytest.mark.slow
def test_sets_of_states_find_a_tie_and_prove_endless_writes_only_within_a_bound():
    assert check(agree(breaks_ties=False), by=state_sets(), max_worlds=50).broken
    verdict = check(agree(), by=state_sets(), max_worlds=50)
    assert verdict.unknown
    assert "proved while" in " ".join(verdict.notes)
    assert not vacuity(verdict)


@pytest.mark.slow
def test_a_write_that_updates_leaves_out_is_named_as_a_cause():
    nodes = Timed("a", breaks_ties=False), Replica("b", breaks_ties=False)
    prop = converges(lambda: World.of(*nodes), value="entry", updates="write")
    [note] = vacuity(check(prop, max_worlds=200))
    assert 'add "edit" to updates=' in note


@pytest.mark.parametrize("strategy", ["default", "uniform", "simulated"])
def test_an_unknown_name_is_an_error_that_lists_the_candidates(strategy):
    listed = "'wirte', .* actions: write; timers: gossip; clients: at_a, at_b; requests: State, Put"
    with pytest.raises(ScenarioError, match=listed):
        check(agree(["write", "wirte"], kind=Serving), **STRATEGIES[strategy])


@pytest.mark.parametrize("updates", [3, [None]])
def test_something_other_than_steps_is_an_error(updates):
    with pytest.raises(ScenarioError, match="does not name a step"):
        agree(updates)


@pytest.mark.slow
def test_a_scenario_still_gets_its_own_parameter_of_that_name():
    def counted(updates=5):
        return cluster(breaks_ties=False, writes=updates)

    def listed(updates=()):
        return cluster(breaks_ties=False, writes=len(updates))

    for scenario, updates in (counted, 1), (listed, ["x"]), (counted, "write"):
        verdict = check(converges(scenario, value="entry", updates=updates), max_worlds=1000)
        assert len(cause_of(verdict)) == 2
        assert verdict.reason.endswith(SUFFIX) == (updates == "write")


class App:
    def __init__(self):
        self.entry = 0

    async def run(self):
        while True:
            await asyncio.sleep(1)
            self.entry = 1 - self.entry


def programs():
    return World.of(*(program(name, App(), daemon=True) for name in "ab"))


@pytest.mark.slow
def test_programs_do_not_take_updates():
    with pytest.raises(ScenarioError, match="does not work with programs"):
        check(converges(programs, value="app.entry", updates="run"), max_worlds=20)
    verdict = check(converges(programs, value="app.entry"), max_worlds=20)
    assert "only in quiescent states" in " ".join(verdict.notes)


class Poller:
    def __init__(self):
        self.entry = 0

    async def run(self):
        self.entry = 1
        while random.choice([False, True]):
            await asyncio.sleep(1)


@pytest.mark.slow
def test_programs_that_may_stay_busy_are_a_doubt():
    def pollers(allows=()):
        return World.of(*(program(name, Poller()) for name in "ab"), allows=allows)

    def waivers(**options):
        verdict = check(converges(pollers, value="app.entry", **options))
        return [note.waiver for note in verdict.notes if note.is_doubt]

    assert "only-quiescent" in waivers()
    assert "only-quiescent" not in waivers(allows=("only-quiescent",))
