"""Chain replication in virtual time, under fixed faults: leases, and the detection of failures.

Runs with random faults are in `suite.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import (
    Crash,
    Faults,
    Host,
    Link,
    Network,
    Node,
    Partition,
    Script,
    World,
    always,
    at,
    bounded,
    call,
    constant,
    eventually,
    monitor,
    on,
    reachable,
    simulated,
    sleep,
)
from happysim.protocols.chain import (
    ChainMaster,
    ChainServer,
    Failed,
    Query,
    Update,
    first_chain,
)
from happysim.spec.policy import Policy
from happysim.suites.counters import (
    CALM_SECONDS,
    Add,
    Counters,
    CountsAreLinearizable,
    Total,
    counter_clients,
)
from happysim.suites.names import server_names
from happysim.suites.protocols.chain_and_primary_backup import progress
from properties.support.sizes import slow
from properties.support.worlds import lan_without

FAULT_SECONDS = 12.0


def readers(names: tuple[str, ...], patience: float | None = 0.5) -> list[Script]:
    """Return two clients: w keeps writing at the first of `names`, and r reading at the last.

    `patience` is the timeout of a write, in seconds.
    """

    def write() -> Iterator[Any]:
        for number in range(1, 60):
            command = Add("x", ("w", number), 1)
            answer = yield call(names[0], Update(command), timeout=patience)
            yield sleep(0.2 if isinstance(answer, int) else 0.3)

    def read() -> Iterator[Any]:
        for number in range(1, 100):
            yield call(names[-1], Query(Total("x", ("r", number), 1)), timeout=0.2)
            yield sleep(0.1)

    return [Script("w", write), Script("r", read)]


def cut_off(at_second: float, seconds: float, server: str = "n3") -> Policy:
    """Return a policy of one simulation that cuts `server` off from the master for `seconds`.

    The cut begins at `at_second`.
    """
    cut = at(at_second, Partition(["master"], [server]), lasting=seconds)
    return simulated(seed=1, runs=1, until=14.0, faults=[cut])


@bounded(by=cut_off(3.0, 8.0), unknown_passes=True)
def the_tail_is_cut_off(
    kind: type[ChainServer] = ChainServer, master: type[ChainMaster] = ChainMaster
) -> World:
    """The tail is cut off from the master, but not from its predecessor or the clients."""
    names = ("n1", "n2", "n3")
    servers = [kind(name, first_chain(*names), machine=Counters()) for name in names]
    network = Network("lan", default=Link(constant(0.001)))
    processes = (*servers, master("master", names, check_seconds=2.0), *readers(names))
    return World.of(*processes, network=network)


TWICE = simulated(
    seed=1,
    runs=1,
    until=12.0,
    faults=[
        at(3.0, Partition(["master"], ["n3"]), lasting=5.1),
        at(9.95, Partition(["master"], ["n3"]), lasting=0.1),
    ],
)


@bounded(by=TWICE, unknown_passes=True)
def the_tail_returns_unknowingly(kind: type[ChainServer] = ChainServer) -> World:
    """The tail misses its own removal and readmission, and then gets a lease for the new chain."""
    names = ("n1", "n2", "n3")

    def write() -> Iterator[Any]:
        yield sleep(9.0)
        yield call(names[0], Update(Add("x", ("w", 1), 1)))

    def read() -> Iterator[Any]:
        yield sleep(10.6)
        yield call(names[-1], Query(Total("x", ("r", 1), 1)), timeout=0.5)

    servers = [kind(name, first_chain(*names), machine=Counters()) for name in names]
    master, scripts = ChainMaster("master", names, check_seconds=2.0), [Script("w", write)]
    network = Network("lan", default=Link(constant(0.001)))
    return World.of(*servers, master, *scripts, Script("r", read), network=network)


@bounded(by=cut_off(3.9, 0.2), unknown_passes=True)
def one_ping_is_lost(master: type[ChainMaster] = ChainMaster) -> World:
    """The master's first ping to the tail in one detection period is lost, and nothing else."""
    return the_tail_is_cut_off(master=master)


