"""The suites for any implementation: they catch planted bugs, and pass correct servers."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    ClientRequest,
    Faults,
    HappysimError,
    History,
    Host,
    LeaderElection,
    Node,
    PaxosNode,
    RaftNode,
    Read,
    Register,
    ScenarioError,
    Write,
    check,
    durable,
    external,
    on,
    ordered,
    suites,
)
from happysim.front.cli import main
from happysim.protocols.election import RandomizedStrategy
from happysim.protocols.paxos import Propose
from happysim.protocols.raft import ReadRequest
from happysim.sans_io import connect
from happysim.suites import Suite
from happysim.suites.implementations.clients import Client, Failure, Interface, reads_and_writes
from properties.support.samples import divide_runs
from tests.support.own_servers import Central, Elsewhere, Log, ask, log_server
from tests.support.tables import slow_case

slow = pytest.mark.slow
ALL_RESTART = Faults(crashes=2, unsynced_loss=True, drops=2)


def committed(node: Any) -> list[Any]:
    return node.impl.entries[: node.impl.committed]


def log(bug: str = "", **given: Any) -> Suite:
    """The leader of this log is fixed, so it must restart, and one follower is a quorum."""
    given = {"submit": "append", "committed": committed, "faults": ALL_RESTART} | given
    return suites.replicated_log(log_server(bug), **given)


def store_on_log(bug: str = "") -> Suite:
    return suites.linearizable_store(
        log_server(bug), submit=Log.perform, results="impl.results", faults=ALL_RESTART
    )


def store(bug: str = "", **given: Any) -> Suite:
    given = {"value": "value", "no_effect": Elsewhere, "faults": ALL_RESTART} | given
    return suites.linearizable_store(partial(Central, bug=bug), request=ask, **given)


def lock(bug: str = "", **given: Any) -> Suite:
    given = {"token": "value", "no_effect": Elsewhere, "faults": ALL_RESTART} | given
    return suites.fenced_lock(partial(Central, bug=bug), request=ask, expires=False, **given)


def raft_log(kind: type[RaftNode] = RaftNode, options: Any = (), **given: Any) -> Suite:
    def commands(node: Any, end: int | None = None) -> list[Any]:
        return [getattr(each, "command", None) for each in node.log.entries[:end]]

    return suites.replicated_log(
        lambda name: kind(name, roll_call=None, snapshot_entries=None, **dict(options)),
        request=ClientRequest,
        committed=lambda node: commands(node, node.commit_index),
        log=commands,
        term="current_term",
        leads="is_leader",
        **given,
    )


def raft_store(**options: Any) -> Suite:
    def request(operation: suites.ClientOperation) -> Any:
        if operation.kind == "read":
            return ReadRequest(Read())
        return ClientRequest(Write(operation.value), operation.serial)

    factory = partial(RaftNode, machine=Register(), roll_call=None, **options)
    is_timed = "lease_reads" in options
    return suites.linearizable_store(factory, request=request, exactly_once=True, timed=is_timed)


def election(**given: Any) -> Suite:
    return suites.leader_election(
        lambda name: LeaderElection(name, strategy=RandomizedStrategy(), roll_call=None),
        **{"leads": "is_leader", "term": "current_term", "leader": "current_leader"} | given,
    )


class CountsOldEntries(RaftNode):
    def may_commit(self, index: int) -> bool:
        return True


class Hasty(Node):
    """Decides the first proposal that it gets, on its own."""

    suffix: str = ""
    chosen: str | None = durable(None)

    @on(Propose)
    def decide(self, host: Host, sender: str, proposal: Propose) -> None:
        self.chosen = self.chosen or proposal.value + self.suffix


def hasty(suffix: str = "") -> Suite:
    return suites.consensus(partial(Hasty, suffix=suffix), request=Propose, decided="chosen")


FIGURE_2 = {"no_op": False, "pre_vote": False, "check_quorum": False}
BUGS = [
    slow_case(partial(log, "forgets"), "logs_agree[3_nodes_given_faults]"),
    slow_case(partial(log, "skips_a_peer"), "replicas_catch_up[given_faults]"),
    (partial(store, "denies_a_write"), "linearizable[3_nodes]"),
    slow_case(partial(store_on_log, "reads_locally"), "linearizable[3_nodes]"),
    (partial(lock, "loses_tokens"), "fencing_monotonic[3_nodes_given_faults]"),
    slow_case(partial(lock, "loses_holder"), "mutual_exclusion[3_nodes_given_faults]"),
    slow_case(partial(lock, "refuses_its_holder"), "never_stuck[given_faults]"),
    (hasty, "agreement[3_nodes]"),
    slow_case(partial(hasty, "!"), "validity[3_nodes]"),
    slow_case(partial(election, term=lambda node: 0), "single_leader_per_term[3_nodes]"),
    slow_case(
        partial(election, leader=lambda node: node.name), "followers_agree[transient_faults]"
    ),
    # A fixed leader or a central server may be the one that stays down.
    slow_case(partial(log, faults=None), "never_stuck[permanent_crashes]"),
    slow_case(partial(store, faults=None), "never_stuck[permanent_crashes]"),
    slow_case(
        partial(raft_log, CountsOldEntries, FIGURE_2, effort="thorough"),
        "leader_completeness[3_nodes]",
    ),
    slow_case(
        partial(raft_log, RaftNode, FIGURE_2, effort="thorough", progress_under_cuts=True),
        "never_stuck[permanent_cuts]",
    ),
]


@pytest.mark.parametrize(("make", "member"), BUGS)
def test_a_planted_bug_breaks_its_member(make: Callable[[], Suite], member: str) -> None:
    verdict = check(make()[member])
    assert verdict.broken
    assert verdict.of.name == member


CORRECT = {
    "store": store,
    "log": log,
    "log on ordered links": partial(log, network=ordered()),
    "lock": lock,
    "store on a log": store_on_log,
    "a denied write that is declared unknown": partial(
        store, "denies_a_write", no_effect=(), unknown=lambda it: it == Elsewhere()
    ),
    "figure 2 of Raft": partial(raft_log, RaftNode, FIGURE_2),
    "Raft under cuts": partial(raft_log, progress_under_cuts=True),
    "store on Raft": raft_store,
    "store with leases": partial(raft_store, lease_reads=True),
    "election": election,
    "Paxos": lambda: suites.consensus(
        lambda name: PaxosNode(name, roll_call=None), request=Propose, decided="chosen"
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", CORRECT)
def test_a_correct_implementation_raises_no_alarm(name: str) -> None:
    assert check(divide_runs(CORRECT[name](), 40)).unknown


EXTERNAL_REGISTER = """
import json, sys
for event in map(json.loads, sys.stdin):
    if event.get("do") == "start":
        value = event["disk"]
    else:
        body = event["body"]
        if body["kind"] == "write":
            value = body["value"]
            print(json.dumps({"disk": value if sys.argv[1] == "saves" else None}))
        reply = {"in_reply_to": body["msg_id"], "value": value}
        print(json.dumps({"dest": event["src"], "body": reply}))
    print(json.dumps({"done": True, "key": [value]}), flush=True)
