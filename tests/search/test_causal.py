"""The `causal()` network, against happens-before as Lamport defines it."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Network,
    Node,
    ProtocolError,
    ScenarioError,
    ScheduleError,
    Script,
    Timing,
    World,
    action,
    always,
    bfs,
    byzantine,
    call,
    check,
    delays,
    dfs,
    durable,
    eventually,
    explore,
    guided,
    message,
    monitor,
    on,
    ordered,
    pct,
    portfolio,
    program,
    quiescent,
    reachable,
    realise,
    replay,
    shrink,
    simulate,
    smt,
    uniform,
    unordered,
)
from happysim.front.cli import main
from happysim.invariants import monotonic
from happysim.networks import causal
from tests.support.kernels import one_kernel


@message
class Note:
    text: str


class Relay(Node):
    """Sends `first` on its own, and `then[text]` on receiving a text. Each is "receiver text"."""

    first: tuple[tuple[str, ...], ...] = ()
    then: tuple[tuple[str, tuple[str, ...]], ...] = ()
    sent: int = durable(0)
    heard: tuple[str, ...] = durable(())

    @action(when=lambda self: self.sent < len(self.first))
    def speak(self, host):
        self.sent += 1
        self.send(host, self.first[self.sent - 1])

    @on(Note)
    def hear(self, host, sender, note):
        if note.text != "ignored":
            self.heard += (note.text,)
        self.send(host, dict(self.then).get(note.text, ()))

    def send(self, host, sends):
        for each in sends:
            receiver, text = each.split()
            host.send(receiver, Note(text))


def relay(name, *first, **then):
    steps = tuple(tuple(each.split(", ")) for each in first)
    return Relay(name, steps, tuple((k, tuple(v.split(", "))) for k, v in then.items()))


SYSTEMS = {
    "triangle": lambda: [relay("a", "c x", "b y"), relay("b", y="c z"), relay("c")],
    "broadcast": lambda: [relay("a", "b x, c x"), relay("b", "c w", x="c y, a y"), relay("c")],
    "equal_messages": lambda: [relay("a", "c x", "b y", "c x"), relay("b", y="c x"), relay("c")],
    "one_step_one_link": lambda: [relay("a", "b x, b y, c z"), relay("b"), relay("c", z="b w")],
    "to_itself": lambda: [relay("a", "a x", "b y"), relay("b", y="a z")],
    "ignored": lambda: [relay("a", "c x", "b ignored"), relay("b", "c y"), relay("c")],
    "three_hops": lambda: [
        relay("a", "d w", "b x"),
        relay("b", x="c y"),
        relay("c", y="d z"),
        relay("d"),
    ],
}


def in_flight(world):
    return [(each.source, each.target, each.message.text) for each in world.in_flight]


def explore_both(world, free, pasts, pending, states):
    """Walk every run of `world`, and compare its steps with those that the definition allows.

    `free` is the same state on an unordered network. `pasts` has each node's set of earlier events,
    and `pending` the messages in flight in the order of sending, each with the events up to it.
    """
    states.add(world)
    assert sorted(in_flight(world)) == sorted(each[:3] for each in pending)
    allowed = {}
    for choice, _, _ in free.enabled():
        taken = None
        if choice.kind == "deliver":
            link = choice.source, choice.node, choice.what.split("'")[1]
            taken = next(at for at, each in enumerate(pending) if each[:3] == link)
            earlier = (each for each in pending[:taken] if each[1] == choice.node)
            if any(each[3] <= pending[taken][3] for each in earlier):
                continue
        allowed[str(choice)] = choice, taken
    assert sorted(map(str, world.choices())) == sorted(allowed)
    for text, (choice, taken) in allowed.items():
        left, after = list(pending), free.step(text)
        inherited = frozenset() if taken is None else left.pop(taken)[3]
        past = pasts.get(choice.node, frozenset()) | inherited | {object()}
        left += [(*each, past) for each in sent_by(free, after, choice, left)]
        explore_both(world.step(text), after, {**pasts, choice.node: past}, left, states)


def sent_by(before, after, choice, left):
    """Return the messages that a step has sent, in the order of the node's table."""
    node, sends = before[choice.node] if choice.node else None, ()
    if choice.kind == "deliver":
        sends = dict(node.then).get(choice.what.split("'")[1], ())
    elif choice.kind == "act":
        sends = node.first[node.sent]
    new = in_flight(after)
    for each in left:
        new.remove(each[:3])
    return [sent for each in sends if (sent := (choice.node, *each.split())) in new]


@one_kernel
@pytest.mark.parametrize(
    ("system", "faults"),
    [
        *product(SYSTEMS, [None]),
        ("triangle", Faults(crashes=1, crashable=("b",))),
        ("triangle", Faults(partitions=1, splits=(("c",),), heals=0)),
        ("broadcast", Faults(crashes=1, restarts=0, partial_sends=1, crashable=("a",))),
    ],
)
def test_the_steps_are_those_that_happens_before_allows(system, faults):
    world, free = (
        World.of(*SYSTEMS[system](), network=each, faults=faults)
        for each in (causal(), unordered(loses=False))
    )
    states = set()
    explore_both(world, free, {}, [], states)
    for by in (bfs(), dfs()):
        assert explore(world, by=by).worlds == len(states)


def triangle(network=causal()):  # noqa: B008 - a constant
    return World.of(*SYSTEMS["triangle"](), network=network)


@always(triangle)
def cause_comes_first(world):
    return world["c"].heard[:1] != ("z",)


@always(triangle)
def effect_never_arrives(world):
    return "z" not in world["c"].heard


