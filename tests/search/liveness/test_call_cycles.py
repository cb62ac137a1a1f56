"""A livelock of calls is a cycle, although each round takes new numbers."""

from __future__ import annotations

from contextlib import suppress
from random import Random
from typing import Any

import pytest

from happysim import (
    Faults,
    Node,
    Operation,
    Timing,
    World,
    bfs,
    check,
    duplicating,
    eventually,
    message,
    monitor,
    on,
    ordered,
    patient,
    remote,
    shrink,
    tcp,
    uniform,
)
from happysim.front.cli import main

RENAMED = "can repeat for ever, with new numbers for the calls"


class Table(Node):
    """Answers and changes its state as its `rules` say."""

    rules: tuple[tuple[int, bool], ...] = ()
    state: int = 0

    @remote
    def ask(self, host, question):
        self.state, answer = self.rules[2 * self.state + question]
        return answer


class Asker(Node):
    """Asks until all agree. Each `style` of call has all runs of the plain one."""

    style: str = "plain"
    question: int = 0
    is_done: bool = False

    async def on_start(self, host):
        while not all((await self.ask(host)).values()):
            self.question = 1 - self.question
        self.is_done = True

    async def ask(self, host):
        request = Table.ask(self.question)
        if self.style == "quorum":
            return await host.call_all(["x"], request, quorum=lambda got: False)
        if self.style == "resend":
            return await host.call_all(["x"], request, resend=1)
        return await host.call_all(["x"], request)


def random_design(seed: int = 0, style: str = "plain") -> World:
    random = Random(seed)
    rules = tuple((random.randrange(2), random.random() < 0.4) for _ in range(4))
    return World.of(Asker("p", style=style), Asker("q", style=style), Table("x", rules=rules))


def one_is_done(world: World) -> bool:
    return bool(world["p"].is_done or world["q"].is_done)


def has_livelock(start: World) -> bool:
    """Return whether a fair run misses the goal, by brute force on the finite plain design.

    Each delivery consumes its message, and only a client's last answer ends its round. So a run is
    fair if both clients go on, and that is possible in a strongly connected set with steps of both.
    """
    steps: dict[Any, list[tuple[str, Any]]] = {}
    waiting = [start]
    while waiting:
        world = waiting.pop()
        if world.numbers not in steps and not one_is_done(world):
            successors = list(world.steps())
            steps[world.numbers] = [(choice.node, after.numbers) for choice, after in successors]
            waiting += [after for _, after in successors]

    def reachable_from(state: Any) -> set[Any]:
        seen = {state}
        stack = [state]
        while stack:
            new = {after for _, after in steps[stack.pop()] if after in steps} - seen
            seen |= new
            stack += new
        return seen

    reachable = {state: reachable_from(state) for state in steps}
    for state in steps:
        component = {other for other in reachable[state] if state in reachable[other]}
        movers = {node for other in component for node, after in steps[other] if after in component}
        if {"p", "q"} <= movers:
            return True
    return False


@pytest.mark.slow
def test_it_finds_the_livelocks_that_brute_force_finds_without_the_quorum() -> None:
    expected = [has_livelock(random_design(seed)) for seed in range(30)]
    assert set(expected) == {True, False}
    for seed, is_broken in enumerate(expected):
        prop = eventually(random_design, seed=seed, style="quorum")(one_is_done)
        verdict = check(prop, by=bfs(), max_worlds=300)
        assert verdict.broken == is_broken, (seed, verdict)


def never_agreeing(style: str = "plain", **options: Any) -> World:
    return World.of(Asker("p", style=style), Table("x", rules=((0, False),) * 2), **options)


def is_done(world: World) -> bool:
    return bool(world["p"].is_done)


@pytest.mark.parametrize("by", [None, bfs(), uniform()], ids=["default", "bfs", "uniform"])
@pytest.mark.parametrize(
    "options",
    [
        {"style": "quorum"},
        {"style": "quorum", "network": ordered()},
        {"style": "quorum", "network": tcp()},
        {"style": "resend", "network": ordered()},
        {"faults": Faults(duplicates=1)},
    ],
    ids=["quorum", "ordered", "tcp", "resend", "duplicates"],
)
def test_each_kind_of_call_that_stays_open_has_a_cycle(options: dict[str, Any], by: Any) -> None:
    def scenario() -> World:
        return never_agreeing(**options)

    fair = patient() if by == uniform() else "weak"
    verdict = check(eventually(scenario, fair=fair)(is_done), by=by, max_worlds=300, workers=1)
    assert RENAMED in verdict.reason
    assert 4 <= shrink(verdict).cycle <= verdict.cycle


@pytest.mark.parametrize("options", [{"style": "resend"}, {"network": duplicating()}])
def test_copies_do_not_crowd_out_the_cycle(options: dict[str, Any]) -> None:
    def scenario() -> World:
        return never_agreeing(**options)

    assert RENAMED in check(eventually(scenario)(is_done), by=bfs(), max_worlds=100).reason


def test_the_cycle_is_found_under_a_timing() -> None:
    def scenario() -> World:
        return never_agreeing("quorum", timing=Timing(latency=(0.001, 0.01)))

    assert RENAMED in check(eventually(scenario)(is_done), max_worlds=300, workers=1).reason


