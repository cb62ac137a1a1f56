"""`no_deadlock` distinguishes termination from deadlock, and names what is waiting."""

import asyncio
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    Script,
    World,
    action,
    bfs,
    call,
    check,
    dfs,
    explore,
    message,
    no_deadlock,
    on,
    portfolio,
    program,
    quiescent,
    randomly,
    shrink,
    simulated,
    swarm,
    uniform,
)
from happysim.faults import Pause
from happysim.kernel.switch import VARIABLE
from happysim.networks import unordered
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from properties.support.sizes import sized
from tests.support.kernels import needs_native
from tests.support.tables import combinations


@message
class Take:
    pass


@message
class Granted:
    pass


@message
class Release:
    pass


class Fork(Node):
    queue: tuple[str, ...] = ()

    @on(Take)
    def take(self, host, sender, message):
        self.queue += (sender,)
        if len(self.queue) == 1:
            host.send(sender, Granted())

    @on(Release)
    def release(self, host, sender, message):
        self.queue = self.queue[1:]
        if self.queue:
            host.send(self.queue[0], Granted())


class Philosopher(Node):
    forks: tuple[str, str]
    repeats: bool = True
    held: int = -1
    has_eaten: bool = False

    @action(when=lambda self: self.held < 0 and not self.has_eaten)
    def begin(self, host):
        self.held = 0
        host.send(self.forks[0], Take())

    @on(Granted)
    def granted(self, host, sender, message):
        self.held += 1
        if self.held == 1:
            host.send(self.forks[1], Take())
        else:
            self.held, self.has_eaten = -1, not self.repeats
            for fork in self.forks:
                host.send(fork, Release())


def table(ordered=False, repeats=True):
    second = ("f", "g") if ordered else ("g", "f")
    return World.of(
        Fork("f"),
        Fork("g"),
        Philosopher("p", ("f", "g"), repeats),
        Philosopher("q", second, repeats),
    )


def all_have_eaten(world):
    hungry = [each for each in world.nodes(Philosopher) if not each.has_eaten]
    return ", ".join(f"{each.name} waits for {each.forks[each.held]}" for each in hungry) or True


class Server(Node):
    answers: bool = True

    @on(Take)
    def take(self, host, sender, message):
        if self.answers:
            host.respond(1)


def asks():
    yield call("s", Take())


def service(answers=True, loses=True, **faults):
    processes = Server("s", answers), Script("c", asks)
    return World.of(*processes, network=unordered(loses=loses), faults=Faults(**faults))


class Caller(Node):
    def on_start(self, host):
        host.invoke(Take())


def open_operation():
    return World.of(Caller("n"))


async def locks_twice():
    lock = asyncio.Lock()
    async with lock:
        await asyncio.sleep(1)
        await lock.acquire()


async def reads_in_vain():
    async def serve(reader, writer):
        await reader.read()
        writer.close()

    await asyncio.start_server(serve, "127.0.0.1", 80)
    reader, _writer = await asyncio.open_connection("127.0.0.1", 80)
    await reader.readline()


async def sleeps():
    await asyncio.sleep(1)


def running(main, beside=False):
    return World.of(program("p", globals()[main]), *[Server("s")] * beside)


philosophers = no_deadlock(table)
dinner = no_deadlock(table, repeats=False, done=all_have_eaten)
unanswered = no_deadlock(service, answers=False)
operation = no_deadlock(open_operation)
lock = no_deadlock(running, main="locks_twice")
lock_beside_node = no_deadlock(running, main="locks_twice", beside=True)
socket_beside_node = no_deadlock(running, main="reads_in_vain", beside=True)

LOCK_LINE = locks_twice.__code__.co_firstlineno + 4
REASONS = {
    "philosophers": "pass done=",
    "dinner": "deadlock: p waits for g, q waits for f",
    "unanswered": "deadlock: c waits for s to answer Take()",
    "operation": "deadlock: n waits for its operation Take() to complete",
    "lock": f"locks_twice awaits Lock.acquire() in line {LOCK_LINE}",
    "lock_beside_node": f"locks_twice awaits Lock.acquire() in line {LOCK_LINE}",
    "socket_beside_node": "reads_in_vain awaits StreamReader.readline()",
}
POLICIES = [bfs(), dfs(), portfolio(), uniform(1), swarm(1, runs=20, menu={}, loss_max=0)]


