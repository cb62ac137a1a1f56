"""A log is accepted exactly if it is a run of the model, and a mismatch says what differs."""

from __future__ import annotations

import enum
import gzip
import json
from dataclasses import dataclass
from decimal import Decimal

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    World,
    action,
    always,
    call,
    duplicating,
    durable,
    message,
    monitor,
    on,
    ordered,
    step_always,
    unlimited,
    unordered,
)
from happysim.clients import choose
from happysim.conformance.values import agrees
from happysim.content.prng import Random
from happysim.logs import Event, LogError, assert_log, check_log, log_mapping
from happysim.steps import Step
from properties.support.sizes import sized
from tests.support.tables import combinations


@message
class Add:
    amount: int


class Peer(Node):
    total: int = durable(default=0)
    given: int = 0

    @action(over=[0, 1, 2], when=lambda self: self.given < 4)
    def give(self, host, amount):
        self.given += host.choose([1, 2])
        host.send("b" if self.name == "a" else "a", Add(amount))

    @on(Add)
    def add(self, host, sender, add):
        if add.amount > self.total:
            self.total += add.amount
            host.sync()
            host.set_timer("forget", seconds=1)

    @on.timer("forget")
    def forget(self, host):
        self.total = 0


NETWORKS = {"unordered": unordered, "ordered": ordered, "duplicating": duplicating}


def peers(network="unordered", crashes=unlimited):
    faults = Faults(crashes=crashes)
    return World.of(Peer("a"), Peer("b"), network=NETWORKS[network](), faults=faults)


def give(node, amount, **more):
    return {"node": node, "name": "give", "arguments": {"amount": amount}, **more}


def add(node, amount, **more):
    source = "b" if node == "a" else "a"
    return give(node, amount, name="Add", source=source, **more)


def by_node(lines):
    return [[each for each in lines if each["node"] == node] for node in "ab"]


def transitions(world):
    """Yield every step with its next state. A duplicating network keeps an ignored message."""
    for choice, slot, move in world.enabled():
        if not choice.crashing:
            stays = move.is_ignored and world.tables.network.kind == "duplicating"
            yield Step(world, choice), world if stays else world.take(choice, slot, move)


def is_run(world, logs, unlogged):
    """Decide by brute force whether some interleaving of `logs` is a run from `world`."""
    start = world, (0,) * len(logs)
    stack, seen = [start], {(world.numbers, start[1])}
    while stack:
        world, positions = stack.pop()
        if positions == tuple(map(len, logs)):
            return True
        for step, after in transitions(world):
            found = [positions] * (step.name in unlogged)
            for number, at in enumerate(positions):
                for line in logs[number][at : at + 1]:
                    fits = (line["node"], line["name"]) == (step.node, step.name)
                    fits = fits and line.get("arguments", step.arguments) == step.arguments
                    if fits and all(
                        getattr(after[step.node], k) == e for k, e in line["state"].items()
                    ):
                        found.append((*positions[:number], at + 1, *positions[number + 1 :]))
            stack += [(after, each) for each in found if (after.numbers, each) not in seen]
            seen |= {(after.numbers, each) for each in found}
    return False


@pytest.mark.parametrize(
    ("network", "unlogged"),
    sized([("unordered", ())], combinations(NETWORKS, [(), ("forget",), ("Add",)])),
    ids=str,
)
def test_the_verdict_is_that_of_a_brute_force_search(network, unlogged) -> None:
    mapping, first, kinds = log_mapping(peers, unlogged, network=network), peers(network), set()
    for seed in range(sized(1, 3)):
        random, world, lines = Random(seed), first, []
        while len(lines) < sized(4, 7):
            step, world = random.choice([*transitions(world)])
            line = {"node": step.node, "name": step.name, "source": step.source or None}
            line["state"] = {"total": world[step.node].total} if random.below(3) else {}
            line |= {"arguments": step.arguments} if random.below(3) else {}
            lines += [line] * (step.name not in unlogged)
        assert_log(mapping, lines)
        assert_log(mapping, *by_node(lines))
        random.choice(lines)["state"] = {"total": 1 + random.below(3) if seed else 9}
        for logs in [lines], by_node(lines):
            verdict = check_log(mapping, *logs)
            assert verdict.holds == is_run(first, logs, unlogged), seed
            if verdict.unknown:  # With a budget, a drop could also come outside its outage.
                assert any(line["name"] == "drop" for line in lines), seed
                assert "Faults(drops=0)" in verdict.reason, seed
            kinds.add(verdict.kind)
    assert "broken" in kinds


