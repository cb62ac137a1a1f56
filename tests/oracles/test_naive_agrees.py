"""The engine agrees with a naive search without caches on randomly generated protocols.

Each protocol is a table that maps a local state and an event to a node's reaction. The naive search
runs the same node classes and shares no code with the engine; see tests/oracles/naive.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

import pytest
from hypothesis import HealthCheck, Phase, event, example, given, settings
from hypothesis import strategies as st

from happysim import (
    Faults,
    Node,
    Property,
    Report,
    Script,
    World,
    always,
    bfs,
    dfs,
    duplicating,
    explore,
    ordered,
    quiescent,
    reachable,
    step_always,
    unlimited,
    unordered,
)
from happysim.kernel.switch import VARIABLE
from properties.support.sizes import sized
from tests.oracles import naive
from tests.oracles.models.tabled import Blue, Grant, Red, Rule, Tabled, asks
from tests.support.kernels import NATIVE_IS_BUILT, one_kernel

# A larger space is compared up to the last depth that fits.
WORLDS_MAX = sized(50, 120)
WORLDS_WITH_LOSS_MAX = 50


class Case(NamedTuple):
    """The parts of a world, and the parameters of the properties to check."""

    processes: tuple[Node | Script, ...]
    faults: Faults
    network: Any
    judged: tuple[int, ...]  # local states, and a number of copies
    history: bool  # whether the clients' history is part of a world
    bound: str = ""  # a name in BOUNDS

    def scenario(self) -> World:
        return World.of(*self.processes, faults=self.faults, network=self.network)


BOUNDS: dict[str, Callable[[Any], bool] | None] = {
    "": None,
    "local states": lambda world: world["n1"].state != 1,
    "messages": lambda world: len(world.in_flight) < 3,
}
MESSAGES = [Red(0), Red(1), Red(True), Blue(0), Blue(1)]
TRIGGERS = ["start", "act", "act too", "tick", "tock"]
NAMES = ("n1", "n2", "n3")

# The feature that a case concentrates on. Uniform generation would miss rare bugs.
THEMES = ("mixed", "links", "disk", "clients", "crash points")


def steps_of(theme: str, states: int, sent: Any) -> st.SearchStrategy[Any]:
    """Return a strategy for one step of an effect, weighted for `theme`."""
    state = st.integers(0, states - 1)
    timer, value = st.sampled_from(["tick", "tock"]), st.sampled_from([0, 1, True, 2, 3])
    go = st.tuples(st.just("go"), state)
    sends = [
        st.tuples(st.just("send"), st.integers(0, 2), sent),
        st.tuples(st.sampled_from(["tell all", "reply"]), sent),
    ]
    others = [
        st.tuples(st.just("choose"), state, state, state),
        st.tuples(st.just("set"), timer),
        st.tuples(st.just("cancel"), timer),
        st.tuples(st.just("note"), value),
    ]
    writes = [st.tuples(st.sampled_from(["keep", "append"]), value), st.just(("sync",))]
    syncs = [st.just(("sync",)), st.tuples(st.just("try to sync"), state)]
    answers = [
        st.tuples(
            st.just("answer"), st.one_of(value, st.builds(Grant, st.sampled_from(NAMES[:2])))
        ),
        st.tuples(st.just("reply"), sent),
        st.just(("remember asker",)),
    ]
    records = [st.tuples(st.sampled_from(["invoke", "complete", "ask"]), value)]
    return st.one_of(
        {
            "mixed": [go, go, *sends, *others, *writes, *records],
            "links": [go, *sends, *sends, *others[:1]],
            "disk": [go, *writes, *writes, *writes[:1], *syncs, sends[0], others[1], *records],
            "crash points": [go, *writes, *writes, *syncs, *sends, *sends, others[0], *records],
            "clients": [go, *answers, *answers[:1], sends[0], *others[:1], *records],
        }[theme]
    )


@st.composite
def some_faults(draw: Any, theme: str) -> Faults:
    few = st.sampled_from([0, 0, 0, 1])
    likely = st.sampled_from([0, 1])
    links = theme == "links"
    crashes = draw(
        st.integers(1, 2) if theme in ("disk", "crash points") else st.sampled_from([0, 0, 0, 1, 2])
    )
    return Faults(
        drops=draw(st.sampled_from([0, 0, 1, unlimited])),
        duplicates=draw(likely if links else few),
        crashes=crashes,
        partial_sends=draw(likely if theme == "crash points" else few) if crashes else 0,
        restarts=draw(st.sampled_from([None, 0, 1])),
        partitions=draw(st.integers(0, 2) if theme in ("links", "clients") else few),
        heals=draw(st.sampled_from([None, 0, 1])),
        down_max=draw(st.sampled_from([unlimited, 1])),
        crashable=draw(st.sampled_from([(), ("n1",)])),
        splits=draw(st.sampled_from([(), (("n1",),), (("n1",), ("n2",))])),
        unsynced_loss=draw(st.sampled_from([True, True, "in order"]))
        if theme == "disk"
        else draw(st.booleans()),
        fills=draw(st.sampled_from([0, 1, 1, 2]) if theme == "disk" else few),
        frees=draw(st.sampled_from([None, None, 0, 1])),
    )


def favourites(theme: str, effect: Any, sent: Any) -> st.SearchStrategy[tuple[Rule, ...]]:
    """Return a strategy for rules that are likely to exercise `theme`."""
    if theme == "disk":
        # Write repeatedly, so that a crash may lose several writes, or sync between writes.
        write = st.tuples(st.just("keep"), st.integers(0, 3))
        sync = st.just(("sync",))
        syncing = st.tuples(write, sync, write, sync, write)
        acts = st.builds(Rule, st.just("act"), st.just(0), st.one_of(effect, syncing))
        return st.tuples(acts)
    if theme == "crash points":
        # Sends and writes before a sync, in each kind of handler.
        write = st.tuples(st.just("keep"), st.integers(1, 3))
        part = st.tuples(write | st.tuples(st.just("tell all"), sent), write, st.just(("sync",)))
        parts = st.lists(part, min_size=1, max_size=2).map(lambda some: sum(some, ()))
        trigger = st.sampled_from(["start", "act"]) | sent.map(repr)
        rule = st.builds(Rule, trigger, st.just(0), parts)
        return st.tuples(rule, rule)
    if theme == "links":
        # Two messages on one link, whose order may matter.
        two = st.tuples(*[st.tuples(st.just("send"), st.just(0), sent) for _ in range(2)])
        return st.one_of(st.just(()), st.tuples(st.builds(Rule, st.just("start"), st.just(0), two)))
    if theme == "clients":
        # Requests with one or two responses, and some that change the history but not the node.
        said = st.tuples(st.sampled_from(["answer", "ask"]), st.integers(0, 2))
        replied = st.tuples(st.just("reply"), sent)
        told = st.lists(st.one_of(said, replied), min_size=1, max_size=2).map(tuple)
        heard = st.builds(Rule, sent.map(repr), st.just(0), told)
        return st.one_of(st.just(()), st.tuples(heard))
    return st.just(())


@cache
def parts_of(theme: str, states: int) -> tuple[Any, Any, Any, Any]:
    """Return strategies for messages, effects, rules and favourites. They are slow to build."""
    # Use few messages per case, so that most sent messages match a rule.
    pool = st.lists(st.sampled_from(MESSAGES), min_size=2, max_size=3, unique_by=repr)
    shared = st.shared(pool)
    sent = st.composite(lambda draw: (few := draw(shared))[draw(st.integers(0, len(few) - 1))])()
    step = steps_of(theme, states, sent)
    effect = st.lists(step, min_size=1, max_size=4 if theme == "disk" else 3).map(tuple)
    # An exception at the first start would leave no initial state, so only later handlers raise.
    failing = st.just((("go", 1), ("raise",)))
    later = st.integers(0, 15).flatmap(lambda die: effect if die else failing)
    trigger = st.one_of(st.sampled_from(TRIGGERS), sent.map(repr))
    rule = st.builds(Rule, trigger, st.integers(0, states - 1), later)
    return sent, effect, rule, favourites(theme, effect, sent)


@st.composite
def cases(draw: Any) -> Case:
    theme = draw(st.sampled_from(THEMES))
    nodes, states = draw(st.integers(2, 3)), draw(st.integers(2, 4))
    faults = draw(some_faults(theme))
    sent, effect, rule, favourite = parts_of(theme, states)
    processes: list[Node | Script] = []
    for name in NAMES[:nodes]:
        start = Rule("start", 0, draw(effect))
        rules = draw(st.lists(rule, min_size=2, max_size=7))
        processes.append(Tabled(name, (*draw(favourite), start, *rules)))
    how = st.sampled_from(["call", "call", "try", "try", "post", "sleep"])
    request = st.tuples(st.sampled_from(NAMES[:nodes]), sent, how)
    clients = draw(st.integers(1, 2)) if theme == "clients" else 0
    for number in range(clients):
        plan = draw(st.lists(request, min_size=2, max_size=3))
        processes.append(Script(f"c{number + 1}", asks, tuple(plan)))
    judged = (*(draw(st.integers(0, states - 1)) for _ in range(3)), draw(st.integers(1, 2)))
    networks = [unordered(), ordered(), duplicating()] + [ordered()] * (theme == "links")
    network = draw(st.sampled_from(networks))
    bound = draw(st.sampled_from(["", "", *BOUNDS]))
    return Case(tuple(processes), faults, network, judged, draw(st.booleans()), bound)


def properties(case: Case) -> tuple[Property, ...]:
    """Return properties of every sort, over the local states and messages that `case` names."""
    one, other, third, copies = case.judged

    @always(case.scenario)
    def local_states(world: Any) -> bool:
        return (world["n1"].state, world["n2"].state) != (one, other)

    @always(case.scenario)
    def messages_in_flight(world: Any) -> bool:
        found = [each for each in world.in_flight if each.target == "n2"]
        return sum(isinstance(each.message, Red) for each in found) < copies

    @step_always(case.scenario)
    def steps(before: Any, after: Any) -> bool:
        went = (before["n2"].state, after["n2"].state)
        return went != (one, other) and before["n1"].kept <= after["n1"].kept

    @quiescent(case.scenario)
    def ends(world: Any) -> bool:
        return world["n1"].state != third

    @reachable(case.scenario)
    def a_node_is_down_while_a_timer_is_set(world: Any) -> bool:
        return not world["n1"].is_up and world["n2"].timers == ("tick",)

    @always(case.scenario)
    def answers(world: Any) -> bool:
        return len(world.history.completed) <= copies

    found = [local_states, messages_in_flight, steps, ends, a_node_is_down_while_a_timer_is_set]
    return (*found, answers) if case.history else tuple(found)


def choices_found(report: Report) -> dict[str, int]:
    """Return the length of each counterexample or witness, by property name."""
    return {
        prop.name: len(verdict.schedule)
        for prop, verdict in report.verdicts.items()
        if getattr(verdict, "schedule", None) is not None
    }


# Cases that are generated too rarely:
# - a second response to an answered call, while the next call is open;
# - a response to a call that timed out, while the next call is open;
# - a grant that is released at once, or at the end;
# - two crashes with only one node down at a time;
# - a crash caused by a full disk while another node is down.
TWICE = Tabled("n1", (Rule("Red(kind=0)", 0, (("answer", 0), ("answer", 1))),))
ASKING = Script("c1", asks, (("n1", Red(0)), ("n1", Red(0))))
STALE_ANSWER = Case((TWICE, Tabled("n2", ()), ASKING), Faults(), unordered(), (1, 1, 1, 1), True)
RETRYING = Script("c1", asks, (("n1", Red(0), "try"), ("n1", Red(0), "sleep"), ("n1", Red(0))))
LATE_ANSWER = Case((TWICE, Tabled("n2", ()), RETRYING), Faults(), unordered(), (1, 1, 1, 1), True)
GRANTS = Tabled("n1", (Rule("Red(kind=0)", 0, (("answer", Grant("n2")),)),))
GRANTED = Tabled("n2", (Rule("Blue(kind=0)", 0, (("answer", 0), ("go", 1))),))
HOLDING = Script("c1", asks, (("n1", Red(0), "try"), ("n1", Red(0)), ("n2", Blue(1), "post")))
RELEASED = Case((GRANTS, GRANTED, HOLDING), Faults(), unordered(), (1, 1, 1, 1), True)
SYNCS = (Rule("act", 0, (("keep", 1), ("sync",), ("go", 1))),)
FULL = Case(
    (Tabled("n1", SYNCS), Tabled("n2", SYNCS)),
    Faults(fills=2, crashes=1, down_max=1, unsynced_loss=True),
    ordered(),
    (1, 1, 1, 1),
    False,
)
IDLE = (Tabled("n1", ()), Tabled("n2", ()))
ONE_DOWN = Case(IDLE, Faults(crashes=2, down_max=1), unordered(), (1, 1, 1, 1), False)


# Two fields that are written apart and together, and that return to earlier values.
APART = (
    Rule("act", 0, (("keep", 1), ("go", 1))),
    Rule("act", 1, (("append", 1), ("go", 2))),
    Rule("act too", 1, (("append", 2), ("sync",), ("go", 3))),
    Rule("act", 2, (("keep", 0), ("go", 0))),
    Rule("act too", 2, (("keep", 0), ("append", 0), ("go", 0))),
)


def separate_writes(loss: Any) -> Case:
    faults = Faults(crashes=1, restarts=0, crashable=("n1",), unsynced_loss=loss)
    return Case((Tabled("n1", APART), Tabled("n2", ())), faults, unordered(), (1, 1, 1, 1), False)


def outages(network: Any, **faults: Any) -> Case:
    """Return a case in which only the loss of a message leaves n1 in its first state."""
    one = Tabled("n1", (Rule("Red(kind=0)", 0, (("go", 1),)),))
    other = Tabled("n2", (Rule("start", 0, (("tell all", Red(0)),)),))
    return Case((one, other), Faults(**faults), network, (1, 1, 0, 2), False, "messages")


# A crash may spare the link to one receiver, and empty the other.
SENDS_TO_BOTH = Tabled("n1", (Rule("start", 0, (("tell all", Red(0)),)),))
TWO_LINKS = Case(
    (SENDS_TO_BOTH, Tabled("n2", ()), Tabled("n3", ())),
    Faults(crashes=1, restarts=0, crashable=("n1",)),
    ordered(),
    (1, 1, 1, 1),
    False,
)


def torn_handlers(network: Any, **faults: Any) -> Case:
    """Return a case with crash points in a restart, an action and a delivery."""
    twice = ("keep", 1), ("sync",), ("tell all", Red(0)), ("keep", 2), ("sync",), ("go", 1)
    eager = ("reply", Blue(0)), ("send", 1, Red(1)), ("append", 1), ("sync",), ("go", 1)
    starts = ("append", 0), ("sync",), ("append", 1), ("sync",)
    one = Tabled("n1", (Rule("act", 0, twice), Rule("Blue(kind=0)", 1, twice)))
    other = Tabled("n2", (Rule("Red(kind=0)", 0, eager), Rule("start", 0, starts)))
    return Case((one, other), Faults(crashes=2, **faults), network, (1, 0, 1, 1), False)


# Leave out Hypothesis's explain phase, which takes a minute.
@one_kernel
@settings(
    max_examples=sized(3, 20),
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink],
)
@given(cases())
@example(STALE_ANSWER)
@example(LATE_ANSWER)
@example(RELEASED)
@example(FULL)
@example(ONE_DOWN)
@example(TWO_LINKS)
@example(outages(unordered(), crashes=1))
@example(outages(unordered(), partitions=1, drops=1))
@example(outages(unordered(loses=False), crashes=1, partitions=1))
@example(separate_writes(True))
@example(separate_writes("in order"))
@example(torn_handlers(unordered(), down_max=1))
@example(torn_handlers(unordered(), unsynced_loss=True, partial_sends=1, partitions=1))
@example(torn_handlers(ordered(), unsynced_loss=True))
@example(torn_handlers(ordered(outlives_sender=False)))
@example(torn_handlers(duplicating(), unsynced_loss=True, partial_sends=1))
def test_engine_and_naive_search_agree_on_random_protocols(case: Case) -> None:
    first = case.scenario()
    options: dict[str, Any] = {"history": case.history, "within": BOUNDS[case.bound]}
    if case.bound and not BOUNDS[case.bound](first):
        options["within"] = None
    # The naive search tries each set of lost writes, so it is exponential in the depth.
    worlds_max = WORLDS_WITH_LOSS_MAX if case.faults.unsynced_loss else WORLDS_MAX
    counted = explore(first, by=bfs(), max_worlds=worlds_max, **options)
    depth = options["max_depth"] = None if counted.complete else counted.depth - 1
    event(f"{case.network.kind} {'cut' if depth else 'all'} {len(str(counted.worlds))}")
    if depth == 0:
        return
    judged = properties(case)
    start = naive.start(*case.processes, faults=case.faults, network=case.network)
    # More steps are taken for properties of quiescent states, and wherever messages are read.
    reads = options["within"] is BOUNDS["messages"]
    uses_up = reads and case.network.kind == "unordered"
    wanted = naive.explore(start, *judged, uses_up=uses_up, all_crashes=reads, **options)
    exact = naive.explore(start, *judged, uses_up=True, all_crashes=True, **options).broken
    exact.pop("no_handler_raises", None)
    for kernel in sized(["native"], ["reference", "native"]) if NATIVE_IS_BUILT else ["reference"]:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(VARIABLE, kernel)
            assert_finds(case, options, wanted, exact)


def assert_finds(case: Case, options: dict[str, Any], wanted: Any, exact: dict[str, int]) -> None:
    first, judged = case.scenario(), properties(case)
    counted = explore(first, by=bfs(), **options)
    assert counted.worlds == wanted.worlds
    if options["within"] and case.faults.unsynced_loss:
        # The engine keeps a crash inside a handler if the bound may hide an equal one after it.
        assert counted.steps >= wanted.steps
        assert counted.depth <= wanted.depth
    else:
        assert (counted.steps, counted.depth) == (wanted.steps, wanted.depth)
    assert choices_found(counted).get("no_handler_raises") == wanted.broken.get("no_handler_raises")

    deep = explore(first, by=dfs(), **options)
    assert (deep.worlds, deep.steps) == (counted.worlds, counted.steps)

    found = choices_found(explore(case.scenario, *judged, **options))
    found.pop("no_handler_raises", None)
    assert found == exact
    if case.bound == "messages" or case.network.kind == "duplicating":
        return  # Consuming a message frees room, so a result depends on the other properties.
    # Check each property alone too, so that no other property forces its evaluation.
    for prop in judged:
        broken = exact if prop.name in ("messages_in_flight", "ends") else wanted.broken
        for by in (bfs(), dfs()):
            choices = choices_found(explore(first, prop, by=by, **options)).get(prop.name)
            assert (choices is None) == (prop.name not in broken)
            assert by == dfs() or choices == broken.get(prop.name)