class Store(Node):
    has_heard: bool = False

    @remote
    def get(self, host):
        self.has_heard = True


class Retrier(Node):
    is_done: bool = False

    async def on_start(self, host):
        while not self.is_done:
            try:
                await host.call("s", Store.get(), timeout=1)
                self.is_done = True
            except TimeoutError:
                pass


def retrying() -> World:
    return World.of(Retrier("p"), Store("s"))


def has_many_open_calls(world: World) -> bool:
    return bool(world["p"].is_done or world["p"].open_calls > 50)


def test_a_late_answer_serves_no_new_call_so_timeouts_can_go_on_forever() -> None:
    verdict = check(eventually(retrying)(is_done), by=bfs(), max_worlds=200)
    assert RENAMED in verdict.reason
    cycle = [str(choice) for choice in verdict.schedule[-verdict.cycle :]]
    assert any("get.returns" in step for step in cycle)
    assert check(eventually(retrying, fair=patient())(is_done)).holds


def test_a_stale_request_must_arrive() -> None:
    prop = eventually(retrying)(lambda world: world["s"].has_heard)
    assert not check(prop, max_worlds=300, workers=1).broken


def test_a_goal_that_counts_open_calls_is_not_accused() -> None:
    assert not check(eventually(retrying)(has_many_open_calls), by=bfs(), max_worlds=200).broken


def test_a_monitor_is_accused_only_if_it_does_not_count_open_calls() -> None:
    def watching(goal: Any) -> Any:
        class Waits:
            is_met = False

            def __call__(self, world, name):
                self.is_met = goal(world)
                return True

            def is_hot(self):
                return not self.is_met

        return monitor(retrying)(Waits)

    assert RENAMED in check(watching(is_done), by=bfs(), max_worlds=200).reason
    assert not check(watching(has_many_open_calls), by=bfs(), max_worlds=200).broken


def test_an_assumption_on_open_calls_rules_the_cycle_out() -> None:
    verdict = check(
        eventually(retrying)(is_done),
        by=bfs(),
        max_worlds=200,
        assuming=lambda world: world["p"].open_calls < 12,
    )
    assert not verdict.broken


@message
class Knock:
    pass


class Doorman(Node):
    @on(Knock)
    def listen(self, host, sender, knock):
        host.respond(host.operation.number > 50)


class Visitor(Node):
    is_done: bool = False

    async def on_start(self, host):
        while not await host.call("d", Knock()):
            pass
        self.is_done = True


def test_a_callee_that_reads_the_number_is_not_accused() -> None:
    prop = eventually(lambda: World.of(Visitor("p"), Doorman("d")))(is_done)
    assert not check(prop, by=bfs(), max_worlds=40).broken
    assert check(prop, by=bfs()).holds


def test_a_pass_says_that_its_bound_cuts_such_cycles() -> None:
    seed = next(seed for seed in range(10) if not has_livelock(random_design(seed)))

    def passed(bound: Any) -> str:
        prop = eventually(random_design, seed=seed, style="quorum")(one_is_done)
        verdict = check(prop, by=bfs(), within=bound)
        assert verdict.holds
        return str(verdict)

    assert "cuts any livelock" in passed(lambda world: world["p"].open_calls <= 1)
    assert "cuts any livelock" not in passed(lambda world: world["p"].question == 0)


def test_the_trace_of_such_a_cycle_replays(tmp_path: Any, capsys: Any) -> None:
    model = tmp_path / f"{tmp_path.name}.py"  # A module name is taken for the whole process.
    model.write_text(
        "from happysim import eventually\n"
        f"from {__name__} import retrying\n"
        "@eventually(retrying)\n"
        "def ends(world):\n"
        "    return world['p'].is_done\n"
    )
    assert main(["check", str(model), "--workers", "1", "--save", str(tmp_path)]) == 1
    (trace,) = tmp_path.rglob("*.trace")
    capsys.readouterr()
    assert main(["replay", str(trace)]) == 1
    assert RENAMED in " ".join(capsys.readouterr().out.split())


class Deaf(Node):
    is_odd: bool = False

    @on(Knock)
    def hear(self, host, sender, knock):
        self.is_odd = not self.is_odd


class CountingDeaf(Deaf):
    is_done: bool = False

    @on(Knock)
    def hear(self, host, sender, knock):
        self.is_odd = not self.is_odd
        match host.operation:
            case Operation(_, attempt) if attempt >= 20:
                self.is_done = True


class Knocker(Node):
    async def on_start(self, host):
        while True:
            with suppress(TimeoutError):
                await host.call("door", Knock(), timeout=1)


def test_a_callee_that_never_answers_makes_a_cycle_of_timeouts():
    prop = eventually(lambda: World.of(Deaf("door"), Knocker("guest")))(lambda world: False)
    assert check(prop, max_worlds=3000).cycle


def test_no_cycle_is_claimed_if_a_callee_reads_the_number_of_a_call():
    def scenario():
        return World.of(CountingDeaf("door"), Knocker("guest"))

    prop = eventually(scenario)(lambda world: world["door"].is_done)
    assert check(prop, max_worlds=3000).unknown