"""


@slow
@pytest.mark.skipif(sys.platform == "win32", reason="external nodes need POSIX")
@pytest.mark.parametrize("habit", ["saves", "forgets"])
def test_an_external_store_must_keep_its_value_over_a_crash(habit: str, tmp_path: Path) -> None:
    (tmp_path / "register.py").write_text(EXTERNAL_REGISTER)
    command = [sys.executable, tmp_path / "register.py", habit]
    suite = suites.linearizable_store(lambda name: external(name, command), request=ask, nodes=1)
    assert check(divide_runs(suite, 4)).broken == (habit == "forgets")


@dataclass
class Reply:
    value: Any


class Plain:
    def __init__(self, value: Any) -> None:
        self.value = value


class Lone:
    """A register and a lock that anyone gets, which answers with `reply(value)`."""

    def __init__(self, reply: Callable[[Any], Any]) -> None:
        self.reply, self.value, self.token, self.results = reply, None, 0, {}

    def submit(self, operation: Any) -> None:
        self.token += 1
        if operation.kind == "write":
            self.value = operation.value
        found = self.token if operation.kind == "acquire" else self.value
        self.results.setdefault(operation.id, self.reply(found))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reply", "accessor"),
    [
        (Reply, "value"),
        (Plain, "value"),
        (lambda value: {"value": value}, "value"),
        (lambda value: ("ok", [value]), lambda response: response[1][0]),
    ],
)
@pytest.mark.parametrize("role", ["value", "token"])
def test_a_lone_server_may_answer_with_any_object(role: str, reply: Any, accessor: Any) -> None:
    make: Any = suites.linearizable_store if role == "value" else suites.fenced_lock
    server = connect(lambda name: Lone(reply))
    suite = make(server, submit="submit", results="impl.results", nodes=1, **{role: accessor})
    verdict = check(divide_runs(suite, 400)[f"{suite.invariants[0]}[1_nodes]"])
    assert not verdict.broken
    assert not [each for each in verdict.notes if each.kind.name == "VACUOUS"]


def test_one_error_has_all_that_fails_in_the_first_steps() -> None:
    suite = suites.replicated_log(
        log_server(),
        submit=lambda it, command: {}[command],
        committed=lambda node: node.impl.comitted,
        term="impl.trem",
        leads=lambda node: False,
    )
    with pytest.raises(ScenarioError, match="2 problems") as raised:
        check(suite)
    said = str(raised.value)
    for line in ("node.impl.comitted,", "'trem'"):
        assert line in said
    assert said.count("File") == said.count(f'File "{__file__}"') == 1


def test_an_exception_of_the_constructor_is_an_error() -> None:
    suite = suites.leader_election(connect(lambda name: 1 // 0), leads="impl.leads", nodes=1)
    with pytest.raises(ScenarioError, match="the constructor raised ZeroDivisionError"):
        check(suite)


def test_a_misspelled_field_of_a_response_is_named() -> None:
    server = connect(lambda name: Lone(lambda value: {"value": value}))
    given: Any = {"submit": "submit", "results": "impl.results", "nodes": 1}
    with pytest.raises(HappysimError, match="vlaue"):
        check(suites.linearizable_store(server, value="vlaue", **given))
    suite = divide_runs(suites.fenced_lock(server, token="vlaue", **given), 400)
    assert "'vlaue'" in str(check(suite["fencing_monotonic[1_nodes]"]).notes)


@pytest.mark.slow
def test_a_lock_that_is_stuck_by_a_misspelled_field_names_it() -> None:
    server = connect(lambda name: Lone(lambda value: {"value": value}))
    suite = suites.fenced_lock(
        server, token="vlaue", submit="submit", results="impl.results", nodes=1
    )
    reason = check(suite["never_stuck[transient_faults]"], max_worlds=10).reason
    assert "has the field 'vlaue'" in reason
    assert "got {'value': " in reason


@pytest.mark.slow
def test_a_lock_that_only_denies_does_not_put_its_accessor_in_doubt() -> None:
    server = connect(lambda name: Lone(lambda value: {"value": None}))
    suite = suites.fenced_lock(
        server, token="value", submit="submit", results="impl.results", nodes=1
    )
    reason = check(suite["never_stuck[transient_faults]"], max_worlds=10).reason
    assert "never gets the lock" in reason
    assert "token=" not in reason


def test_a_new_server_need_not_have_a_term() -> None:
    suite = log(term=lambda node: node.impl.entries[-1], leads=lambda node: False)
    assert check(divide_runs(suite, 2000)["logs_agree[3_nodes]"]).unknown


def scenarios(suite: Suite) -> list[str]:
    return list(dict.fromkeys(each.scenario.function.__name__ for each in suite))


def test_the_options_select_the_scenarios() -> None:
    usual = scenarios(raft_log())
    assert usual == [
        "openings",
        *("3_nodes_first_elections", "3_nodes_elections", "3_nodes", "3_nodes_crashes"),
        *("3_nodes_interrupted", "5_nodes_elections", "5_nodes_crashes", "leader_changes"),
        *("transient_faults", "permanent_crashes", "random_faults"),
        *("steady_state", "long_run", "long_outages"),
    ]
    assert scenarios(raft_log(progress_under_cuts=True)) == [
        *usual[:-4],
        "permanent_cuts",
        *usual[-4:],
    ]
    timed = ["openings", "random_faults", "permanent_crashes", "leader_changes", *usual[-3:]]
    assert scenarios(raft_log(timed=True)) == timed
    assert "never_stuck" in raft_log(timed=True).invariants
    of_four = ["4_nodes_first_elections", "4_nodes", "4_nodes_crashes", "leader_changes"]
    assert scenarios(election(nodes=4))[:6] == ["openings", "failovers", *of_four]


def test_requests_are_duplicated_only_for_a_store_that_detects_duplicates() -> None:
    for detects in (False, True):
        suite = store(faults=None, exactly_once=detects)
        (world,) = suite["linearizable[3_nodes_crashes]"].scenario.given_worlds.values()
        assert world.tables.faults.duplicates == detects


def test_a_suite_names_the_invariants_that_it_leaves_out() -> None:
    assert log(term="impl.name").left_out == {
        "single_leader_per_term": "leads=",
        "leader_completeness": "leads= and log=",
    }
    assert log().invariants == (
        *("logs_agree", "validity", "never_stuck", "replicas_catch_up", "no_duplicates"),
    )
    assert raft_log().left_out == {}


def test_the_verdict_on_a_suite_says_what_was_left_out() -> None:
    suite = suites.leader_election(Node, leads=lambda node: True, nodes=1, timed=True)
    said = "the suite leaves out single_leader_per_term, which needs term="
    assert said in check(suite).notes


LACKS_TERM = """
from happysim import Node, suites