SEARCHES = [bfs(), dfs(), bfs(reduce=True), portfolio(workers=1)]
SAMPLES = [guided(runs=40, workers=1), uniform(runs=20), pct(runs=20), delays(runs=20)]


@pytest.mark.slow
@pytest.mark.parametrize("by", [*SEARCHES, *SAMPLES], ids=lambda by: type(by).__name__)
def test_every_strategy_keeps_the_order_and_reaches_the_end(by):
    verdict = check(cause_comes_first, by=by)
    assert verdict.holds if by in SEARCHES else verdict.unknown
    found = check(effect_never_arrives, by=by)
    assert found.broken
    assert triangle().after(*found.schedule)["c"].heard == ("x", "z")


def test_fifo_links_do_not_give_this_order():
    assert check(cause_comes_first.over(triangle, network=ordered())).broken


def test_a_message_that_must_wait_is_not_enabled():
    world = triangle().after("act a speak", "act a speak", "deliver a -> b Note(text='y')")
    with pytest.raises(ScheduleError, match="not enabled"):
        world.step("deliver b -> c Note(text='z')")


def test_a_scenario_can_start_with_messages_in_flight():
    def later():
        return triangle().after("act a speak", "act a speak", "deliver a -> b Note(text='y')")

    world = later()
    assert check(cause_comes_first.over(world)).holds
    # Again, on new tables: the old ones are used.
    assert check(cause_comes_first.over(world)).holds
    assert check(quiescent(later)(lambda world: world["c"].heard == ("x", "z"))).holds
    assert check(monotonic(later, "heard")).holds


def test_states_that_differ_only_in_causality_differ():
    def start():
        return World.of(*SYSTEMS["ignored"](), network=causal()).after(*["act a speak"] * 2)

    steps = ["act b speak", "deliver a -> b Note(text='ignored')"]
    concurrent, dependent = start().after(*steps), start().after(*reversed(steps))
    assert in_flight(concurrent) == in_flight(dependent)
    assert concurrent != dependent
    assert concurrent.digest() != dependent.digest()
    assert concurrent == start().after(*steps)


def test_a_monitor_sees_only_causal_runs():
    @monitor(triangle)
    class InOrder:
        def __call__(self, world, name):
            return world["c"].heard[:1] != ("z",)

    assert check(InOrder).holds


class Echo(Relay):
    def hear(self, host, sender, note):
        super().hear(host, sender, note)
        if host.operation is not None:
            host.respond(None)


def test_causality_passes_through_a_client():
    def client():
        yield call("a", Note("x"))
        yield call("b", Note("z"))

    def served(network=causal()):  # noqa: B008 - a constant
        nodes = Echo("a", then=(("x", ("b y",)),)), Echo("b")
        return World.of(*nodes, Script("c", client), network=Network(delivery=network))

    overtakes = reachable(served)(lambda world: world["b"].heard == ("z", "y"))
    assert check(overtakes).broken
    assert check(overtakes.over(served, network=ordered())).holds


def test_a_long_counterexample_shrinks_to_the_steps_that_its_order_needs():
    def noisy():
        a = relay("a", "c x", "c x", "b y", "c x", "b w")
        return World.of(a, relay("b", y="c z"), relay("c"), relay("d", "c v"), network=causal())

    x, y, z = (f"deliver {each}" for each in NEEDED)
    noise = ["act d speak", "deliver d -> c Note(text='v')"]
    schedule = [*noise, *["act a speak"] * 5, x, x, x, y, z]
    found = check(effect_never_arrives.over(noisy), by=replay(schedule))
    assert sorted(map(str, shrink(found).schedule)) == sorted([*["act a speak"] * 3, x, x, y, z])


NEEDED = "a -> c Note(text='x')", "a -> b Note(text='y')", "b -> c Note(text='z')"


@one_kernel
def test_a_trace_is_saved_and_replays(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "causal_model.py").write_text(Path(__file__).read_text().partition("SEARCHES =")[0])
    assert main(["check", "causal_model.py", "--save", "saved"]) == 1
    (trace,) = tmp_path.glob("saved/**/*.trace")
    assert f"deliver {NEEDED[2]} @" in trace.read_text()
    capsys.readouterr()
    main(["replay", str(trace)])
    assert "effect_never_arrives" in (shown := capsys.readouterr().out)
    assert "causal past" not in shown
    assert "differ" not in shown


async def idle():
    pass


@pytest.mark.parametrize(
    ("attempt", "error"),
    [
        (lambda: World.of(relay("a"), network=causal(), faults=Faults(drops=1)), "exactly once"),
        (lambda: World.of(relay("a"), network=causal(), faults=Faults(duplicates=1)), "exactly"),
        (
            lambda: World.of(relay("a"), relay("b"), network=causal(), symmetric=("a", "b")),
            "permute",
        ),
        (lambda: World.of(relay("a"), program("p", idle), network=causal()), "is a program"),
        (lambda: simulate(triangle, until=1), "a simulation does not support"),
        (lambda: check(cause_comes_first, by=smt()), "SMT solver does not support"),
        (lambda: realise(check(effect_never_arrives), Timing()), "SMT solver does not support"),
        (lambda: check(eventually(triangle)(lambda world: True)), "liveness search does not"),
    ],
)
def test_an_unsupported_combination_is_an_error(attempt, error):
    with pytest.raises(ScenarioError, match=error):
        attempt()


def test_a_forged_message_is_an_error():
    world = World.of(
        byzantine(Relay, forges=1)("a", (("b x",),)), relay("b"), relay("c"), network=causal()
    )
    with pytest.raises(ProtocolError, match="false sender"):
        world.choices()