def test_a_mismatch_has_its_place_both_values_and_the_last_steps() -> None:
    verdict = check_log(peers, [give("a", 2), {"level": "info"}, add("b", 2, state={"total": 3})])
    assert (verdict.kind, verdict.file, verdict.line) == ("broken", "log 1", 3)
    assert verdict.differences == [("b.total", 3, 2)]
    assert "give(2)" in str(verdict).partition("last matched")[2]
    assert [each.name for each in verdict.run.steps] == ["give"]
    assert check_log(peers, [give("a", 2), add("b", 1)]).differences == [("arguments.amount", 1, 2)]
    possible = check_log(peers, [{"node": "a", "name": "forget"}]).possible
    assert possible == [f"act a give({amount})" for amount in range(3)]
    with pytest.raises(AssertionError, match="line 1: a cannot take the step `Add` from b"):
        assert_log(peers, [add("a", 1)])


@pytest.mark.parametrize("source", ["b", None])
def test_the_file_with_the_cause_is_blamed_and_not_the_one_that_waits(source) -> None:
    waits = add("a", 1) | {"source": source}
    verdict = check_log(peers, [waits], [give("b", 0), give("b", 1, state={"total": 5})])
    assert (verdict.file, verdict.line) == ("log 2", 2)


def test_a_pass_names_what_was_not_mapped_and_not_exercised() -> None:
    verdict = assert_log(peers, [{"boot": 1}, give("a", 1, pid=7), {"choice": "crash b"}], [])
    assert (verdict.events, verdict.unmapped) == (2, 1)
    assert verdict.unexercised == ["Peer.forget", "Peer.add"]
    assert "1 of 3 lines were not mapped" in str(verdict)
    assert "log 2 is empty" in verdict.notes


def test_lines_from_inside_a_handler_describe_its_step() -> None:
    sent = [{"name": "Add", "target": "b", "arguments": {"amount": 2}}]
    lines = [give("a", 2, chosen=[2]), add("b", 2, before={"total": 0}, sent=[])]
    lines += [{"node": "b", "during": {"total": 0}}, {"node": "a", "sent": sent}]
    assert_log(peers, [*lines, {"node": "a", "state": {"given": 2}}])
    verdict = check_log(peers, [*lines, {"node": "b", "during": {"total": 1}}])
    assert (verdict.line, verdict.differences) == (5, [("b.total", 1, 2)])
    assert check_log(peers, [give("a", 1, sent=sent)]).differences[0][1:] == (2, 1)
    assert check_log(peers, [give("a", 1, sent=[])]).broken
    assert check_log(peers, [give("a", 2, sent=sent * 2)]).broken


class Fan(Node):
    @action
    def go(self, host):
        host.send("b", Add(1))
        host.send("b", Add(2))
        host.send("c", Add(2))

    @on(Add)
    def add(self, host, sender, add): ...


def test_each_logged_message_needs_a_sent_one_of_its_own() -> None:
    def fan():
        return World.of(*map(Fan, "abc"))

    go = {"node": "a", "name": "go"}
    to_b, one, two = {"target": "b"}, {"arguments": {"amount": 1}}, {"arguments": {"amount": 2}}
    # The first fit of `to_b` is the only one of `one`.
    assert check_log(fan, [{**go, "sent": [to_b, two, one]}]).holds
    assert check_log(fan, [{**go, "sent": [one, one, two]}]).broken
    assert check_log(fan, [go, {"node": "a", "sent": [one, one]}]).broken