mine = suites.leader_election(Node, leads=lambda node: True, nodes=1, timed=True)
"""


@pytest.mark.slow
def test_pytest_and_the_command_say_what_was_left_out(
    pytester: pytest.Pytester, capsys: pytest.CaptureFixture[str]
) -> None:
    pytester.makepyfile(test_mine=LACKS_TERM)
    said = "*the suite mine leaves out single_leader_per_term, which needs term=; followers_agree*"
    pytester.runpytest("-v").stdout.fnmatch_lines([said])
    assert main(["check", "test_mine.py"]) == 0
    assert "single_leader_per_term  left out; needs term=" in capsys.readouterr().out


def test_calls_that_timed_out_keep_their_place_among_the_attempts() -> None:
    history = History().invoke("c1", 0).abandon("c1").invoke("c1", 0).complete("c1", "ok")
    history = history.invoke("c1", 0).abandon("c1").invoke("c1", 0).complete("c1", Elsewhere())
    client = Client("c1", 0, partial(reads_and_writes, ("write", "read"), False))
    attempts = Interface("suite", ask, 1.0, Elsewhere).attempts(history, client)
    assert [(e.operation.kind, e.operation.serial, e.outcome) for e in attempts] == [
        ("write", 1, Failure.UNKNOWN),
        ("write", 2, "ok"),
        ("read", 3, Failure.UNKNOWN),
        ("read", 4, Failure.NO_EFFECT),
    ]


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda: suites.leader_election(Log, leads="leads"), "sans_io.connect"),
        (lambda: suites.leader_election(lambda name: Central("a"), leads="x"), "named n1 'a'"),
        (lambda: suites.leader_election(lambda name: name, leads="x"), "gave a str"),
        (lambda: suites.consensus(Hasty, decided="chosen"), "pass either request="),
        (lambda: suites.consensus(Hasty, decided="chosen", submit="decide"), "pass request="),
        (lambda: suites.linearizable_store(log_server(), submit="perform"), "go together"),
        (partial(log, bug="", commit="x"), "there is no keyword commit="),
        (partial(log, committed=3), "committed=3"),
        (partial(log, timeout=0), "timeout=0"),
        (partial(log, network="tcp"), r"pass tcp\(\) or ordered"),
        (partial(store, no_effect="Elsewhere"), "pass a class of responses"),
    ],
)
def test_a_bad_argument_is_an_error(make: Callable[[], Suite], said: str) -> None:
    with pytest.raises(ScenarioError, match=said):
        make()


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (partial(log, committed=lambda node: [[1, e] for e in committed(node)]), "not a command"),
        (partial(log, committed="impl.committed"), "give the commands in order"),
        (partial(store, no_effect=()), "no_effect= or unknown="),
        (partial(store, value=None), "let value= give the value"),
        (partial(lock, token=lambda response: response), "give a number"),
    ],
)
def test_a_wrong_accessor_is_an_error_and_not_a_violation(make: Any, said: str) -> None:
    with pytest.raises(HappysimError, match=said):
        check(make())
