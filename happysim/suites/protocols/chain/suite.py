"""`suites.chain`: the cases that check chain replication and CRAQ."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from happysim.errors import ScenarioError
from happysim.invariants import logs_agree
from happysim.model.faults import Faults
from happysim.model.network import duplicating, unordered
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.protocols.chain import ChainMaster, ChainServer, Query, Reads, Update, first_chain
from happysim.search.strategies.bfs import bfs
from happysim.sim.faults.node import Drift, Jump
from happysim.sim.nemesis import at
from happysim.spec.property_decorators import always, eventually, monitor, step_always
from happysim.suites.names import server_names
from happysim.suites.protocols.chain import invariants, monitors
from happysim.suites.protocols.chain.scenarios import ChainScenarios, FailureReporter, client
from happysim.suites.protocols.chain_and_primary_backup import (
    TimeScale,
    churn,
    cut_link_cases,
    exhaustive,
    faults_and_bridges,
    linearizable,
    progress,
)
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import check_options, server_and_coordinator
from happysim.suites.protocols.environment import Environment
from happysim.suites.protocols.equal_commands import Stock, equal_commands_case
from happysim.suites.protocols.stuck import RetryingClients, stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

_RESERVED = ("name", "chain", "machine", "servers", "spares")
# Leases are safe if the rates of two clocks differ by at most 10%.
_DRIFT = (-0.045, 0.045)


def chain(  # noqa: PLR0913 - the keywords are those of every suite
    kind: type[ChainServer] | type[ChainMaster] = ChainServer,
    master: type[ChainMaster] = ChainMaster,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    allows: Sequence[str] = (),
    **options: Any,
) -> Suite:
    """Return the suite of chain replication and CRAQ.

    Args:
        kind: `ChainServer`, `ChainMaster`, or a subclass of either.
        master: The class of the master, if `kind` is that of the servers.
        nodes: The number of servers. By default the suite tries one to four.
        faults: The faults to inject. By default: crashes that lose unsynced writes, partitions,
            and lost, duplicated and reordered messages.
        effort: `"quick"` or `"thorough"`.
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        allows: As for `World.of`, such as `["tear-order:ChainServer"]` under `tears`.
        options: Options of either class, such as `reads="any"` or `check_seconds=2.0`. The suite
            varies those that are not given. It uses state machines of its own.

    Raises:
        ScenarioError: If a class, an option or another argument is not valid here.
    """
    environment = Environment("chain", nodes, faults, effort, seed, timing=timing, waivers=allows)
    chains = ChainScenarios(
        *server_and_coordinator(environment, kind, master, (ChainServer, ChainMaster), options)
    )
    check_options(options, _RESERVED, chains.server, chains.master)
    # Creating a server validates its options.
    chains.server.make("n1", first_chain("n1"))
    if chains.server.option("has_leases") and chains.master.option("check_seconds", 1.0) is None:
        raise ScenarioError(
            "suites.chain: with has_leases=True and check_seconds=None no server ever gets a "
            "lease; give the master a check_seconds"
        )
    cases = [*_exhaustive(chains, environment), *_simulated(chains, environment)]
    return environment.suite_of(
        [*cases, *_guided(chains, environment), *_stuck(chains, environment)]
    )


def _clean_keys(world: World) -> bool | str:
    """CRAQ: a key that a server considers clean has its committed value there."""
    return invariants.clean_keys_are_committed(world, "x?", "y?")


def _safety() -> dict[str, Check]:
    """Return the checks that suit every search and every simulation."""
    return {
        **checks_of(
            always,
            invariants.update_propagation,
            invariants.inprocess_requests,
            invariants.stability,
            invariants.retransmission,
            invariants.removed_servers_redirect,
        ),
        **checks_of(
            step_always,
            invariants.monotonic_history,
            invariants.single_chain_per_epoch,
            invariants.state_transfer,
        ),
    }


def _search_checks(chains: ChainScenarios) -> dict[str, Check]:
    """Return the properties for exhaustive searches, with CRAQ's if any server may be read."""
    checks = _safety() | checks_of(always, invariants.durability, linearizable)
    if chains.server.option("reads", Reads.ANY) == Reads.ANY:
        checks |= checks_of(always, clean_keys_are_committed=_clean_keys)
    return checks