def test_a_mapping_may_sort_lines_derive_fields_and_give_several_steps() -> None:
    @log_mapping(peers, derived={"double": lambda peer: 2 * peer.total}, order=lambda e: e["at"])
    def mapping(line):
        if line["at"] == 1:
            return [Event("b", "start"), Event("a", "give"), Event("b", ("forget", "deliver"))]
        return [Event("b", "crash"), Event("b", "restart", state={"double": line["double"]})]

    assert_log(mapping, [{"at": 2, "double": 4}, {"at": 1}])
    assert check_log(mapping, [{"at": 2, "double": 3}, {"at": 1}]).line == 1


class Twice(Node):
    written: int = durable(default=0)

    @action
    def write(self, host):
        for _ in range(2):
            self.written += 1
            host.sync()


def test_a_handler_may_have_crashed_after_it_wrote_its_line() -> None:
    def twice():
        return World.of(Twice("n"), faults=Faults(crashes=unlimited))

    wrote, crash = {"name": "write", "state": {"written": 2}}, {"name": "crash"}
    restart = {"name": "restart", "state": {"written": 1}}
    assert_log(twice, [wrote, crash, restart])
    assert_log(log_mapping(twice, "crash"), [wrote, restart])
    assert check_log(twice, [wrote, crash, crash]).line == 3


def test_a_node_may_have_crashed_inside_its_first_start() -> None:
    class Formats(Twice):
        def on_start(self, host):
            if not self.written:
                self.write(host)

    def formats(**options):
        return World.of(Formats("n"), faults=Faults(crashes=unlimited, **options))

    crash, restart = {"name": "crash"}, {"name": "restart", "state": {"written": 1}}
    assert_log(formats, [crash, restart])
    assert_log(formats, [{"name": "start"}, crash, restart])
    assert_log(log_mapping(formats, "crash"), [restart])
    assert check_log(formats, [{"state": {"written": 1}}]).broken
    assert check_log(formats(start_crashes=False), [crash, restart]).broken


def test_a_logged_drop_needs_no_budget_in_an_outage() -> None:
    crash, drop, restart = ({"node": "b", "name": name} for name in ("crash", "drop", "restart"))
    lost = [give("a", 1), crash, drop, restart]
    assert_log(peers, lost)
    assert check_log(peers, [*lost, add("b", 1)]).broken
    assert "Faults(drops=0)" in check_log(peers, [give("a", 1), drop]).reason


def test_a_logged_drop_is_not_a_duplicate() -> None:
    world = World.of(Peer("a"), Peer("b"), faults=Faults(drops=1, duplicates=1))
    assert check_log(world, [give("a", 1), {"node": "b", "name": "drop"}, add("b", 1)]).broken


def test_a_limit_gives_unknown_and_is_named() -> None:
    crashes = [{"node": node, "name": "crash"} for node in "ab"]
    for budget in 0, 1:
        verdict = check_log(log_mapping(peers, crashes=budget), crashes)
        assert (verdict.kind, verdict.line) == ("unknown", budget + 1)
        assert f"Faults(crashes={budget})" in verdict.reason
    endless = log_mapping(World.of(Twice("n")), "write")
    assert_log(endless, [{"state": {"written": 40}}])
    verdict = check_log(endless, [{"state": {"written": 41}}], max_states=30)
    assert verdict.unknown
    assert "over 30 states" in verdict.reason
    assert check_log(peers, crashes, seconds=0).unknown


def small_totals():
    return peers()


@always(small_totals)
def below_two(world):
    return world["b"].total < 2 or "too much"


def test_an_invariant_is_broken_only_if_every_explanation_violates_it() -> None:
    vague = [{"node": "a", "name": "give"}, {"node": "b", "name": "Add"}]
    assert "checked below_two" in assert_log(small_totals, vague).reason
    verdict = check_log(small_totals, [*vague, {"node": "b", "state": {"total": 2}}])
    assert (verdict.kind, verdict.line, verdict.violated) == ("broken", 2, below_two)
    assert verdict.run.wrong == "too much"
    verdict = check_log(small_totals, [*vague, {"node": "b", "state": {"total": 3}}])
    assert (verdict.line, verdict.violated) == (3, None)


