"""The replicated lock: its table command by command, and clusters in virtual time."""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    ClientNode,
    ClientRequest,
    Crash,
    Host,
    Network,
    Node,
    Partition,
    Pause,
    ProtocolError,
    Script,
    Simulation,
    TimedOut,
    World,
    at,
    call,
    datacenter_network,
    durable,
    on,
    simulate,
    sleep,
)
from happysim.model.script import Operation
from happysim.protocols.flexible_paxos import FlexiblePaxosNode
from happysim.protocols.lock import (
    AcquireLock,
    DistributedLock,
    Expire,
    FencedStore,
    FencedWrite,
    Grant,
    LockBusy,
    LockLost,
    LockServer,
    LockTable,
    Released,
    ReleaseLock,
    Renewed,
    RenewLock,
    TryLock,
    WithdrawLock,
    Withdrawn,
    WriteAccepted,
    WriteRefused,
)
from happysim.protocols.machine import Addressed
from happysim.protocols.multi_paxos import MultiPaxosNode
from happysim.protocols.raft import Answered, KeyValue, RaftNode
from properties.lock.safety import Writer
from properties.support.sizes import sized

Kind = Callable[[str], Node]
KINDS = [
    pytest.param(RaftNode, id="Raft"),
    pytest.param(MultiPaxosNode, id="Multi-Paxos"),
    pytest.param(lambda name: FlexiblePaxosNode(name, phase_1=2, phase_2=2), id="Flexible Paxos"),
]

# -- the table -----------------------------------------------------------------------------------


def run(*asked: tuple[str, Any]) -> list[list[tuple[str, Any]]]:
    """Return the (client, result) responses to each of `asked`. Calls are numbered per client.

    An empty client name stands for the leader, or for a client that expects no response.
    """
    table = LockTable(("n1",))
    state, numbers, told = table.initial, dict[str, int](), []
    for client, command in asked:
        if (client, command) == ROUND:
            command = table.round_over(state)  # noqa: PLW2901
        if client:
            numbers[client] = numbers.get(client, 0) + 1
            command = Addressed(command, Operation(client, numbers[client]))  # noqa: PLW2901
        state, answers = table.apply(state, command)
        told.append([(operation.client, result) for operation, result in answers])
    return told


def grant(token: int, hold: int = 1, lock: str = "L") -> Grant:
    return Grant(lock, token, hold, ("n1",))


ASK, ROUND = AcquireLock("L"), ("", "the end of a round")
OLD = LockLost("L", 1)
LATE = ("c1", RenewLock("L", 1, 1))


