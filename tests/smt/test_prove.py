"""The solver's verdicts agree with exhaustive search, and `Unknown` comes with a reason."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

import pytest

from happysim import (
    Broken,
    Faults,
    Holds,
    Host,
    Node,
    Property,
    ProtocolError,
    ScenarioError,
    Unknown,
    World,
    action,
    always,
    bfs,
    check,
    duplicating,
    durable,
    explore,
    induction,
    message,
    on,
    ordered,
    prove,
    quiescent,
    reachable,
    smt,
    step_always,
    unlimited,
    unordered,
)
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.protocols.raft import RaftNode
from happysim.search.schedule import follow, initial_world
from happysim.smt.errors import TooLargeError
from happysim.smt.local.closure import build_closure
from happysim.smt.local.property_evaluator import PropertyEvaluator
from happysim.smt.local.symmetry import swaps
from happysim.smt.margin import margin
from happysim.smt.prove import SmtProver
from happysim.smt.runs.encoding import CLOCKS
from happysim.smt.solver import SolverMissingError
from happysim.spec.property import Sort
from properties.lock import single_server as lock
from properties.lock.bugs.single_server import TrustsStaleWriters
from properties.raft import safety as raft
from properties.support.sizes import sized
from tests.smt.random_protocols import NETWORKS, properties
from tests.support import without_doubts
from tests.support.nodes import Counter, Ping, one_node

# -- agreement with exhaustive search -------------------------------------------------------------

SEEDS = sized(12, 25)


def by_name(verdicts: Any) -> dict[str, Any]:
    return {prop.name: verdict for prop, verdict in verdicts.items()}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("clock", "network"),
    [*(("integers", network) for network in NETWORKS), ("reals", "ordered"), ("bits", "unordered")],
)
def test_verdicts_on_random_protocols_match_exhaustive_search(network: str, clock: str) -> None:
    decided = 0
    first = 100 * (1 + CLOCKS.index(clock))
    for seed in range(first, first + SEEDS):
        checked = properties(seed, network)
        scenario = checked[0].scenario
        searched = by_name(without_doubts.explore(scenario, *checked, by=bfs()).verdicts)
        solved = by_name(without_doubts.explore(scenario, *checked, by=smt(clock=clock)).verdicts)
        raises = searched["no_handler_raises"].broken
        for name, verdict in solved.items():
            expected = searched[name]
            if verdict.unknown or (expected.unknown and raises):
                continue
            decided += 1
            assert type(verdict) is type(expected), (seed, name, verdict, expected)
            if isinstance(verdict, Broken) and verdict.shortest and name != "no_handler_raises":
                assert len(verdict.schedule or ()) == len(expected.schedule)
    # Ordered networks are partly supported: a run that needs reordering does not replay there.
    assert decided >= (sized(28, 60) if network == "ordered" else sized(48, 100))


@pytest.mark.slow
def test_a_property_with_too_many_combinations_is_evaluated_lazily(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(sys.modules["happysim.smt.local.violations"], "_EVALUATIONS_MAX", 2)
    decided = 0
    for seed in range(SEEDS):
        prop = properties(seed, "duplicating")[1]
        solved = without_doubts.check(prop, by=smt(effort=2_000_000))
        searched = without_doubts.check(prop, by=bfs())
        if solved.unknown:
            continue
        decided += 1
        assert type(solved) is type(searched), (seed, solved, searched)
    assert decided >= SEEDS - sized(2, 5)


# -- Raft and the lock ----------------------------------------------------------------------------


class VotesInMemory(RaftNode):
    """The vote is lost in a crash."""

    voted_for: str | None = None


def cluster(size: int, **options: Any) -> World:
    return raft.cluster(size, **options)


def single_leader_per_term(size: int, **options: Any) -> Property:
    return raft.single_leader_per_term.over(cluster, size=size, **options)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("size", "terms", "faults"),
    [
        (3, 2, None),
        (3, 1, Faults(crashes=1)),
        (3, 3, None),
        (3, 2, Faults(crashes=1)),
    ],
)
def test_election_safety_of_raft_is_proved(size: int, terms: int, faults: Faults | None) -> None:
    prop = single_leader_per_term(size, faults=faults)
    verdict = check(prop, by=smt(seconds=300), within=raft.max_term(terms))
    assert str(verdict) == "Holds (proved within the bound `within`)"


@pytest.mark.slow
def test_a_volatile_vote_gives_a_counterexample_as_short_as_by_search() -> None:
    prop = single_leader_per_term(3, kind=VotesInMemory, faults=Faults(crashes=1))
    solved = check(prop, by=smt(), within=raft.max_term(1))
    searched = check(prop, by=bfs(), within=raft.max_term(1))
    assert isinstance(solved, Broken)
    assert isinstance(searched, Broken)
    assert solved.shortest
    assert len(solved.schedule) == len(searched.schedule) == 8
    run = follow(initial_world(prop.scenario, ""), solved.schedule, prop)
    assert run.wrong == solved.reason


def two_tokens(world: World) -> bool:
    return world["lock"].token <= 2


@pytest.mark.slow
def test_fencing_is_proved_and_a_store_without_it_refuted() -> None:
    fenced = lock.the_store_is_written_in_order_of_tokens
    assert check(fenced.over(lock.two_workers), by=smt(), within=two_tokens).holds
    broken = fenced.over(lock.two_workers, store=TrustsStaleWriters)
    solved = check(broken, by=smt(), within=two_tokens)
    searched = check(broken, by=bfs(), within=two_tokens)
    assert isinstance(solved, Broken)
    assert isinstance(searched, Broken)
    assert len(solved.schedule) == len(searched.schedule)


@pytest.mark.slow
def test_a_short_run_is_found_despite_infinitely_many_local_states() -> None:
    """Without a bound, tokens grow forever, because a duplicated request is granted again."""
    prop = lock.the_store_is_written_in_order_of_tokens.over(
        lock.two_workers, store=TrustsStaleWriters
    )
    verdict = check(prop, by=smt(steps_max=2_000))
    assert isinstance(verdict, Broken)
    assert len(verdict.schedule) == 10


# -- networks and cycles --------------------------------------------------------------------------


@message
class Token: ...


class Giver(Node):
    """Sends one token."""

    given: bool = False

    @action(when=lambda self: not self.given)
    def give(self, host: Host) -> None:
        self.given = True
        host.send("taker", Token())


class Taker(Node):
    taken: int = 0

    @on(Token)
    def take(self, host: Host, sender: str, token: Token) -> None:
        self.taken = min(self.taken + 1, 2)


def one_token(network: Any = None, duplicates: int = 0) -> World:
    return World.of(
        Giver("giver"), Taker("taker"), network=network, faults=Faults(duplicates=duplicates)
    )


def not_twice(world: World) -> bool:
    return world["taker"].taken < 2


@pytest.mark.parametrize(
    ("network", "duplicates", "choices"),
    [(unordered(), 0, None), (unordered(), 1, 4), (duplicating(), 0, 3)],
)
def test_copies_are_counted_unless_the_network_duplicates(
    network: Any, duplicates: int, choices: int | None
) -> None:
    prop = always(one_token, network=network, duplicates=duplicates)(not_twice)
    verdict = check(prop, by=smt())
    assert type(verdict) is type(check(prop, by=bfs()))
    length = len(verdict.schedule or ()) if isinstance(verdict, Broken) else None
    assert length == choices


class GiverOfTwo(Node):
    given: int = 0

    @action(when=lambda self: self.given < 2)
    def give(self, host: Host) -> None:
        self.given += 1
        host.send("taker", Token())


def two_given() -> World:
    return World.of(GiverOfTwo("giver"), Taker("taker"))


@always(two_given)
def takes_what_was_given(world: World) -> bool:
    return world["taker"].taken <= world["giver"].given


@pytest.mark.parametrize("network", [unordered(), ordered()], ids=lambda each: each.kind)
def test_two_copies_that_are_in_flight_at_first_may_both_be_taken(network: Any) -> None:
    def given() -> World:
        world = World.of(GiverOfTwo("giver"), Taker("taker"), network=network)
        return world.after("act giver give", "act giver give")

    verdict = check(always(given)(not_twice), by=smt())
    assert str(verdict) == "Broken (in 2 steps, shortest)"


def test_copies_of_a_message_that_is_sent_twice_are_counted() -> None:
    """Limiting the total is not enough: the second copy must not arrive before it is sent."""
    assert str(check(takes_what_was_given, by=bfs())) == "Holds (exhaustive)"
    assert str(check(takes_what_was_given, by=smt())) == "Holds (proved)"


class Clock(Node):
    """Cycles through `size` places, and sends one of three pings after each lap."""

    place: int = 0
    size: int = 3

    @action
    def go(self, host: Host) -> None:
        self.place = (self.place + 1) % self.size
        if self.place == 0:
            host.send("ear", Ping(host.choose([1, 2, 3])))


class Ear(Node):
    heard: frozenset[int] = frozenset()

    @on(Ping)
    def hear(self, host: Host, sender: str, ping: Ping) -> None:
        self.heard |= {ping.value}


def a_clock() -> World:
    return World.of(Clock("clock"), Ear("ear"), network=duplicating())


@always(a_clock)
def hears_two_at_most(world: World) -> bool:
    return len(world["ear"].heard) < 3


@always(a_clock)
def hears_no_four(world: World) -> bool:
    return 4 not in world["ear"].heard and not (
        world["ear"].heard == {1, 2} and world["clock"].place > 2
    )


@pytest.mark.slow
def test_a_cycle_is_walked_as_often_as_its_messages_need(monkeypatch: pytest.MonkeyPatch) -> None:
    verdict = check(hears_two_at_most, by=smt())
    assert isinstance(verdict, Broken)
    # Three rounds of three steps, and three deliveries.
    assert len(verdict.schedule) == 12
    assert verdict.shortest
    monkeypatch.setattr(sys.modules["happysim.smt.runs.run_finder"], "_EFFORT_AFTER", 1)
    few = check(hears_two_at_most, by=smt(layers_max=2))
    assert str(few) == (
        "Unknown (nothing found with at most 2 visits to each local state; 4 might be needed)"
    )


def test_a_cycle_is_proved_without_unrolling_it() -> None:
    assert str(check(hears_no_four, by=smt(layers_max=1))) == "Holds (proved)"


class Fountain(Node):
    """Can send a token at any time, and has no state."""

    @action
    def give(self, host: Host) -> None:
        host.send("taker", Token())


def a_fountain(network: Any) -> World:
    return World.of(Fountain("fountain"), Taker("taker"), network=network)


def test_a_repeatable_send_does_not_cause_a_false_proof() -> None:
    """The formula of all runs takes the step once, which only suffices with duplication."""
    assert check(always(a_fountain, network=duplicating())(not_twice), by=smt()).broken
    prop = always(a_fountain, network=unordered())(not_twice)
    assert check(prop, by=bfs(), max_depth=6).broken
    solved = check(prop, by=smt())
    assert isinstance(solved, Broken)
    assert solved.shortest
    assert len(solved.schedule) == 4


class Handed(Node):
    """Goes through three states, in an order that depends on its name."""

    state: int = 0

    @action(when=lambda self: self.state in (0, 1 if self.name == "left" else 2))
    def go(self, host: Host) -> None:
        first, last = (1, 2) if self.name == "left" else (2, 1)
        self.state = first if self.state == 0 else last


def two_hands() -> World:
    return World.of(Handed("left"), Handed("right"))


def test_nodes_with_the_same_states_in_another_order_are_not_symmetric() -> None:
    assert swaps(build_closure(two_hands())) == []


def test_symmetric_nodes_are_found_by_comparing_steps() -> None:
    closure = build_closure(
        raft.cluster(3), lambda world: None if raft.max_term(1)(world) else "outside"
    )
    assert len(swaps(closure)) == 3
    assert swaps(build_closure(a_clock())) == []


class Slow(Node):
    """Violates `never_late` after one restart, or after five steps."""

    step: int = 0
    starts: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.starts += 1

    @action(when=lambda self: self.step < 5)
    def go(self, host: Host) -> None:
        self.step += 1


def slow() -> World:
    return World.of(Slow("n"), faults=Faults(crashes=2))


@always(slow)
def never_late(world: World) -> bool:
    return world["n"].step < 5 and world["n"].starts < 2


def test_minimizing_steps_and_minimizing_faults_give_different_runs() -> None:
    short = check(never_late, by=smt())
    assert isinstance(short, Broken)
    assert [str(choice) for choice in short.schedule] == ["crash n", "restart n"]
    assert short.shortest
    gentle = check(never_late, by=smt(least="faults"))
    assert isinstance(gentle, Broken)
    assert [str(choice) for choice in gentle.schedule] == ["act n go"] * 5
    assert not gentle.shortest
    assert gentle.notes[0].endswith(
        "no run has fewer faults (proved), and none with as many is shorter (proved)"
    )


@pytest.mark.parametrize(
    ("module", "name"),
    [
        ("runs.run_finder", "_EFFORT_WHOLE"),
        ("runs.smt_prover", "_LOCAL_STATES_FEW"),
        ("local.violations", "_EVALUATIONS_MAX"),
    ],
)
def test_faults_are_minimized_whichever_method_finds_the_run(
    module: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The run may come from iterative deepening, a partial closure, or a lazy evaluation."""
    monkeypatch.setattr(sys.modules[f"happysim.smt.{module}"], name, 1)
    verdict = check(never_late, by=smt(least="faults"))
    assert isinstance(verdict, Broken)
    said = "no run has fewer faults (proved)" in verdict.notes[0]
    found = [str(choice) for choice in verdict.schedule] == ["act n go"] * 5
    # A lazy evaluation covers only some runs, so it makes no claim of minimality.
    assert (said, found or not said) == (module != "local.violations", True)