def test_a_property_is_checked_in_every_order_of_the_files() -> None:
    @always(peers)
    def b_is_first(world):
        return not (world["a"].given and not world["b"].total)

    @always(peers)
    def a_waits(world):
        return not (world["a"].given and world["b"].is_up)

    logs = [give("a", 1)], [give("b", 1), {"node": "b", "name": "crash"}]
    assert_log(a_waits, *logs)
    assert check_log(a_waits, logs[0] + logs[1]).broken
    assert "every explanation" in str(check_log(b_is_first, *logs))


def test_each_explanation_has_its_own_monitor() -> None:
    @monitor(peers)
    class NeverOne:
        def __init__(self):
            self.seen = []

        def __call__(self, world, name):
            self.seen.append(world["a"].given)
            return not (1 in self.seen and world["b"].given)

    assert_log(NeverOne, [give("a", 0), give("b", 0)])
    assert check_log(NeverOne, [give("a", 0, chosen=[1]), give("a", 0), give("b", 0)]).line == 3


def test_a_step_property_does_not_see_an_ignored_message() -> None:
    @step_always(peers)
    def changes(before, after):
        return any(str(before[name]) != str(after[name]) for name in "ab")

    assert_log(changes, [give("a", 0), add("b", 0)])


class Sender(Node):
    count: int = 0

    @action
    def send(self, host):
        self.count += 1
        host.send("b", Add(self.count))


def lossy():
    return World.of(Sender("a"), Peer("b"))


def test_lost_messages_do_not_pile_up_but_a_late_one_arrives() -> None:
    lines = [*[{"node": "a", "name": "send"}] * 128, add("b", 1)]
    assert len(assert_log(lossy, lines)._path[-1].world.in_flight) == 16

    @always(lossy)
    def few(world):
        return len(world.in_flight) < 100

    assert check_log(few, lines).line == 100


class Role(enum.Enum):
    LEADER = 3


@dataclass(frozen=True)
class Slot:
    term: int
    role: Role


@pytest.mark.parametrize(
    ("model", "right", "wrong"),
    [
        ((1, (2,)), [[1, [2]]], [[1, 2], [1]]),
        ({2, 10}, [[10, 2]], [[2], [2, 2], [2, 3]]),
        (Role.LEADER, ["leader", "LEADER", 3], ["follower", 1]),
        (Slot(1, Role.LEADER), [{"term": 1}, [1, "leader"]], [{"term": 2}, {"turn": 1}]),
        ({1: None, Role.LEADER: 2}, [{"1": None, "leader": 2}], [{"1": None}]),
        (b"ab", ["ab", "6162"], ["a"]),
        (Decimal("1.5"), ["1.5", 1.5], [1]),
        (1, [1.0], ["1", None]),
    ],
)
def test_json_values_agree_with_those_of_the_model(model, right, wrong) -> None:
    assert [each for each in right if not agrees(each, model)] == []
    assert [each for each in wrong if agrees(each, model)] == []


CLEAN = b"".join(json.dumps(each).encode() + b"\n" for each in (give("a", 1), add("b", 1)))