@pytest.mark.parametrize(
    ("asked", "last"),
    [
        pytest.param([("c1", ASK)], [("c1", grant(1))], id="a free lock is granted"),
        pytest.param([("c1", ASK), ("c2", ASK)], [], id="one that is held is waited for"),
        pytest.param(
            [("c1", ASK), ("c2", AcquireLock("M"))],
            [("c2", grant(2, lock="M"))],
            id="another lock is another's",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ("c3", ASK), ("c1", ReleaseLock("L", 1, 1))],
            [("c1", Released("L", 1, 1)), ("c2", grant(2))],
            id="a release lets in who has waited longest",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ("", ReleaseLock("L", 1, 1))],
            [("c2", grant(2))],
            id="a release that awaits no answer counts as well",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ROUND], [], id="a lease outlives the round it began in"
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ROUND, ROUND],
            [("c2", grant(2))],
            id="and ends with the next",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ROUND, ("c1", RenewLock("L", 1, 1)), ROUND],
            [],
            id="unless it was renewed",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ROUND, ("c1", ASK), ROUND],
            [],
            id="or its holder asked again",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ROUND, ("c1", ASK), ROUND, ("", ReleaseLock("L", 1, 2))],
            [("c2", grant(2))],
            id="but each hold has a lease of its own, so one whose release was lost ends",
        ),
        pytest.param(
            [("c1", ASK), ("c1", ASK), ROUND, ("c1", RenewLock("L", 1, 2)), ROUND, LATE],
            [("c1", OLD)],
            id="and is not renewed by the others",
        ),
        pytest.param(
            [("c1", ASK), ("c1", RenewLock("L", 1, 1))],
            [("c1", Renewed("L", 1))],
            id="a renewal is answered",
        ),
        pytest.param(
            [("c1", ASK), ROUND, ROUND, ("c1", RenewLock("L", 1, 1))],
            [("c1", OLD)],
            id="a lease that is over is not renewed",
        ),
        pytest.param(
            [("c1", ASK), ROUND, ROUND, ("c2", ASK), ("c1", ReleaseLock("L", 1, 1))],
            [("c1", OLD)],
            id="an old grant is released without harm, and it says so",
        ),
        pytest.param(
            [("c1", ASK), ("c1", ASK), ("c2", ASK), ("c1", ReleaseLock("L", 1, 2))],
            [("c1", Released("L", 1, 2))],
            id="the inner of two holds is let go, and the lock is still held",
        ),
        pytest.param(
            [("c1", ASK), ("c1", ASK), ("", ReleaseLock("L", 1, 2)), ("", ReleaseLock("L", 1, 2))],
            [],
            id="a copy of a release counts once",
        ),
        pytest.param(
            [("c1", ASK), ("c2", TryLock("L"))],
            [("c2", LockBusy("L"))],
            id="to try is answered at once",
        ),
        pytest.param(
            [("c1", ASK), ("c1", TryLock("L"))],
            [("c1", grant(1, hold=2))],
            id="the holder may try as well",
        ),
        pytest.param(
            [
                ("c1", ASK),
                ("c2", ASK),
                ("c3", ASK),
                ("c2", AcquireLock("L", again=1)),
                ROUND,
                ROUND,
            ],
            [("c2", grant(2, hold=1))],
            id="who asks again keeps its place, and its hold",
        ),
        pytest.param(
            [("c1", ASK), ("c1", AcquireLock("L", again=1)), ("", ReleaseLock("L", 1, 1))],
            [],
            id="who asks again for what it has, has it once",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ("c2", TryLock("M")), ROUND, ROUND],
            [],
            id="who asks for something else does not wait any more",
        ),
        pytest.param(
            [("c1", ASK), ("c2", ASK), ("c1", WithdrawLock("L"))],
            [("c1", Withdrawn("L")), ("c2", grant(2))],
            id="a grant that was not heard of can be taken back",
        ),
        pytest.param(
            [("c1", ASK), ("c1", TryLock("M")), ("c2", ASK), ("c1", WithdrawLock("L", back=2))],
            [("c1", Withdrawn("L")), ("c2", grant(3))],
            id="and so can one of some calls ago",
        ),
        pytest.param([("", ASK)], [], id="nobody is granted nothing"),
    ],
)
def test_each_command_answers(asked: list[tuple[str, Any]], last: list[tuple[str, Any]]) -> None:
    assert run(*asked)[-1] == last


def test_a_retrying_client_is_queued_once_and_answered_once() -> None:
    table = LockTable()
    state, _ = table.apply(table.initial, Addressed(ASK, Operation("c1", 1)))
    state, _ = table.apply(state, Addressed(ASK, Operation("c2", 7)))
    state, _ = table.apply(state, Addressed(AcquireLock("L", again=1), Operation("c2", 8)))
    assert len(state.waiting) == 1
    _, answers = table.apply(state, ReleaseLock("L", 1, 1))
    assert [(to, result.hold) for to, result in answers] == [(Operation("c2", 8), 7)]


@pytest.mark.parametrize(
    "command",
    [
        AcquireLock("L", 0),
        TryLock("L"),
        ReleaseLock("L", 1, 1),
        RenewLock("L", 1, 1),
        WithdrawLock("L"),
        Expire(),
    ],
    ids=lambda command: type(command).__name__,
)
def test_a_command_is_a_value(command: Any) -> None:
    assert hash(command) == hash(replace(command))
    assert command == replace(command)


def test_a_renewal_without_a_client_still_renews() -> None:
    table = LockTable(("n1",))
    state, _ = table.apply(table.initial, Addressed(AcquireLock("L"), Operation("a", 1)))
    old, _ = table.apply(state, Expire())
    assert old.held != state.held
    assert table.apply(old, RenewLock("L", 1, 1)) == (replace(old, held=state.held), ())