@pytest.mark.parametrize(("name", "by"), combinations([*REASONS][:: sized(3, 1)], POLICIES))
def test_a_deadlock_is_found_explained_shrunk_and_replayed(name, by, tmp_path):
    verdict = check(globals()[name], by=by)
    assert (verdict.broken, verdict.of.is_of_deadlock) == (True, True), verdict
    assert REASONS[name] in verdict.reason
    saved = save(trace_of(shrink(verdict)), tmp_path)
    replayed = replay(read(saved), Path(__file__).parents[2])
    assert (replayed.broken, replayed.exact) == (True, True), replayed
    assert REASONS[name] in replayed.run.wrong


@pytest.mark.parametrize(
    "prop",
    [
        no_deadlock(table, ordered=True, repeats=False, done=all_have_eaten),
        no_deadlock(service),
        no_deadlock(running, main="sleeps"),
        no_deadlock(running, main="sleeps", beside=True),
    ],
)
def test_a_proper_end_is_not_a_deadlock(prop):
    assert check(prop).holds
    assert not check(prop, by=swarm(1, runs=3, menu={}, loss_max=0)).broken


class Ticker(Node):
    @action
    def tick(self, host):
        pass


def test_a_system_that_never_stops_has_no_deadlock():
    verdict = check(no_deadlock(lambda: World.of(Ticker("t"))))
    assert verdict.holds
    assert "no run ever stops" in verdict.notes


def test_without_clients_or_done_every_terminal_state_is_a_deadlock():
    assert "pass done=" in check(no_deadlock(table, ordered=True, repeats=False)).reason


def test_without_done_the_verdict_says_what_it_does_not_cover():
    assert any("only with done=" in each for each in check(no_deadlock(service)).notes)


def alone(loses=True, **faults):
    nodes = Fork("f"), Philosopher("p", ("f", "g"), False), Fork("g")
    return World.of(*nodes, network=unordered(loses=loses), faults=Faults(**faults))


def test_a_message_to_a_node_that_stays_down_is_named():
    reason = check(no_deadlock(service, crashes=1, restarts=0)).reason
    assert reason.endswith("s is down; Take() from c cannot reach s")


def test_a_message_behind_a_partition_that_never_heals_is_named():
    cut = no_deadlock(alone, done=all_have_eaten, partitions=1, heals=0, splits=(("f",),))
    assert shrink(check(cut)).reason.endswith("never heals; Take() from p cannot reach f")


@pytest.mark.parametrize("kernel", ["reference", pytest.param("native", marks=needs_native)])
def test_a_partition_that_changes_no_node_is_a_deadlock_in_its_own_step(monkeypatch, kernel):
    monkeypatch.setenv(VARIABLE, kernel)
    cut = no_deadlock(alone, done=all_have_eaten, partitions=1, heals=0, splits=(("f",),))
    schedule = check(cut, by=bfs()).schedule
    assert [str(step) for step in schedule] == ["act p begin", "partition f | p g"]


def test_waiting_for_a_restart_or_a_heal_is_not_a_deadlock():
    assert check(no_deadlock(service, crashes=1, loses=False)).holds
    assert check(no_deadlock(service, crashes=1)).broken
    assert check(no_deadlock(alone, done=all_have_eaten, partitions=1, loses=False)).holds


def test_it_shares_a_search_with_quiescent_properties():
    never = quiescent(service, answers=False)(lambda world: False)
    report = explore(unanswered.scenario, unanswered, never)
    assert (report[unanswered].broken, report[never].broken) == (True, True)


def test_done_must_be_a_function():
    with pytest.raises(PropertyError, match="give a function of a world"):
        no_deadlock(table, done=True)


def test_a_pending_random_fault_does_not_hide_a_deadlock():
    stuck = no_deadlock(World.of(Node("a")), done=lambda world: False)
    faults = [randomly(Pause("a"), every=2, lasting=0.1)]
    assert check(stuck, by=simulated(runs=5, until=20, faults=faults)).broken