@pytest.mark.parametrize(
    "data",
    [
        b"\xef\xbb\xbf" + CLEAN,
        CLEAN.replace(b"\n", b"\r\n\r\n"),
        gzip.compress(CLEAN, mtime=0),
        CLEAN.decode().encode("utf-16"),
    ],
    ids=["BOM", "CRLF", "gzip", "UTF-16"],
)
def test_variants_of_a_file_give_the_clean_result(data, tmp_path) -> None:
    (tmp_path / "log").write_bytes(data)
    verdict = assert_log(peers, tmp_path / "log")
    assert verdict.events == 2


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"", "log: the log is empty"),
        (b'{"text": "hello"}', "log: no line is an event"),
        (b"[1]", "log: no line has a JSON object"),
        (gzip.compress(CLEAN, mtime=0)[:-9], "log: cannot be read"),
        (b'{"node": "c", "name": "give"}', "line 1: the model has no node 'c'; it has a, b"),
        (b'{"node": "a", "state": {"totl": 0}}', "line 1: cannot read a.totl"),
        (b'{"node": "a", "state": "up"}', "line 1: expected an object with named values"),
        (b'{"node": "a", "during": {"total": 0}}', "line 1: during and sent need an earlier"),
        (b'{"choice": "jump"}', "line 1: 'jump' is not the text of a step"),
    ],
)
def test_bad_input_is_an_error_with_its_place(data, error, tmp_path) -> None:
    (tmp_path / "log").write_bytes(data)
    with pytest.raises(LogError, match=error):
        check_log(peers, tmp_path / "log")


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (give("a", 1, name="giv"), "no step 'giv'; it has Add, forget, give, and kinds"),
        (give("a", 1, name=["forget", "giv"]), "no step 'giv'"),
        (give("a", 1, name=["forget", 3]), "no step 3"),
        (give("a", 1, arguments={"sum": 1}), "give has no argument 'sum'; it has amount"),
        (add("b", 2, arguments={"sum": 2}), "Add has no argument 'sum'"),
        (give("b", 2, name="deliver", arguments={"sum": 2}), "deliver has no argument 'sum'"),
        ({"choice": "act a giv(1)"}, "the action giv; it has give"),
        (give("a", 1, sent=[{"to": "b"}]), "`sent` has no key 'to'"),
        (give("a", 1, sent=[{"target": "B"}]), "no node 'B'"),
        (give("a", 1, sent=[{"name": "Ad"}]), "no step 'Ad'"),
        ({"node": "a", "sent": [{"arguments": {"sum": 2}}]}, "no argument 'sum'"),
    ],
)
def test_a_name_that_the_model_cannot_have_is_an_error_and_not_a_mismatch(line, error) -> None:
    with pytest.raises(LogError, match=f"log 1, line 2: .*{error}"):
        check_log(peers, [give("a", 2), line])
    assert check_log(peers, [give("a", 5), give("a", 0), line]).line == 1


def test_an_unknown_name_in_unlogged_is_an_error() -> None:
    with pytest.raises(LogError, match="unlogged=: the model has no step 'giv'"):
        check_log(log_mapping(peers, ("a", "crash", "giv")), [add("b", 1)])
    with pytest.raises(LogError, match=r"no step <class .*Add'>; it has Add"):
        check_log(log_mapping(peers, (Add, "giv")), [add("b", 1)])


class Listener(Node):
    heard: int = 0

    @action(when=lambda self: not self.heard)
    def greet(self, host):
        host.send(self.name, {"type": "hello"})

    @on.foreign
    def hear(self, host, sender, sent):
        self.heard = 1


def test_with_a_catch_all_handler_a_mismatch_names_the_unlogged_steps_that_never_occurred() -> None:
    model, lines = World.of(Listener("n")), [{"name": "greet"}, {"state": {"heard": 1}}]
    assert_log(log_mapping(model, "hello"), lines)
    assert_log(model, [lines[0], {"name": "hello", "arguments": {"type": "hello"}}])
    verdict = check_log(log_mapping(model, ("helo", "crash")), lines)
    assert "no step of unlogged= was named helo; check the spelling" in verdict.notes


def test_an_exception_of_the_mapping_has_its_line() -> None:
    with pytest.raises(LogError, match="log 1, line 1: the mapping raised KeyError"):
        check_log(log_mapping(peers)(lambda line: line["event"]), [{}])


def test_an_unlogged_step_that_the_explanation_takes_is_exercised() -> None:
    verdict = assert_log(log_mapping(peers, "give"), [add("b", 1)])
    assert verdict.unexercised == ["Peer.forget"]


def test_a_search_that_was_stopped_blames_no_value() -> None:
    endless = log_mapping(World.of(Twice("n")), "write")
    verdict = check_log(endless, [{"state": {"written": 41}}], max_states=30)
    assert (verdict.kind, verdict.line, verdict.differences) == ("unknown", 1, [])
    assert "differs" not in str(verdict)