def test_a_stale_expire_ends_no_lease() -> None:
    table = LockTable(("n1",))
    state, _ = table.apply(table.initial, Addressed(AcquireLock("L"), Operation("a", 1)))
    state, _ = table.apply(state, Expire(0))
    assert table.apply(state, Expire(0)) == (state, ())
    assert table.apply(state, Expire(1))[0].held == ()


def test_a_table_rejects_other_commands() -> None:
    with pytest.raises(ProtocolError, match="LockTable does not take 'lock it'; it takes Acquire"):
        LockTable().apply(LockTable.initial, "lock it")


# -- clusters ------------------------------------------------------------------------------------

Client = Callable[[DistributedLock], Generator[Any, Any, None]]


def cluster(kind: Kind, *clients: Client, others: tuple[Node, ...] = ()) -> World:
    """Return three servers that replicate the lock "mutex" in a datacenter, and `clients`."""
    nodes: Any = [kind(f"n{number}") for number in (1, 2, 3)]
    network = Network(name="cluster")
    network.connect_all(nodes, datacenter_network())
    lock = DistributedLock(name="mutex", nodes=nodes, network=network, lease_seconds=2.0)
    scripts = [Script(f"c{number}", client, lock) for number, client in enumerate(clients, 1)]
    return World.of(*nodes, FencedStore("store"), *others, *scripts, network=network)


def results(run: Simulation, name: str) -> list[Any]:
    """Return the results of the completed calls of the client `name`, in order."""
    return [each.result for each in run.world.history.of(name) if each.done]


def leader_of(run: Simulation) -> str:
    return next(node.name for node in run.world.nodes(Node) if getattr(node, "is_leader", False))


def takes_and_releases(lock: DistributedLock) -> Generator[Any, Any, None]:
    grant = yield lock.acquire()
    yield sleep(0.5)
    grant.release()


def keeps(lock: DistributedLock) -> Generator[Any, Any, None]:
    yield from lock.acquiring()


@pytest.mark.parametrize("kind", KINDS)
def test_requests_wait_for_a_leader(kind: Kind) -> None:
    """Three clients ask before there is a leader, and each gets the lock in turn."""
    run = simulate(cluster(kind, *[takes_and_releases] * 3), seed=1, until=5.0)
    granted = [results(run, f"c{number}")[0] for number in (1, 2, 3)]
    assert sorted(grant.token for grant in granted) == [1, 2, 3]
    assert run.world["n1"].state.held == ()


@pytest.mark.parametrize("kind", KINDS)
def test_a_dead_holders_lock_is_granted_to_the_next_waiter(kind: Kind) -> None:
    def waits(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield sleep(1.0)
        yield lock.acquire()

    run = Simulation(cluster(kind, keeps, waits), seed=1)
    run.run_until(2.0)
    assert results(run, "c2") == []
    assert run.run_until(lambda world: bool(world.history.of("c2")[0].done))
    assert 2.0 < run.now / 10**9 < 5.0  # the lease lasts for 2 to 4 seconds
    assert results(run, "c2")[0].token == 2


@pytest.mark.parametrize("kind", KINDS)
def test_tokens_and_waiters_outlive_the_leader(kind: Kind) -> None:
    """The leader crashes, and its successor has the same queue and the same token counter."""

    def waits(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield sleep(1.0)
        grant = yield lock.acquire(to="n2")
        yield grant.release(to="n2")
        yield lock.acquire(to="n2")

    run = Simulation(cluster(kind, keeps, waits), seed=3)
    run.run_until(1.5)
    dead = leader_of(run)
    assert dead != "n2"  # true for this seed; c2 talks to n2
    run.crash(dead)
    run.run_until(10.0)
    assert leader_of(run) != dead
    assert [each.token for each in results(run, "c2") if isinstance(each, Grant)] == [2, 3]


@pytest.mark.parametrize("kind", KINDS)
def test_tokens_outlive_a_restart_of_all(kind: Kind) -> None:
    def again(lock: DistributedLock) -> Generator[Any, Any, None]:
        for _ in range(2):
            grant = yield lock.acquire()
            yield grant.release()
            yield sleep(3.0)

    faults = [at(1.5, Crash(f"n{number}"), lasting=0.5) for number in (1, 2, 3)]
    run = simulate(cluster(kind, again), seed=1, until=10.0, faults=faults)
    assert [each.token for each in results(run, "c1") if isinstance(each, Grant)] == [1, 2]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 6))
