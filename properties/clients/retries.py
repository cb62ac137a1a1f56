"""A cluster client gets a response to each command, and each takes effect exactly once.

Leaders crash and are partitioned, all servers crash at once, and messages are lost, so many
commands are retried.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

from happysim import (
    ClientNode,
    ClusterClient,
    CRDTStore,
    Faults,
    Host,
    MultiPaxosNode,
    Node,
    Partition,
    RaftNode,
    Script,
    World,
    always,
    at,
    bounded,
    durable,
    eventually,
    monitor,
    on,
    reachable,
    simulated,
    sleep,
    swarm,
)
from happysim.protocols.chain import ChainMaster, ChainServer, first_chain
from happysim.protocols.crdt.store import COUNTER, Get, Increment
from happysim.protocols.primary_backup import PrimaryBackupServer, ViewService, first_view
from happysim.protocols.requests import Refusal
from happysim.sim.swarm import usual_faults
from happysim.suites.counters import Add, Counters
from happysim.suites.names import server_names
from properties.support.blackout import Blackout
from properties.support.sizes import slow

COMMANDS = 20
RANDOM_FAULTS = swarm(
    seed=1,
    runs=3,
    until=5.0,
    calm=60.0,
    menu=(*usual_faults(), ("blackouts", Blackout())),
    # All nodes recover, because state that only a dead server has would block the others.
    core="all",
    arguments={"size": (1, 2, 3, 4, 5, 7)},
)


def service(node: type[Node], names: tuple[str, ...]) -> list[Node]:
    """Return servers of the class `node` with these `names`, and their master if they need one."""
    if issubclass(node, PrimaryBackupServer):
        first = first_view(*names)
        servers: list[Node] = [node(name, first, machine=Counters()) for name in names]
        return [*servers, ViewService("views", names)]
    if issubclass(node, ChainServer):
        chain = first_chain(*names)
        servers = [node(name, chain, machine=Counters()) for name in names]
        return [*servers, ChainMaster("master", names, check_seconds=1.0)]
    return [node(name, machine=Counters()) for name in names]


@bounded(by=RANDOM_FAULTS, unknown_passes=True)
def counting_up(
    node: type[Node] = RaftNode, client: type[ClusterClient] = ClusterClient, size: int = 3
) -> World:
    """One client increments a counter repeatedly, so its results must be 1, 2, 3, ..."""
    names = server_names(size)

    def count() -> Iterator[Any]:
        cluster = client(names)
        for number in range(1, COMMANDS + 1):
            yield from cluster.ask(Add("x", ("c", number), COMMANDS - number))
            yield sleep(0.4)

    return World.of(*service(node, names), Script("c", count))


class Teller(ClientNode):
    """A client node that increments a counter periodically, and stores the results."""

    asked: int = durable(0)
    told: list[Any] = durable([])

    def on_start(self, host: Host) -> None:
        super().on_start(host)
        host.set_timer("add", 0.4)

    @on.timer("add")
    def add(self, host: Host) -> None:
        if self.asked < COMMANDS:
            self.asked += 1
            self.ask(host, Add("x", ("c", self.asked), COMMANDS - self.asked))
            host.set_timer("add", 0.4)

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        self.told.append(result)


@slow
@bounded(by=RANDOM_FAULTS, unknown_passes=True)
def a_node_counts_up(
    node: type[Node] = RaftNode, client: type[Teller] = Teller, size: int = 3
) -> World:
    """A client increments a counter repeatedly. It is a node, so it may crash like the servers."""
    names = server_names(size)
    return World.of(*service(node, names), client("c", names))


def results(world: World, client: str = "c") -> list[int]:
    """Return the results that `client` has received, without `Refusal`s."""
    if tellers := world.nodes(Teller):
        return list(tellers[0].told)
    calls = world.history.of(client)
    return [each.result for each in calls if each.done and isinstance(each.result, int)]


@always(counting_up)
def each_command_takes_effect_once(world: World) -> bool | str:
    told = results(world)
    return told == list(range(1, len(told) + 1)) or f"the client is told {told}"


@eventually(counting_up)
def every_command_is_answered(world: World) -> bool | str:
    return len(results(world)) == COMMANDS or f"{len(results(world))} are answered"


@reachable(counting_up)
def a_command_is_asked_for_again(world: World) -> bool:
    return len(world.history.of("c")) > len(results(world)) + 1


once_with_multi_paxos = each_command_takes_effect_once.over(counting_up, node=MultiPaxosNode)
answered_by_multi_paxos = every_command_is_answered.over(counting_up, node=MultiPaxosNode)
once_with_a_primary = each_command_takes_effect_once.over(counting_up, node=PrimaryBackupServer)
answered_by_a_primary = every_command_is_answered.over(counting_up, node=PrimaryBackupServer)
once_with_a_chain = each_command_takes_effect_once.over(counting_up, node=ChainServer)
answered_by_a_chain = every_command_is_answered.over(counting_up, node=ChainServer)

once_for_a_node = each_command_takes_effect_once.over(a_node_counts_up)
answered_to_a_node = every_command_is_answered.over(a_node_counts_up)
once_for_a_node_by_a_primary = each_command_takes_effect_once.over(
    a_node_counts_up, node=PrimaryBackupServer
)
answered_to_a_node_by_a_primary = every_command_is_answered.over(
    a_node_counts_up, node=PrimaryBackupServer
)
once_for_a_node_by_a_chain = each_command_takes_effect_once.over(a_node_counts_up, node=ChainServer)
answered_to_a_node_by_a_chain = every_command_is_answered.over(a_node_counts_up, node=ChainServer)

# -- a partitioned server redirects to a deposed primary ------------------------------------------

# The client can reach every server.
SPLIT = simulated(
    seed=1, runs=1, until=11.0, faults=[at(0.1, Partition(["n1", "n2"], ["n3", "views"]))]
)


@bounded(by=SPLIT, unknown_passes=True)
def sent_to_the_old_primary(client: type[Any] = ClusterClient) -> World:
    """A partition separates the primary n1 and the backup n2 from n3 and the view service.

    n3 takes over. n1 cannot complete commands, and n2 still redirects the client to n1.
    """
    scenario = a_node_counts_up if issubclass(client, Teller) else counting_up
    return scenario(PrimaryBackupServer, client)


@always(sent_to_the_old_primary)
def redirects_are_bounded(world: World) -> bool | str:
    """The client is redirected or rejected at most 15 times.

    The view changes within 5 s, and the client should get about two such responses a second.
    """
    refused = sum(isinstance(each.result, Refusal) for each in world.history.of("c"))
    return refused <= 15 or f"the client is refused {refused} times"


@reachable(sent_to_the_old_primary)
def the_new_primary_is_found(world: World) -> bool:
    """The client finds the new primary. At most one command completed before the partition."""
    return len(results(world)) > 1


a_node_finds_the_new_primary = the_new_primary_is_found.over(sent_to_the_old_primary, client=Teller)

# -- CRDT stores ----------------------------------------------------------------------------------

INCREMENTS = 3


def increments(store: str, amount: int) -> Iterator[Any]:
    """Increment the counter at `store` by `amount` a few times, and keep reading it."""
    cluster = ClusterClient([store])
    for number in itertools.count():
        yield sleep((0.5, 2.0))
        if number < INCREMENTS:
            yield from cluster.ask(Increment("n", amount))
        yield from cluster.ask(Get(COUNTER, "n"))


@bounded(by=RANDOM_FAULTS, unknown_passes=True)
def counting_everywhere(store: type[CRDTStore] = CRDTStore, size: int = 3) -> World:
    """Each store has a client with its own decimal digit: c0 adds 1, c1 adds 10, and so on."""
    stores = [store(f"s{place}") for place in range(size)]
    clients = [Script(f"c{place}", increments, f"s{place}", 10**place) for place in range(size)]
    return World.of(*stores, *clients, faults=Faults(crashes=1, unsynced_loss=True))


@monitor(counting_everywhere)
class a_client_reads_each_of_its_increments_once:
    """A client sees each of its increments once, and never fewer of the others' than before."""

    def __call__(self, world: World, name: str) -> bool | str:
        read = results(world, name) if name.startswith("c") else []
        if not read:
            return True
        own = read[-1] // 10 ** int(name[1:]) % 10
        return (
            own == min(len(read), INCREMENTS) and read == sorted(read)
        ) or f"{name} reads {read}"


@eventually(counting_everywhere)
def all_read_the_sum(world: World) -> bool | str:
    size = len(world.nodes(CRDTStore))
    last = [results(world, f"c{place}")[-1:] for place in range(size)]
    return last == [[int(str(INCREMENTS) * size)]] * size or f"clients read {last}"