@slow
@bounded(by=simulated(seed=1, runs=6, until=30.0), unknown_passes=True)
def a_link_is_cut(
    kind: type[ChainServer] = ChainServer,
    size: int = 3,
    cut: tuple[str, ...] = ("n1 n2",),
) -> World:
    """The links in `cut` are down permanently. All other links work."""
    names = server_names(size)
    network = lan_without(*cut)
    servers = [kind(name, first_chain(*names), machine=Counters()) for name in names]
    counting = counter_clients((Update, Query), names, 2, 1.0, 5.0)
    master = ChainMaster("master", names, check_seconds=1.0)
    return World.of(*servers, master, *counting, network=network)


MISSES_NEWS = simulated(
    seed=1, runs=1, until=6.0, faults=[at(2.9, Partition(["master"], ["n3"]), lasting=1.0)]
)


@bounded(by=MISSES_NEWS, unknown_passes=True)
def the_tail_is_asked_behind_a_cut(master: type[ChainMaster] = ChainMaster) -> World:
    """The link between n2 and n3 is down, so the tail must be removed while it has a lease.

    The tail does not learn of its removal.
    """
    names = ("n1", "n2", "n3")
    servers = [ChainServer(name, first_chain(*names), machine=Counters()) for name in names]
    keeper = master("master", names, check_seconds=1.0)
    return World.of(*servers, keeper, *readers(names, None), network=lan_without("n2 n3"))


class Reporter(Node):
    """Reports n3 as failed every second, starting after its crash."""

    def on_start(self, host: Host) -> None:
        host.set_timer("report", seconds=3.0)

    @on.timer("report")
    def report(self, host: Host) -> None:
        host.send("master", Failed("n3"))
        host.set_timer("report", seconds=1.0)


NEWS_IS_LOST = simulated(
    seed=1,
    runs=1,
    until=FAULT_SECONDS,
    faults=[at(2.5, Crash("n3")), at(2.9, Partition(["master"], ["n2"]), lasting=0.5)],
    calm=CALM_SECONDS,
)


@bounded(by=NEWS_IS_LOST, unknown_passes=True)
def news_is_lost(master: type[ChainMaster] = ChainMaster) -> World:
    """The tail n3 fails, and its predecessor n2 misses the announcement of the new chain.

    The master does not ping, and learns of the failure from reports.
    """
    names = ("n1", "n2", "n3")
    servers = [ChainServer(name, first_chain(*names), machine=Counters()) for name in names]
    counting = counter_clients((Update, Query), names[:2], 1, 1.0, FAULT_SECONDS)
    return World.of(
        *servers, master("master", names), Reporter("r"), *counting, faults=Faults(crashes=1)
    )


# -- properties -----------------------------------------------------------------------------------


@monitor(the_tail_is_cut_off)
class an_old_tail_is_silent(CountsAreLinearizable):
    """Reads are linearizable once all servers use leases, even if live ones are removed."""

    def applies_to(self, world: World, command: Any) -> bool:
        return isinstance(command, Add) or all(e.has_leases for e in world.nodes(ChainServer))


a_tail_that_returns_is_silent = an_old_tail_is_silent.over(the_tail_returns_unknowingly)
a_tail_behind_a_cut_is_silent = an_old_tail_is_silent.over(the_tail_is_asked_behind_a_cut)

progress_with_a_cut_link = eventually(a_link_is_cut)(progress)
progress_with_the_last_link_cut = progress_with_a_cut_link.over(a_link_is_cut, cut=("n2 n3",))
progress_with_one_of_two = progress_with_a_cut_link.over(a_link_is_cut, size=2)
progress_with_an_isolated_head = progress_with_a_cut_link.over(
    a_link_is_cut, cut=("n1 n2", "n1 n3")
)
progress_with_lost_news = progress_with_a_cut_link.over(news_is_lost)


@always(one_ping_is_lost)
def one_lost_message_removes_no_server(world: World) -> bool:
    return bool(world["master"].chain.epoch == 1)


@reachable(the_tail_is_cut_off)
def a_live_tail_is_removed(world: World) -> bool:
    """The master removes the tail, which is up and does not know of its removal."""
    return world["master"].chain.epoch > 1 and world["n3"].chain.epoch == 1