def _exhaustive(chains: ChainScenarios, environment: Environment) -> Iterator[Case]:
    checks, sizes = _search_checks(chains), environment.sizes(2, 3)
    if environment.faults is not None or not {2, 3} & set(sizes):
        size, faults = environment.size, environment.budget(Faults(crashes=1, unsynced_loss=True))
        clients = client("w", ("n1", "x1")), client("r", (f"n{size}", "x?"))
        make = partial(chains.searched, size, *clients, network=unordered(), faults=faults)
        depth = environment.depth(8 if size <= 3 else 5)
        yield Case(f"{size}_nodes_first_steps", make, checks, bfs(), max_depth=depth)
        return
    searched = partial(chains.searched, network=duplicating())
    writer = client("w", ("n1", "x1"))
    if 2 in sizes:
        others = writer, client("v", ("n1", "x2"), ("n1", "*3"))
        yield exhaustive("2_nodes", partial(searched, 2, *others), checks)
        crash = Faults(crashes=1, crashable=("n1", "n2"), unsynced_loss=True)
        reader = client("r", ("n2", "x?"))
        yield exhaustive(
            "2_nodes_crash", partial(searched, 2, writer, reader, faults=crash), checks
        )
        crashes = Faults(crashes=2, crashable=("n1", "n2"), unsynced_loss=True)
        make = partial(searched, 2, FailureReporter("reporter", ("n1", "n2")), faults=crashes)
        silent = _safety() | checks_of(always, invariants.removed_servers_are_silent)
        yield exhaustive("2_nodes_removal", make, silent, invariants.is_fail_stop)
    if 3 in sizes:
        reader = client("r", ("n1", "x?"), ("n3", "x?"))
        yield exhaustive("3_nodes", partial(searched, 3, writer, reader), checks)


def _guided(chains: ChainScenarios, environment: Environment) -> Iterator[Case]:
    checks = _search_checks(chains)
    checks["logs_agree"] = partial(
        logs_agree, committed=lambda server: server.stable_state.split(), of=ChainServer
    )
    network, guided = environment.delivery(), environment.guided

    def stocking(machine: Stock, clients: list[Script]) -> World:
        nodes = chains.nodes(environment.size, 0, None, machine=machine, has_leases=False)
        return environment.searched(*nodes, *clients, crashes=1)

    yield equal_commands_case(environment, server_names(environment.size), stocking)
    silent = checks | checks_of(always, invariants.removed_servers_are_silent)
    crashes = environment.budget(Faults(crashes=4, unsynced_loss=True))
    for size in environment.sizes(2, 3):
        make = partial(chains.with_failures, size, crashes, network, reads=True)
        assuming = invariants.is_fail_stop
        yield Case(f"{size}_nodes_fail_stop", make, silent, guided(700), assuming=assuming)
        # With one update, runs go through many more epochs.
        faults = environment.budget(Faults(crashes=int(size > 2), unsynced_loss=size > 2))
        make = partial(chains.reconfigured, size, faults, network, client("w", ("n1", "x1")))
        yield Case(f"{size}_nodes_many_epochs", make, checks, guided(1200))
    # Without leases a removed server may serve stale reads, so these clients only update.
    size = environment.size
    make = partial(chains.with_failures, size, crashes, network, reads=False)
    yield Case(f"{size}_nodes_false_suspicion", make, checks, guided(600))
    size = environment.sizes(2)[0]
    make = partial(chains.reconfigured, size, Faults(), network)
    yield Case(f"{size}_nodes_no_clients", make, _safety(), guided(5000))
    make = partial(chains.with_failures, size, Faults(), unordered(), reads=False)
    checks = checks_of(always, invariants.no_update_is_dropped)
    yield Case(f"{size}_nodes_lossless", make, checks, guided(400))