def test_acquiring_and_renewing_survive_a_restart_of_their_server(seed: int) -> None:
    """The server loses the request or its response, so a single attempt would wait forever."""

    def renews(lock: DistributedLock) -> Generator[Any, Any, None]:
        grant = yield from lock.acquiring()
        yield sleep(1.0)
        yield from grant.renewing()
        grant.release()

    restarts = [at(second, Crash("n1"), lasting=0.5) for second in (0.0002, 1.0002 + seed / 1000)]
    run = simulate(cluster(RaftNode, renews), seed=seed, until=10.0, faults=restarts)
    assert type(results(run, "c1")[-1]) is Renewed


class Holder(ClientNode):
    """A node that repeatedly acquires and releases the lock, across crashes."""

    tokens: list[int] = durable([])

    def on_start(self, host: Host) -> None:
        super().on_start(host)
        if not self.commands and not self.tokens:
            self.ask(host, AcquireLock("mutex"))

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        if isinstance(result, Grant):
            self.tokens.append(result.token)
            self.ask(host, ReleaseLock("mutex", result.token, result.hold))
        elif len(self.tokens) < 20:
            self.ask(host, AcquireLock("mutex"))


@pytest.mark.parametrize("kind", sized([RaftNode], KINDS))
def test_nodes_share_a_lock_through_restarts(kind: Kind) -> None:
    names = ("n1", "n2", "n3")
    holders = tuple(Holder(name, names) for name in ("a", "b"))
    run = Simulation(cluster(kind, others=holders), seed=1)
    assert run.run_until(lambda world: len(world["a"].tokens) == 5)
    for name in ("a", leader_of(run)):
        run.crash(name)
        run.run(0.3)
        run.restart(name)
    run.run(10.0)
    tokens = [run.world[name].tokens for name in ("a", "b")]
    assert [len(each) for each in tokens] == [20, 20]
    assert len({*tokens[0], *tokens[1]}) == 40


@pytest.mark.parametrize("kind", KINDS)
def test_a_client_that_overslept_is_fenced_off(kind: Kind) -> None:
    """Kleppmann's scenario: c1 pauses while it holds the lock, and writes when it resumes."""
    c1 = Writer("c1", starts_seconds=0.5, work_seconds=3.0)
    c2 = Writer("c2", starts_seconds=1.5, work_seconds=0.5)
    world = cluster(kind, others=(c1, c2))
    run = simulate(world, seed=1, until=20.0, faults=[at(2.0, Pause("c1"), lasting=10.0)])
    assert run.world["c2"].said == [WriteAccepted(2)]
    assert run.world["c1"].said == [WriteRefused(1, 2)]
    assert run.world["store"].value == "c2"


