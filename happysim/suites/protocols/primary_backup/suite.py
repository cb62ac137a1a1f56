"""`suites.primary_backup`: the cases that check primary-backup replication."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from happysim.invariants import logs_agree, single_leader_per_term
from happysim.model.faults import Faults
from happysim.model.network import duplicating, unordered
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.protocols.primary_backup import Mode, PrimaryBackupServer, ViewService, first_view
from happysim.protocols.requests import ClientRequest
from happysim.search.strategies.bfs import bfs
from happysim.sim.faults.node import Drift, Skew
from happysim.spec.property_decorators import always, eventually, monitor, step_always
from happysim.suites.leader_churn import TextIsLinearizable
from happysim.suites.names import server_names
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
from happysim.suites.protocols.primary_backup import invariants, monitors
from happysim.suites.protocols.primary_backup.scenarios import PrimaryBackupScenarios, client
from happysim.suites.protocols.stuck import RetryingClients, stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

_RESERVED = ("name", "view", "machine", "servers")


def primary_backup(  # noqa: PLR0913 - the keywords are those of every suite
    kind: type[PrimaryBackupServer] | type[ViewService] = PrimaryBackupServer,
    service: type[ViewService] = ViewService,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    allows: Sequence[str] = (),
    **options: Any,
) -> Suite:
    """Return the suite of primary-backup replication.

    Args:
        kind: `PrimaryBackupServer`, `ViewService`, or a subclass of either.
        service: The class of the view service, if `kind` is that of the servers.
        nodes: The number of servers. By default the suite tries one to four.
        faults: The faults to inject. By default: crashes that lose unsynced writes, partitions,
            clock faults, and lost, duplicated and reordered messages.
        effort: `"quick"` or `"thorough"`.
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        allows: As for `World.of`, such as `["tear-order:PrimaryBackupServer"]` under `tears`.
        options: Options of either class, such as `mode="semi-sync"` or `check_seconds=2.0`. The
            suite varies those that are not given. It uses state machines of its own.

    Raises:
        ScenarioError: If a class, an option or another argument is not valid here.
    """
    environment = Environment(
        "primary_backup", nodes, faults, effort, seed, timing=timing, waivers=allows
    )
    shipped = PrimaryBackupServer, ViewService
    groups = PrimaryBackupScenarios(
        *server_and_coordinator(environment, kind, service, shipped, options)
    )
    check_options(options, _RESERVED, groups.server, groups.service)
    # Creating a server validates its options.
    groups.server.make("n1", first_view("n1"))
    cases = [*_exhaustive(groups, environment), *_simulated(groups, environment)]
    cases += [*_guided(groups, environment), *_stuck(groups, environment)]
    return environment.suite_of(cases)


def _modes(groups: PrimaryBackupScenarios, *preferred: Mode) -> list[Mode]:
    return [Mode(each) for each in groups.server.values("mode", *preferred)]


def _safety() -> dict[str, Check]:
    """Return the checks, by name, that hold in every replication mode, search and simulation."""
    return {
        "single_leader_per_term": partial(single_leader_per_term, term="epoch", leads="is_primary"),
        **checks_of(
            always,
            invariants.prefix_consistency,
            invariants.log_matching,
            invariants.state_matches_log,
            invariants.sound_confirmations,
            invariants.sound_seals,
            invariants.state_transfer,
            invariants.retransmission,
        ),
        **checks_of(
            step_always,
            invariants.monotonic_history,
            invariants.epoch_fencing,
            invariants.single_view_per_epoch,
            invariants.newest_log_leads,
        ),
    }


def _search_checks(is_durable: bool) -> dict[str, Check]:
    """Return the checks of a search. Unless `is_durable`, acknowledged commands may be lost."""
    promises = invariants.replication_quorum, invariants.durability, linearizable
    return _safety() | (checks_of(always, *promises) if is_durable else {})


def _exhaustive(groups: PrimaryBackupScenarios, environment: Environment) -> Iterator[Case]:
    """Yield cases without a failover, in which even ASYNC keeps every acknowledged command."""
    checks, sizes = _search_checks(is_durable=True), environment.sizes(2, 3)
    options = {
        "mode": _modes(groups, Mode.SYNC)[0],
        "log_max": groups.server.option("log_max", 1),
    }
    writer = client("a", ("n1", "x1"))
    if environment.faults is not None or not {2, 3} & set(sizes):
        size, faults = environment.size, environment.budget(Faults(crashes=1, unsynced_loss=True))
        make = partial(groups.searched, size, writer, network=unordered(), faults=faults, **options)
        depth = environment.depth(8 if size <= 3 else 5)
        yield Case(f"{size}_nodes_first_steps", make, checks, bfs(), max_depth=depth)
        return
    searched = partial(groups.searched, network=duplicating(), **options)
    if 2 in sizes:
        clients = writer, client("b", ("n1", "x2"), ("n1", "x?"))
        yield exhaustive("2_nodes", partial(searched, 2, *clients), checks)
    size = max(sizes)
    faults = Faults(crashes=1, crashable=("n1", "n2"), unsynced_loss=True)
    yield exhaustive(f"{size}_nodes_crash", partial(searched, size, writer, faults=faults), checks)


def _acknowledged_words(server: Any) -> dict[int, str]:
    """Return the commands that a primary has acknowledged, as far as its log reaches back."""
    return {
        entry.place[1]: entry.command for entry in server.log if entry.place[1] <= server.answered
    }


def _guided(groups: PrimaryBackupScenarios, environment: Environment) -> Iterator[Case]:
    faults = environment.budget(Faults(crashes=2, unsynced_loss=True))
    size, network = environment.size, environment.delivery()
    modes = _modes(groups, Mode.SEMI_SYNC, Mode.SYNC, Mode.ASYNC)

    def stocking(machine: Stock, clients: list[Script]) -> World:
        """Return a world without failovers, in which even ASYNC is linearizable."""
        nodes = groups.nodes(environment.size, None, machine=machine, mode=modes[0])
        return environment.searched(*nodes, *clients, crashes=1)

    yield equal_commands_case(environment, server_names(size), stocking)
    for mode, runs, log_max in zip(modes, (800, 400, 200), (100, 1, 0), strict=False):
        checks = _search_checks(is_durable=mode is not Mode.ASYNC)
        if mode is not Mode.ASYNC:
            checks["logs_agree"] = partial(
                logs_agree, committed=_acknowledged_words, of=PrimaryBackupServer
            )
        options = {"mode": mode, "log_max": groups.server.option("log_max", log_max)}
        make = partial(groups.with_failovers, size, faults, network, **options)
        by = environment.guided(runs)
        yield Case(f"{size}_nodes_failover_{mode.name.lower()}", make, checks, by)
    # With one command, runs go through many more views.
    for size in environment.sizes(2, 3, 4):
        writer, faults = client("a", ("n1", "x1")), environment.budget(Faults())
        make = partial(
            groups.searched,
            size,
            writer,
            network=network,
            faults=faults,
            suspects=True,
            mode=modes[0],
        )
        by = environment.guided(800 if size < 4 else 400)
        yield Case(f"{size}_nodes_many_views", make, _search_checks(modes[0] is not Mode.ASYNC), by)
    size = environment.sizes(2)[0]
    make = partial(groups.with_failovers, size, Faults(), unordered())
    checks = checks_of(always, invariants.no_command_is_dropped)
    yield Case(f"{size}_nodes_lossless", make, checks, environment.guided(300))


def _simulated(groups: PrimaryBackupScenarios, environment: Environment) -> Iterator[Case]:
    server, service = groups.server, groups.service
    # As text, because a trace stores the arguments of its scenario.
    modes = [each.value for each in _modes(groups, Mode.SYNC, Mode.SEMI_SYNC, Mode.ASYNC)]
    durable = [mode for mode in modes if mode != Mode.ASYNC]

    fast = TimeScale(service.option("check_seconds", 0.2), server.option("resend_seconds", 0.1))
    log_sizes = server.values("log_max", 100, 2, 0)

    def writing(mode: str = modes[0], log_max: int = log_sizes[0], idle: Any = ()) -> World:
        return groups.with_text(fast, environment.size, idle, mode=mode, log_max=log_max)

    if fast.suits_churn and durable:
        checks = {
            **_safety(),
            **checks_of(
                monitor, sound_beliefs=monitors.SoundBeliefs, linearizable=TextIsLinearizable
            ),
            **checks_of(eventually, converges=monitors.text_converges),
        }
        by = churn(environment, fast, 12, log_max=log_sizes, mode=durable)
        yield Case(f"{environment.size}_nodes_churn", writing, checks, by)

    timing = TimeScale(service.option("check_seconds"), server.option("resend_seconds"))

    def counting(
        size: int = environment.size, mode: str = modes[0], log_max: int = log_sizes[0]
    ) -> World:
        return groups.with_counters(timing, size, mode=mode, log_max=log_max)

    arguments = {"size": environment.sizes(1, 2, 3, 3, 4, 4), "mode": modes, "log_max": log_sizes}
    offset = -timing.slowest, timing.slowest
    menu = (
        *faults_and_bridges(),
        ("skews", Skew(offset=offset)),
        ("drifts", Drift(rate=(-0.3, 0.3))),
    )
    checks = {
        **_safety(),
        **checks_of(monitor, linearizable=monitors.CountsUnlessAsync),
        **checks_of(eventually, progress, converges=_counters_converge),
    }
    by = environment.swarm(20, timing.until, timing.calm, menu, arguments)
    yield Case("random_faults", counting, checks, by)
    yield from cut_link_cases(environment, timing, counting)


def _counters_converge(world: World) -> bool | str:
    """Once the clients have finished, all servers are in one view and agree."""
    finished = progress(world)
    return invariants.converges(world) if finished is True else finished


def _stuck(groups: PrimaryBackupScenarios, environment: Environment) -> Iterator[Case]:
    """Yield the searches for dead states. They have no reports of cut links."""
    size, mode = environment.size, _modes(groups, Mode.SYNC)[0]
    timing = TimeScale(
        groups.service.option("check_seconds"), groups.server.option("resend_seconds")
    )
    names, requests = server_names(size), [ClientRequest("x1", 1), ClientRequest("x2", 2)]
    plans = {"a": (names, requests), "b": (names[::-1], [ClientRequest("y1", 1)])}
    clients = RetryingClients(plans, timing.slowest)
    options = {"mode": mode, "log_max": groups.server.option("log_max", 1), "suspects": True}

    def make(faults: Faults) -> World:
        scripts = clients.scripts()
        return groups.searched(size, *scripts, network=unordered(), faults=faults, **options)

    def recovered(world: World) -> bool | str:
        service = world["views"]
        backups = [world[name].is_up for name in service.settled.backups]
        may_fail_over = any(backups) and (mode is not Mode.SEMI_SYNC or all(backups))
        if not (service.is_up and (world[service.settled.primary].is_up or may_fail_over)):
            return True  # No progress is promised without the service or the acknowledged commands.
        done = clients.are_done(world)
        return invariants.converges(world) if done is True else done

    down = size - 1 if timing.check_seconds else 0
    return stuck_cases(environment, make, recovered, down=down)