def _simulated(chains: ChainScenarios, environment: Environment) -> Iterator[Case]:
    server, master = chains.server, chains.master
    # As text, because a trace stores the arguments of its scenario.
    reads = [Reads(each).value for each in server.values("reads", "any", "tail")]
    timing = TimeScale(master.option("check_seconds", 1.0), server.option("resend_seconds"))
    safe = (True, False) if environment.drift <= _DRIFT[1] else (False,)
    leases = server.values("has_leases", *safe) if timing.check_seconds else (False,)

    fast = TimeScale(master.option("check_seconds", 0.4), server.option("resend_seconds", 0.1))

    def writing(reads: str = reads[0], has_leases: bool = leases[0], idle: Any = ()) -> World:
        return chains.with_text(fast, environment.size, idle, reads=reads, has_leases=has_leases)

    if fast.suits_churn:
        checks: dict[str, Check] = {
            **_safety(),
            **checks_of(monitor, sound_beliefs=monitors.SoundBeliefs),
            **checks_of(monitor, linearizable=monitors.TextWithLeases),
            **checks_of(eventually, converges=monitors.text_converges),
        }
        # Leases must not depend on the master's clock showing the same time as a server's.
        ahead = at(0.0, Jump("master", 100.0))
        by = churn(environment, fast, 12, ahead, reads=reads, has_leases=leases)
        yield Case(f"{environment.size}_nodes_churn", writing, checks, by)

    def counting(
        size: int = environment.size,
        spares: int = 0,
        reads: str = reads[0],
        has_leases: bool = leases[0],
        pings: bool = True,
    ) -> World:
        own = timing if pings else TimeScale(None, timing.resend_seconds)
        return chains.with_counters(own, size, spares, reads=reads, has_leases=has_leases and pings)

    is_free = "check_seconds" not in master.fixed and not server.option("has_leases")
    sizes = environment.sizes(1, 2, 3, 3, 4)
    arguments = {
        "size": sizes,
        "spares": (0, 0, 1),
        "reads": reads,
        "has_leases": leases,
        "pings": (True, True, True, False) if is_free else (True,),
    }
    drifts = [at(0.0, Drift(name, _DRIFT)) for name in ("master", *server_names(min(sizes)))]
    checks = {
        **_safety(),
        **checks_of(always, invariants.durability),
        **checks_of(monitor, linearizable=monitors.CountsWithLeases),
        **checks_of(eventually, progress, converges=_counters_converge),
    }
    by = environment.swarm(20, timing.until, timing.calm, faults_and_bridges(), arguments, drifts)
    yield Case("random_faults", counting, checks, by)
    yield from cut_link_cases(environment, timing, counting)


def _counters_converge(world: World) -> bool | str:
    """Once the clients have finished, the servers of the chain agree."""
    finished = progress(world)
    return invariants.converges(world) if finished is True else finished


def _stuck(chains: ChainScenarios, environment: Environment) -> Iterator[Case]:
    """Yield the searches for dead states. They have no leases, and no reports of cut links."""
    size, check_seconds = environment.size, chains.master.option("check_seconds", 1.0)
    names = server_names(size)
    timing = TimeScale(check_seconds, chains.server.option("resend_seconds"))
    plans: dict[str, Any] = {
        "w": (names, [Update("x1"), Update("x2")]),
        "r": (names, [Query("x?")]),
    }
    clients = RetryingClients(plans, timing.slowest)

    def make(faults: Faults) -> World:
        scripts = clients.scripts()
        return chains.searched(size, *scripts, network=unordered(), faults=faults, pings=True)

    def recovered(world: World) -> bool | str:
        master = world["master"]
        complete = [name for name in master.chain.servers if master.is_safe(name)]
        if not (master.is_up and any(world[name].is_up for name in complete)):
            return True  # No progress is promised without the master or the state.
        done = clients.are_done(world)
        return invariants.converges(world) if done is True else done

    return stuck_cases(environment, make, recovered, down=size - 1 if check_seconds else 0)