@pytest.mark.parametrize("kind", KINDS)
def test_a_forwarded_request_survives_a_crash_of_the_leader(kind: Kind) -> None:
    """c1 asks n2, which forwards the request to a crashed leader, and then to the next one."""

    def waits(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield sleep(2.0)
        yield lock.acquire(to="n2")

    run = Simulation(cluster(kind, waits), seed=3)
    run.run_until(1.9)
    old = leader_of(run)
    assert old != "n2"
    run.run_until(1.99)
    run.crash(old)
    run.run_until(4.0)
    assert [each.token for each in results(run, "c1")] == [1]


class Asker(Node):
    """Retries its request for the lock with the same serial until it gets a response."""

    heard: list[Any] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("ask", seconds=1.0)

    @on.timer("ask")
    def ask(self, host: Host) -> None:
        if not self.heard:
            host.send("n1", ClientRequest(AcquireLock("mutex"), serial=1))
            host.set_timer("ask", seconds=0.3)

    @on(Answered)
    def hear(self, host: Host, sender: str, answer: Answered) -> None:
        self.heard.append(answer.result)


SERVERS = ["n1", "n2", "n3"]
DEAF = Partition(SERVERS, ["c1"], one_way=True)


@pytest.mark.parametrize("kind", KINDS)
def test_a_retrying_node_is_answered_once_the_lock_is_granted(kind: Kind) -> None:
    run = Simulation(cluster(kind, keeps, others=(Asker("a"),)), seed=1)
    run.run_until(2.0)
    assert run.world["a"].heard == []
    run.run_until(8.0)
    assert [type(each) for each in run.world["a"].heard] == [Grant]


@pytest.mark.parametrize("kind", KINDS)
def test_an_answer_that_was_lost_is_given_again(kind: Kind) -> None:
    deaf = at(0.5, Partition(SERVERS, ["a"], one_way=True), lasting=2.0)
    run = simulate(cluster(kind, others=(Asker("a"),)), seed=1, until=4.0, faults=[deaf])
    assert [each.token for each in run.world["a"].heard] == [1]


@pytest.mark.parametrize("kind", KINDS)
def test_a_client_that_times_out_releases_a_grant_that_it_missed(kind: Kind) -> None:
    def impatient(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield sleep(1.0)
        assert (yield from lock.acquiring(timeout=0.5, attempt_seconds=0.25)) is None

    run = Simulation(cluster(kind, impatient), seed=1, faults=[at(0.9, DEAF, lasting=0.5)])
    assert run.run_until(lambda world: bool(world["n1"].state.held))
    run.run_until(1.9)  # before the lease ends
    assert run.world["n1"].state.held == ()


def test_without_heartbeats_a_new_leader_serves_its_held_requests() -> None:
    """Otherwise its client would wait forever, because no later event would trigger it."""
    node = RaftNode("n1", heartbeat_seconds=None)
    lock = DistributedLock("mutex", [node])

    def asks() -> Generator[Any, Any, None]:
        yield lock.acquire()

    world = World.of(node, Script("c1", asks))
    asked = "c1 -> n1 ClientRequest(command=AcquireLock(lock='mutex', again=0), serial=None)"
    world = world.after(f"invoke {asked} as call 1", f"deliver {asked} as call 1")
    assert world.in_flight == ()
    world = world.step("fire n1 election")
    assert world["n1"].state.holding("mutex").session == "c1"


def test_a_client_that_times_out_leaves_the_queue() -> None:
    def impatient(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield sleep(1.0)
        timed_out = yield lock.acquire(timeout=0.25)
        assert isinstance(timed_out, TimedOut)
        yield lock.withdraw()
        assert (yield from lock.acquiring(timeout=0.5, attempt_seconds=0.25)) is None
        yield lock.try_acquire()

    run = simulate(cluster(RaftNode, keeps, impatient), seed=1, until=3.0)
    assert results(run, "c2") == [Withdrawn("mutex"), Withdrawn("mutex"), LockBusy("mutex")]
    assert run.world["n1"].state.waiting == ()


def test_a_renewed_lease_continues_and_an_expired_grant_is_lost() -> None:
    def renews(lock: DistributedLock) -> Generator[Any, Any, None]:
        grant = yield lock.acquire()
        for _ in range(5):
            yield sleep(1.5)
            assert (yield grant.renew())
        yield sleep(5.0)
        assert not (yield grant.renew())
        yield grant.release()

    run = simulate(cluster(RaftNode, renews), seed=1, until=20.0)
    _, *renewed, late, released = results(run, "c1")
    assert renewed == [Renewed("mutex", 1)] * 5
    assert late == released == LockLost("mutex", 1)


def test_a_lock_of_another_name_is_another_lock() -> None:
    def both(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield lock.acquire()
        yield lock.named("other").acquire()

    run = simulate(cluster(RaftNode, both), seed=1, until=3.0)
    assert [each.lock for each in results(run, "c1")] == ["mutex", "other"]


def test_a_stale_leader_grants_nothing() -> None:
    """It is partitioned but still believes that it leads. Its requests wait for the heal."""

    def asks(lock: DistributedLock) -> Generator[Any, Any, None]:
        yield sleep(2.0)
        grant = yield lock.acquire(to=leader)
        yield call("store", FencedWrite(grant.token, "x"))

    leader = leader_of(simulate(cluster(RaftNode), seed=1, until=1.9))
    rest = [name for name in ("n1", "n2", "n3") if name != leader]
    cut = at(1.95, Partition([leader, "c1"], rest), lasting=4.0)
    run = Simulation(cluster(RaftNode, asks), seed=1, faults=[cut])
    run.run_until(5.9)
    assert results(run, "c1") == []
    run.run_until(9.0)
    assert [type(each) for each in results(run, "c1")] == [Grant, WriteAccepted]


@pytest.mark.parametrize(
    ("nodes", "said"),
    [
        pytest.param([], r"give it nodes=\[RaftNode", id="none"),
        pytest.param([LockServer("n1")], "is not a Raft or Multi-Paxos node", id="other nodes"),
        pytest.param(["n1"], "'n1' is not a Raft or Multi-Paxos node", id="names"),
        pytest.param(
            [RaftNode("n1", machine=KeyValue())], r"use lock\.named\('other'\)", id="in use"
        ),
    ],
)
def test_nodes_that_cannot_replicate_a_lock_are_rejected(nodes: list[Any], said: str) -> None:
    with pytest.raises(ProtocolError, match=said):
        DistributedLock("mutex", nodes)


def test_a_lease_of_zero_seconds_is_rejected() -> None:
    with pytest.raises(ProtocolError, match="'L': lease_seconds=0; it must be positive"):
        DistributedLock("L", [RaftNode("n1")], lease_seconds=0)


def test_two_handles_of_one_cluster_are_of_one_table() -> None:
    nodes = [RaftNode(f"n{number}") for number in (1, 2, 3)]
    one, other = DistributedLock("L", nodes), DistributedLock("M", nodes)
    assert other == one.named("M")
    with pytest.raises(ProtocolError, match="'n4' is not one of its servers: n1, n2, n3"):
        one.acquire(to="n4")


def test_a_lock_has_its_nodes_join_the_network_that_it_is_given() -> None:
    network = Network("cluster")
    nodes = [RaftNode(f"n{number}") for number in (1, 2, 3)]
    network.join(nodes[1])
    for name in ("L", "M"):
        DistributedLock(name, nodes, network)
    assert [each.name for each in network.members] == ["n2", "n1", "n3"]


# -- the client script's interface ---------------------------------------------------------------

LOCK = DistributedLock("L", [RaftNode(f"n{number}") for number in (1, 2, 3)])


def test_withdraw_cancels_the_previous_call_at_the_first_server() -> None:
    assert LOCK.withdraw() == call("n1", ClientRequest(WithdrawLock("L", 1)))


@pytest.mark.parametrize(
    ("timeout", "waits"), [(0.0, [0.0]), (0.1, [0.1]), (1.0, [1.0]), (2.5, [1.0, 1.0, 0.5])]
)
def test_acquiring_retries_until_its_timeout_and_tries_at_least_once(
    timeout: float, waits: list[float]
) -> None:
    attempts = len(waits)
    acquiring = LOCK.acquiring(timeout)
    asked = [next(acquiring)]
    asked += [acquiring.send(TimedOut()) for _ in range(attempts)]
    servers = ("n1", "n2", "n3")[:attempts]
    wanted = [ClientRequest(AcquireLock("L", again)) for again in range(attempts)]
    *attempted, withdrawal = asked
    assert attempted == [
        call(to, each, wait) for to, each, wait in zip(servers, wanted, waits, strict=True)
    ]
    assert withdrawal == call("n1", ClientRequest(WithdrawLock("L", attempts)), timeout=1.0)


def test_a_held_lock_sends_its_requests_and_compares_by_its_grant() -> None:
    sent: list[Any] = []
    held = Grant("L", 7, 1, ("n1", "n2")).__bind__(sent)
    assert held.release() == call("n1", ClientRequest(ReleaseLock("L", 7, 1)))
    assert held.renew(to="n2") == call("n2", ClientRequest(RenewLock("L", 7, 1)))
    assert len(sent) == 2
    assert held == Grant("L", 7, 1, ("n1", "n2")).__bind__([])
    assert hash(LOCK) == hash(LOCK.named("L"))
    assert repr(held) == "HeldLock(lock='L', token=7, hold=1, servers=('n1', 'n2'))"
    assert not LockBusy("L")