def test_a_step_that_is_not_enabled_comes_with_the_fields_and_steps_of_its_node() -> None:
    exhausted = [give("a", 0, chosen=[2])] * 2
    others = [add("b", 0)] * 2 + [give("b", 0, chosen=[1])] * 4
    report = str(check_log(peers, [*exhausted, *others, give("a", 0)]))
    assert "note: a has total=0, given=4" in report
    assert "given: 2 → 4" in report.partition("last matched")[2]


def test_a_mismatch_at_a_restart_says_how_to_allow_for_a_lost_line() -> None:
    restart = {"node": "b", "name": "restart", "state": {"total": 2}}
    assert "a crash can come between" in str(
        check_log(log_mapping(peers, "crash"), [give("a", 2), restart])
    )

    @log_mapping(peers, unlogged="crash")
    def lossy(line):
        return [Event(line["node"], ("Add", "crash"))] * (line is restart) + [Event(**line)]

    assert_log(lossy, [give("a", 2), restart])


def sized_peers(crashes=1):
    return peers(crashes=crashes)


@always(sized_peers)
def nothing_given(world):
    return world["a"].given == 0


def test_a_property_counts_if_its_arguments_differ_only_by_defaults_and_is_else_named() -> None:
    assert check_log(log_mapping(sized_peers, crashes=1), [give("a", 1)]).violated is nothing_given
    verdict = assert_log(log_mapping(sized_peers, crashes=2), [give("a", 1)])
    assert any("nothing_given" in note and "properties=" in note for note in verdict.notes)


class Counter(Node):
    total: int = 0

    @on(Add)
    def add(self, host, sender, add):
        self.total += add.amount
        host.respond(self.total)


def chooser():
    for _ in range(2):
        yield call("n", Add((yield choose([1, 2]))), timeout=1)


def served():
    return World.of(Counter("n"), Script("c", chooser))


@pytest.mark.parametrize(
    ("name", "arguments"),
    [("Add", {"amount": 2}), ("invoke", {"amount": 2}), ("invoke", {"message": {"amount": 2}})],
)
def test_a_request_of_a_script_is_named_by_its_class_or_as_invoke(name, arguments) -> None:
    asks = {"node": "c", "name": name, "arguments": arguments}
    serves = {"node": "n", "name": "Add", "state": {"total": 2}}
    answer = {"node": "c", "name": "answer", "arguments": {"result": 2}}
    assert_log(served, [asks, answer, asks, {"node": "c", "name": "timeout"}], [serves])
    assert check_log(served, [asks, serves | {"state": {"total": 1}}]).line == 2
    with pytest.raises(LogError, match="answer has no argument 'value'; it has call, result"):
        check_log(served, [asks, serves, answer | {"arguments": {"value": 2}}])
    verdict = check_log(served, [{"node": "c", "name": name, "arguments": {"amount": 3}}])
    assert [(field, logged) for field, logged, _ in verdict.differences] == [
        ("arguments.amount", 3)
    ]


def test_the_possible_requests_of_a_script_are_spelled_out() -> None:
    possible = check_log(served, [{"node": "c", "name": "answer"}]).possible
    assert ["Add(amount=1)" in each for each in possible] == [True, False]
    assert_log(log_mapping(served, "c"), [{"node": "n", "name": "Add", "state": {"total": 2}}])


def test_a_node_that_cannot_crash_casts_no_doubt_unless_its_crash_is_logged() -> None:
    def one_crashable():
        return World.of(Peer("a"), Peer("b"), faults=Faults(crashes=unlimited, crashable=["b"]))

    twice = [{"node": "b", "name": "crash"}, {"node": "b", "name": ["Add", "crash"]}]
    assert check_log(one_crashable, twice).broken
    assert check_log(log_mapping(one_crashable, "crash"), [give("a", 1, state={"total": 5})]).broken
    assert "crashable" in check_log(one_crashable, [{"node": "a", "name": "crash"}]).reason