def test_a_partial_closure_does_not_prove_the_faults_minimal(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(sys.modules["happysim.smt.runs.smt_prover"], "_FIRST_ATTEMPT_EFFECTS", 1)
    verdict = check(never_late, by=smt(least="faults", steps_max=12))
    assert isinstance(verdict, Broken)
    assert any(choice.is_fault for choice in verdict.schedule)
    assert verdict.notes[0].endswith("fewer faults may be enough")


def one_is_down() -> World:
    world = World.of(Slow("n"), Slow("m"), faults=Faults(crashes=2, down_max=1))
    return world.after("crash m")


@always(one_is_down)
def never_started_again(world: World) -> bool:
    return world["n"].starts < 2


def test_a_node_that_starts_down_restarts_so_that_another_can_crash() -> None:
    for by in (bfs(), smt()):
        verdict = check(never_started_again, by=by)
        assert isinstance(verdict, Broken)
        assert [str(each) for each in verdict.schedule] == ["restart m", "crash n", "restart n"]


class Restarted(Node):
    """Knows whether it was ever restarted."""

    starts: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.starts = min(self.starts + 1, 2)


def crashes_without_end() -> World:
    faults = Faults(crashes=unlimited, down_max=1)
    return World.of(Restarted("n"), Restarted("m"), faults=faults).after("crash m")


def test_a_node_that_starts_and_ends_down_may_be_up_in_between() -> None:
    """No message is sent, so unrolling has no other reason to return to the down state."""
    prop = always(crashes_without_end)(lambda world: world["m"].is_up or world["n"].starts < 2)
    for by in (bfs(), smt()):
        verdict = check(prop, by=by)
        assert isinstance(verdict, Broken)
        assert [str(each) for each in verdict.schedule or ()] == [
            "restart m",
            "crash n",
            "restart n",
            "crash m",
        ]


class Mistaken(Node):
    """Has one action that sends what is not a message, and one that violates the property."""

    did: bool = False

    @action(when=lambda self: not self.did)
    def send(self, host: Host) -> None:
        host.send("n", "token")

    @action(when=lambda self: not self.did)
    def err(self, host: Host) -> None:
        self.did = True


def test_an_error_of_the_protocol_hides_no_steps() -> None:
    """If one action is an error, the others are unknown. A search raises the error too."""
    prop = always(lambda: World.of(Mistaken("n")))(lambda world: not world["n"].did)
    for judge in (lambda: check(prop, by=bfs()), lambda: prove(prop)):
        with pytest.raises(ProtocolError, match="is not a message"):
            judge()
    assert "a handler fails" in str(margin(prop, "drift"))


# -- reasons for Unknown -------------------------------------------------------------------------


@always(one_token)
def nothing_in_flight(world: World) -> bool:
    return not world.in_flight


@always(one_token)
def no_calls(world: World) -> bool:
    return not world.history.calls


@always(one_token)
def faults_left(world: World) -> bool:
    return world.faults_left["drops"] == 0


@quiescent(one_token)
def taken(world: World) -> bool:
    return True


@always(lambda: one_node(lambda node, host: setattr(node, "value", node.value + 1)))
def counts_for_ever(world: World) -> bool:
    return bool(world["n"].value >= 0)


@pytest.mark.parametrize(
    ("prop", "options", "reason"),
    [
        (
            nothing_in_flight,
            {},
            "it reads the messages in flight, and smt() only supports local states",
        ),
        (no_calls, {}, "it reads the history, and smt() only supports local states"),
        (
            faults_left,
            {},
            "it reads the remaining fault budget, and smt() only supports local states",
        ),
        (
            taken,
            {},
            "smt() does not support quiescent properties; use bfs()",
        ),
        (
            counts_for_ever,
            {"steps_max": 50},
            "too many local states: 51 and growing after 50 local steps; "
            "no run of up to 16 steps is a counterexample",
        ),
    ],
)
def test_an_unsupported_case_is_unknown_with_a_reason(
    prop: Property, options: dict[str, Any], reason: str
) -> None:
    assert str(prove(prop, **options)) == f"Unknown ({reason})"


def test_without_a_solver_the_verdict_is_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    def missing() -> Any:
        raise SolverMissingError("z3 cannot be loaded; install the package z3-solver")

    for module, door in (("verdicts", "load_z3"), ("runs.encoding", "fresh_z3")):
        monkeypatch.setattr(sys.modules[f"happysim.smt.{module}"], door, missing)
    verdict = check(always(one_token)(not_twice), by=smt())
    assert str(verdict) == "Unknown (z3 cannot be loaded; install the package z3-solver)"


@pytest.mark.slow
def test_a_solver_out_of_time_is_unknown() -> None:
    verdict = check(single_leader_per_term(5), by=smt(seconds=0.2), within=raft.max_term(3))
    assert verdict.unknown
    assert "the time ran out" in str(verdict)


@pytest.mark.slow
def test_property_evaluation_respects_the_deadline() -> None:
    closure = build_closure(
        raft.cluster(3), lambda world: None if raft.max_term(2)(world) else "outside"
    )

    def reads_all(world: World) -> str | None:
        return None if all(repr(world[name]) for name in ("n1", "n2", "n3")) else ""

    evaluator = PropertyEvaluator(closure.tables, reads_all, deadline=0.0)
    with pytest.raises(TooLargeError, match="the time ran out after 64 evaluations"):
        list(evaluator.boxes(closure.space))


@pytest.mark.parametrize(
    "options", [{"seconds": 0}, {"layers_max": 0}, {"clock": "sundial"}, {"least": "time"}]
)
def test_invalid_options_are_rejected(options: dict[str, Any]) -> None:
    with pytest.raises(ScenarioError, match=r"smt\("):
        smt(**options)


# -- other kinds of property, and bounds ---------------------------------------------------------


class Fragile(Taker):
    """Raises on a second token, which only a duplicating network delivers."""

    def take(self, host: Host, sender: str, token: Token) -> None:
        if self.taken:
            raise ValueError("a second token")
        self.taken = 1


def fragile(network: Any) -> World:
    return World.of(Giver("giver"), Fragile("taker"), network=network)


@pytest.mark.parametrize(("network", "raises"), [(unordered(), False), (duplicating(), True)])
def test_a_handler_that_can_raise_breaks_every_property(network: Any, raises: bool) -> None:
    verdict = check(always(fragile, network=network)(not_twice), by=smt())
    assert verdict.broken == raises
    if isinstance(verdict, Broken):
        assert verdict.of.sort is Sort.NO_RAISE
        assert "a second token" in verdict.reason


def test_an_undecided_property_does_not_hide_an_exception_from_a_proved_one() -> None:
    proved = always(fragile, network=duplicating())(not_twice)
    unsupported = quiescent(fragile, network=duplicating())(lambda world: True)
    report = explore(proved.scenario, proved, unsupported, by=smt())
    assert report[unsupported].unknown
    assert report[proved].unknown
    assert result_of(proved, report).status is ResultStatus.FAILED


def test_it_is_a_doubt_if_exceptions_are_undecided(monkeypatch: pytest.MonkeyPatch) -> None:
    prove = SmtProver.prove

    def gives_up(self: SmtProver, prop: Any) -> Any:
        return Unknown(prop, reason="no time") if prop.sort is Sort.NO_RAISE else prove(self, prop)

    monkeypatch.setattr(SmtProver, "prove", gives_up)
    verdict = check(always(fragile, network=duplicating())(not_twice), by=smt())
    assert "whether a handler can raise is undecided: no time" in str(verdict)
    (doubt,) = verdict.doubts
    accepting = World.of(Node("a"), network=duplicating(), allows=[doubt.waiver, "no-steps"])
    assert check(always(accepting)(lambda world: world["a"].is_up), by=smt()).holds


@reachable(one_token)
def token_taken(world: World) -> bool:
    return world["taker"].taken == 1


@reachable(one_token)
def token_taken_twice(world: World) -> bool:
    return world["taker"].taken == 2


def test_a_reachable_world_is_reached_or_proved_not_to_be() -> None:
    found = check(token_taken, by=smt())
    assert isinstance(found, Holds)
    assert len(found.schedule or ()) == 2
    assert (
        str(check(token_taken_twice, by=smt()))
        == "Broken (no reachable state satisfies it (proved))"
    )


@step_always(one_token, network=duplicating())
def takes_are_single(before: World, after: World) -> bool:
    return after["taker"].taken <= before["taker"].taken + 1


class Turning(Node):
    """Alternates between two states forever, and sends a token on each return if `says`."""

    says: bool = True
    on_its_way: bool = False

    @action
    def turn(self, host: Host) -> None:
        self.on_its_way = not self.on_its_way
        if self.says and not self.on_its_way:
            host.send("taker", Token())


def a_turning(says: bool) -> World:
    return World.of(Turning("turning", says), Taker("taker"), Counter("n", 1))


@step_always(a_turning, says=True)
def never_turns_after_a_token(before: World, after: World) -> bool:
    turns = after["turning"].on_its_way and not before["turning"].on_its_way
    return not (turns and before["taker"].taken)


@step_always(a_turning, says=False)
def never_turns_back_after_a_count(before: World, after: World) -> bool:
    turns_back = before["turning"].on_its_way and not after["turning"].on_its_way
    return not (turns_back and before["n"].count)


@pytest.mark.parametrize(
    ("prop", "steps"), [(never_turns_after_a_token, 4), (never_turns_back_after_a_count, 3)]
)
def test_a_violating_step_may_return_to_an_earlier_local_state(prop: Property, steps: int) -> None:
    for by in (bfs(), smt()):
        verdict = check(prop, by=by, within=lambda world: world["taker"].taken < 3)
        assert isinstance(verdict, Broken)
        assert len(verdict.schedule) == steps


def test_a_bound_on_depth_is_kept_and_named() -> None:
    prop = always(one_token, network=duplicating())(not_twice)
    assert str(check(prop, by=smt(), max_depth=3)) == "Holds (proved within depth 3)"
    assert check(prop, by=smt(), max_depth=4).broken
    copied = always(one_token, duplicates=1)(not_twice)
    assert str(check(copied, by=smt(), max_depth=4)) == "Holds (proved within depth 4)"
    assert check(copied, by=smt(), max_depth=5).broken
    assert check(takes_are_single, by=smt()).holds


def two_counters() -> World:
    return World.of(Counter("n", 2), Counter("m", 9))


@always(two_counters)
def never_two(world: World) -> bool:
    return world["n"].count < 2


def two_after_three(world: World) -> bool:
    return world["n"].count < 2 or world["m"].count >= 3


@pytest.mark.slow
@pytest.mark.parametrize("depth", [5, 6, 9])
def test_a_step_that_enters_the_bound_late_counts_within_max_depth(depth: int) -> None:
    """The last of five steps is found in round 2, but is only inside the bound from round 4."""
    bounds = {"within": two_after_three, "max_depth": depth, "beyond_bound": False}
    searched = check(never_two, by=bfs(), **bounds)
    solved = check(never_two, by=smt(), **bounds)
    assert searched.broken == (depth > 5)
    assert not (searched.broken and solved.holds)


def test_a_bound_that_relates_two_nodes_gives_unknown() -> None:
    prop = always(one_token, network=duplicating())(not_twice)

    def not_both(world: World) -> bool:
        return not (world["giver"].given and world["taker"].taken == 1)

    assert check(prop, by=bfs(), within=not_both, beyond_bound=False).holds
    verdict = check(prop, by=smt(), within=not_both)
    assert str(verdict) == "Unknown (the bound `within` relates the states of several processes)"


def test_an_ordered_network_is_proved_by_over_approximation() -> None:
    prop = always(one_token, network=ordered())(lambda world: world["taker"].taken < 3)
    assert check(prop, by=smt()).holds


class Forgetful(Node):
    """Counts its starts on disk."""

    starts: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.starts += 1


def crashing(down_max: int) -> World:
    faults = Faults(crashes=2, down_max=down_max)
    return World.of(Forgetful("n1"), Forgetful("n2"), faults=faults)


@pytest.mark.parametrize("down_max", [1, 2])
def test_no_more_nodes_are_down_at_once_than_allowed(down_max: int) -> None:
    prop = always(crashing, down_max=down_max)(lambda world: world["n1"].is_up or world["n2"].is_up)
    assert check(prop, by=smt()).holds == check(prop, by=bfs()).holds == (down_max == 1)


# -- determinism ---------------------------------------------------------------------------------


@pytest.mark.slow
def test_earlier_checks_change_no_result() -> None:
    """Earlier checks have no effect, whether by solver or search, and of whichever scenario."""

    def asked(*order: str) -> dict[str, list[str]]:
        broken = lock.the_store_is_written_in_order_of_tokens.over(
            lock.two_workers, store=TrustsStaleWriters
        )
        vote = single_leader_per_term(3, kind=VotesInMemory, faults=Faults(crashes=1))
        said = {}
        for name in order:
            prop = {"lock": broken, "vote": vote}[name.split()[0]]
            by = smt(least="") if name.endswith("smt") else bfs()
            within = raft.max_term(1) if prop is vote else two_tokens
            verdict = check(prop, by=by, within=within)
            assert isinstance(verdict, Broken)
            said[name] = [*map(str, verdict.schedule), *verdict.notes]
        return said

    one = asked("lock smt", "vote smt")
    other = asked("vote bfs", "vote smt", "lock bfs", "lock smt")
    assert {name: other[name] for name in one} == one


def test_a_goal_is_not_called_unreachable_if_an_exception_may_hide_it() -> None:
    goal = reachable(fragile, network=duplicating())(lambda world: False)
    report = explore(goal.scenario, goal, by=smt(search=False))
    assert report[goal].unknown
    assert any(prop.sort is Sort.NO_RAISE and got.broken for prop, got in report.verdicts.items())


@pytest.mark.parametrize(
    "run", [prove, lambda prop: check(prop, by=smt()), lambda prop: check(prop, by=induction())]
)
def test_there_is_no_proof_beside_a_caught_assertion(run):
    class Careless(Node):
        is_done: bool = False

        @action
        def finish(self, host):
            with suppress(Exception):
                assert not self.is_done
            self.is_done = True

    verdict = run(always(lambda: World.of(Careless("n")))(lambda world: True))
    assert not verdict.holds
    assert "it was caught" in str(verdict) or "may raise" in str(verdict)
