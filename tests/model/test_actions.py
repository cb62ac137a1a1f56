"""Actions with parameters, and actions that have nothing to choose from."""

from __future__ import annotations

import asyncio
import enum
from itertools import product
from typing import Any

import pytest

from happysim import (
    Choice,
    DeterminismError,
    Name,
    Node,
    PropertyError,
    ProtocolError,
    Simulation,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    dfs,
    eventually,
    explore,
    guided,
    leads_to,
    message,
    on,
    pct,
    quiescent,
    replay,
    shrink,
    simulated,
    spawn,
    strongly_fair,
    unfair,
    uniform,
)
from happysim.model.actions import arguments_of, declare


class Color(enum.Enum):
    RED = 1
    BLUE = 2


def steps(world: World) -> list[str]:
    return [choice.what for choice in world.choices()]


class Pool(Node):
    jobs: set[str] = {"x", "y", "z"}
    done: list[tuple[int, str]] = []

    @action(over=lambda self: product([0, 1], self.jobs), when=lambda self, w, job: job != "z" or w)
    def finish(self, host, worker, job):
        self.jobs.remove(job)
        self.done.append((worker, job))


def pool():
    return World.of(Pool("pool"))


def test_each_value_whose_guard_holds_is_a_step() -> None:
    world = pool()
    assert steps(world) == [
        f"finish{row}" for row in [(0, "x"), (0, "y"), (1, "x"), (1, "y"), (1, "z")]
    ]
    assert world.step("act pool finish(1, 'z')")["pool"].done == [(1, "z")]
    # Sequences of distinct jobs, with two workers for x and y: 1 + 5 + 16 + 24.
    assert explore(pool).worlds == 46


@pytest.mark.parametrize(
    ("over", "texts"),
    [
        ({"b", "c", "a"}, ["'a'", "'b'", "'c'"]),
        (lambda self: {(2, "a"), (1, "b")}, ["(1, 'b')", "(2, 'a')"]),
        (iter([10, 9, 10, 1, True]), ["True", "1", "9", "10"]),
        (lambda self: [10, 9, 10], ["10", "9"]),
        (product({"b", "a", "c"}), ["('a',)", "('b',)", "('c',)"]),
        (Color, ["Color.BLUE", "Color.RED"]),
        ({"k": 1}, ["'k'"]),
        ([frozenset("ba"), " choosing 1"], ["' choosing 1'", "frozenset({'a', 'b'})"]),
        ([], []),
    ],
)
def test_values_come_once_each_and_those_of_a_set_in_canonical_order(
    over: Any, texts: list[str]
) -> None:
    class One(Node):
        last: Any = None

        @action(over=over, when=lambda self: self.last is None)
        def take(self, host, value):
            self.last = value

    world = World.of(One("n"))
    assert steps(world) == [f"take({text})" for text in texts]
    for choice in world.choices():
        assert Choice.parse(str(choice)) == choice
        assert steps(world.step(str(choice))) == []


def test_the_method_gets_a_copy_of_a_mutable_value() -> None:
    class Copies(Node):
        rows: list[list[int]] = [[0]]

        @action(over=lambda self: self.rows[:1])
        def grow(self, host, row):
            row.append(1)
            self.rows.append(row)

    assert World.of(Copies("n")).step("act n grow([0])")["n"].rows == [[0], [0, 1]]


@pytest.mark.parametrize(
    ("arguments", "method", "said"),
    [
        ({"over": [1]}, lambda self, host: None, "needs a parameter"),
        ({"over": 3}, lambda self, host, p: None, "give a collection"),
        ({"over": "ab"}, lambda self, host, p: None, "give a collection"),
        ({"over": [1]}, lambda self, host, p, q: None, "give tuples of 2"),
        ({"over": [print]}, lambda self, host, p: None, "a value of over= holds"),
        ({"over": lambda: [1]}, lambda self, host, p: None, "must take only the node"),
        ({"over": [1], "when": lambda s, p, q: 1}, lambda self, host, p: None, "node and 1 value"),
        ({"when": True}, lambda self, host: None, "is not a function"),
    ],
)
def test_a_wrong_declaration_is_rejected(arguments: Any, method: Any, said: str) -> None:
    with pytest.raises(ProtocolError, match=said):
        action(**arguments)(method)


@pytest.mark.parametrize(
    ("over", "error", "said"),
    [
        (lambda self: None, ProtocolError, "Odd.go on n: its over= .* gave None"),
        (lambda self, calls=iter(range(99)): [next(calls)], DeterminismError, "not deterministic"),  # noqa: B008
    ],
)
def test_a_wrong_function_for_the_values_is_an_error(over: Any, error: type, said: str) -> None:
    class Odd(Node):
        @action(over=over)
        def go(self, host, value): ...

    with pytest.raises(error, match=said):
        explore(World.of(Odd("n")))


class Pairs(Node):
    """`pick` writes before it knows whether it is enabled. Only the key "b" has options."""

    options: dict[str, list[int]] = {"a": [], "b": [1, 2]}
    tried: int = 0

    @action
    def pick(self, host):
        self.tried += 1
        options = self.options[host.choose("ab")]
        options.remove(host.choose(options))


def pairs():
    return World.of(Pairs("n"))


def test_a_branch_with_nothing_to_choose_from_is_not_a_step() -> None:
    assert [each.choosing for each in pairs().choices()] == ["'b', 1", "'b', 2"]
    assert explore(pairs).worlds == 4


def test_a_simulation_undoes_such_a_branch_and_becomes_quiescent() -> None:
    for seed in range(4):
        run = Simulation(pairs(), seed=seed)
        run.run(seconds=60)
        assert (run.world["n"].tried, run.is_quiescent) == (2, True)


@message
class Hello: ...


def test_a_simulation_cannot_undo_a_message() -> None:
    class Eager(Node):
        @action
        def go(self, host):
            host.send("n", Hello())
            host.choose([])

        @on(Hello)
        def hear(self, host, sender, hello):
            host.choose([])

    assert explore(World.of(Eager("n"))).worlds == 1
    with pytest.raises(ProtocolError, match=r"call host\.choose before those"):
        Simulation(World.of(Eager("n")), seed=0).run(seconds=2)


def test_other_handlers_must_have_something_to_choose_from() -> None:
    class Starter(Node):
        def on_start(self, host):
            host.random.randrange(0)

    with pytest.raises(ProtocolError, match="nothing to choose from"):
        explore(World.of(Starter("n")))


def both():
    return World.of(Pool("pool"), Pairs("n"))


@pytest.mark.slow
@pytest.mark.parametrize(
    "by",
    [
        bfs(),
        dfs(),
        uniform(seed=0),
        pct(seed=0),
        guided(seed=0),
        simulated(runs=60, workers=1),
    ],
    ids=lambda by: type(by).__name__,
)
def test_every_strategy_finds_shrinks_and_replays_such_steps(by: Any) -> None:
    ordered = always(both)(lambda world: world["pool"].done[:2] != [(1, "z"), (0, "x")])
    verdict = shrink(check(ordered, by=by))
    wanted = ["act pool finish(1, 'z')", "act pool finish(0, 'x')"]
    assert [str(each) for each in verdict.schedule] == wanted
    assert check(ordered, by=replay(wanted)).broken
    assert check(quiescent(both)(lambda world: world["n"].tried != 2), by=by).broken


def test_symmetry_reduction_renames_values() -> None:
    class Arbiter(Node):
        granted: set[str] = set()

        @action(over=[Name("a"), Name("b"), Name("c")])
        def grant(self, host, name):
            self.granted.add(name)

    world = World.of(Arbiter("n"), *map(Node, "abc"), symmetric=[["a", "b", "c"]])
    assert explore(world).worlds == 4


def test_spawned_nodes_take_each_value_and_skip_a_disabled_action() -> None:
    async def run() -> None:
        async with spawn(both(), action_seconds=0.001) as cluster:
            while cluster["pool"].jobs or cluster["n"].options["b"]:
                await asyncio.sleep(0.005)
            await asyncio.sleep(0.02)
            assert (len(cluster["pool"].done), cluster["n"].tried) == (3, 2)

    asyncio.run(asyncio.wait_for(run(), 60))


class Lock(Node):
    holder: int | None = None

    @action(over=[0, 1], when=lambda self: self.holder is None)
    def enter(self, host, p):
        self.holder = p

    @action(when=lambda self: self.holder is not None)
    def leave(self, host):
        self.holder = None


class Flags(Node):
    flags: list[bool] = [False, False]

    @action(over=[0, 1])
    def flip(self, host, p):
        self.flags[p] ^= True


@pytest.mark.parametrize(
    ("fair", "holds"),
    [
        ("weak", False),
        ("strong", True),
        (strongly_fair("enter"), True),
        (strongly_fair("lock enter(1)"), True),
        (strongly_fair("enter(0)"), False),
    ],
)
def test_strong_fairness_is_for_each_value(fair: Any, holds: bool) -> None:
    served = leads_to(World.of(Lock("lock")), when=lambda world: True, fair=fair)
    assert check(served(lambda world: world["lock"].holder == 1)).holds == holds


@pytest.mark.parametrize("view", [None, lambda world: tuple(world["n"].flags)])
def test_weak_fairness_is_for_each_value(view: Any) -> None:
    flipped = eventually(World.of(Flags("n")), view=view)(lambda world: world["n"].flags[1])
    assert check(flipped).holds
    assert check(flipped.assuming(unfair("flip(1)"))).broken
    with pytest.raises(PropertyError, match=r"no timer, action.*'flip\(2\)'"):
        check(flipped.assuming(unfair("flip(2)")))


def test_an_action_that_can_only_stutter_lets_the_run_stop() -> None:
    class Idle(Node):
        @action
        def wait(self, host): ...

    verdict = check(eventually(bounded(max_depth=5)(lambda: World.of(Idle("n"))))(lambda w: False))
    assert (verdict.schedule, verdict.cycle) == ((), 0)


def test_two_values_with_the_same_text_are_rejected_unless_they_are_equal() -> None:
    def enum_of(module: str) -> Any:
        return enum.Enum("Side", ["LEFT"], module=module)

    ours, theirs = enum_of("ours"), enum_of("theirs")
    assert steps_of(over=[ours.LEFT, ours.LEFT]) == ("go(Side.LEFT)",)
    with pytest.raises(ProtocolError, match=r"two values that both read go\(Side.LEFT\)"):
        steps_of(over=[ours.LEFT, theirs.LEFT])


def steps_of(over: Any, when: Any = None, method: Any = lambda self, host, p: None) -> Any:
    """Return the steps of the action `go` on the node 2, after comparing them with its rows."""
    declared = declare("go", method, when, over)
    steps = declared.enabled(2)
    assert {tuple(arguments_of(step)) for step in steps} == set(declared.enabled_rows(2))
    return steps


@pytest.mark.parametrize("is_constant", [True, False])
@pytest.mark.parametrize(
    ("when", "values"),
    [
        (None, [1, 2, 10]),
        (lambda node: node == 2, [1, 2, 10]),
        (lambda node: node != 2, []),
        (lambda node, value: value != node, [1, 10]),
    ],
)
def test_a_guard_takes_the_node_alone_or_with_the_value(
    is_constant: bool, when: Any, values: list[int]
) -> None:
    over = [10, 2, 1] if is_constant else lambda node: [1, node, 10]
    assert steps_of(over, when) == tuple(f"go({value})" for value in values)


@pytest.mark.parametrize(
    ("method", "over", "step"),
    [
        (lambda self, host, p=0: None, [1], "go(1)"),
        (lambda self, host, p=0, q=0: None, [(1, 2)], "go((1, 2))"),
        (lambda self, host, p, q=0: None, [(1, 2)], "go((1, 2))"),
        (lambda self, host, p, *, q: None, [(1, 2)], "go((1, 2))"),
        (lambda self, host, p, q: None, [(1, 2)], "go(1, 2)"),
        (lambda self, host: None, None, "go"),
    ],
)
def test_values_fill_the_parameters_without_a_default(method: Any, over: Any, step: str) -> None:
    assert steps_of(over, method=method) == (step,)


def test_a_renamed_action_keeps_its_values() -> None:
    declared = declare("go", lambda self, host, p: None, None, [1])
    assert declared.named("go") is declared
    assert declared.named("walk").constant == (("walk(1)", (1,)),)
    assert not declared.reads_state


def test_a_second_action_decorator_is_rejected():
    with pytest.raises(ProtocolError, match="has @action twice"):

        class Twice(Node):
            @action
            @action(when=lambda self: False)
            def go(self, host): ...
