"""`server_lock`: the suite for a lock or an election on Redis, PostgreSQL or any program."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Never

from happysim.content.wrong_calls import keyword_advice, keywords_of
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, check_accessor, follow, unwrapped
from happysim.programs.program import Program
from happysim.search.strategies.bfs import bfs
from happysim.suites.evidence import requiring_evidence
from happysim.suites.protocols.environment import Environment
from happysim.suites.server_lock.lock_runs import LockRuns
from happysim.suites.server_lock.rules import TITLE, Rule, Rules
from happysim.suites.server_lock.scenarios import Options, Row, for_programs, rows
from happysim.suites.server_lock.tested_lock import LockUnderTest, servers_in
from happysim.suites.suite import Case, Effort, Suite
from happysim.worlds.world import World

# The keywords of other suites, and what to do in their place.
_ADVICE = {
    "network": "contenders reach their servers through sockets; for delays, give a server latency=",
    "timing": "for delays, give a server latency=",
    "faults": "each scenario has its own; choose among them with pauses= and partitions=",
    "nodes": "each scenario has two or three contenders",
}


def server_lock(  # noqa: PLR0913 - each is a keyword that a user sets alone
    server: Program | Sequence[Program],
    *,
    expiry: float | None,
    acquire: Callable[..., Any] | None = None,
    release: Callable[[Any], Any] | None = None,
    worker: Any = None,
    holds: Accessor | None = None,
    token: Accessor | None = None,
    pauses: bool | None = None,
    partitions: bool = True,
    patience: float | None = None,
    allows: Sequence[str] = (),
    effort: Effort = "quick",
    seed: int = 1,
    **unknown: Never,
) -> Suite:
    """Return the suite for a lock or a leader election on Redis, PostgreSQL or any program.

    Give either `acquire` and `release`, or `worker` and `holds`. Up to three contenders, c1 to c3,
    run as programs, each with its own globals. The members are `mutual_exclusion`, `never_stuck`,
    and with a `token` also `fencing_monotonic` and `fencing_unique`. The scenario `two_clients` is
    searched exhaustively, and is `Unknown` if it has too many states. The others are sampled.

    The suite begins with planned runs, which wait for a holder and then cut it off, kill it or
    pause it. A `worker` that is cut off must stop holding before another starts. A pause can
    outlast any lease, so its scenarios check only the tokens if there are any.

    Args:
        server: The result of `redis_server`, `postgres_server` or `program`, or a list of them. A
            program never crashes, and has half of `patience` to start. Its default latency is
            replaced by that of each scenario.
        expiry: The seconds after which the lock of a silent holder lapses, or the period of an
            election. None if it never does, as for an advisory lock. In `long_hold`, a holder
            relies on the lock for 70% of this time, or with None for longer than `patience`.
        acquire: A function or coroutine function that returns a true value, the *grant*, if it has
            got the lock. It may wait for that, or return a false value and be called again. If it
            needs an argument, it gets the contender's name. It may raise only because of a fault,
            or while a server starts.
        release: A function or coroutine function of the grant. It may raise if the lock has lapsed.
        worker: A target as for `program`, or a class of such objects. The class, the function or
            `run` gets the contender's name if it needs an argument. After a lost reply, a cut or a
            pause, an exception or an exit with any status only ends that worker.
        holds: The accessor for whether a worker holds the lock or leads. It gets the program, as in
            `"app.is_leader"` or `lambda p: p.globals.is_leader`, and must not read a clock.
        token: The accessor for the fencing token, a number or a tuple. It gets the grant, or the
            program of a worker that holds the lock.
        pauses: Whether to add the scenarios with pauses; by default if there is a `token`.
        partitions: Whether to add the scenario `cut_off_holder`.
        patience: The seconds within which a dead holder must be replaced, or a released lock be
            taken. By default five times `expiry` plus 10, or 60 if there is no expiry.
        allows: As for `World.of`, such as `["processes"]` if the code installs a signal handler.
        effort: "quick", or "thorough" for 15 times as many steps.
        seed: Another seed gives other runs.
        unknown: Rejected. This suite has no `network`, `timing`, `faults` or `nodes`.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    for keyword in unknown:
        advice = _ADVICE.get(keyword) or keyword_advice(keyword, keywords_of(server_lock))
        raise ScenarioError(f"{TITLE} takes no {keyword}=: {advice}")
    environment = Environment("server_lock", None, None, effort, seed)
    servers = servers_in(server)
    is_lock = callable(acquire) and callable(release) and worker is holds is None
    if not (is_lock or (worker and holds and acquire is release is None)):
        raise ScenarioError(f"{TITLE}: give functions acquire= and release=, or worker= and holds=")
    for option, value in ("expiry", expiry), ("patience", patience):
        if value is not None and not (type(value) in (int, float) and 0 < value < float("inf")):
            raise ScenarioError(f"{TITLE}: {option}={value!r}; give seconds above 0, or None")
    check_accessor(TITLE, "token", token)
    patience = patience or (5 * expiry + 10 if expiry else 60)
    of_grant: Any = partial(follow, token) if isinstance(token, str) else unwrapped(token)
    read = (lambda each: of_grant(each.app.grant)) if token and is_lock else token
    rules = Rules(holds or (lambda each: each.app.grant is not None), read, patience)
    tested = LockUnderTest(servers, acquire, release, worker, expiry, patience, allows)

    def case(row: Row) -> Case:
        def world() -> World:
            rules.raise_known_error()
            return tested.world(row)

        checked = map(Rule.searched, row.checks) if row.exhaustive else row.checks
        checks = {each.name: partial(rules.stated, each) for each in checked}
        most = environment.runs(row.steps)
        count = environment.runs(row.runs) or most
        runs = LockRuns(seed, count, row.steps, scenario=row.name, has_pauses=row.faults.pauses > 0)
        by = bfs() if row.exhaustive else replace(runs, openings=row.openings)
        limits: dict[str, Any] = {"within": row.within, "max_worlds": most, "unknown_passes": True}
        return Case(row.name, world, checks, by, left_out=left_out, **limits)

    options = Options(
        is_lock=is_lock,
        expiry=expiry,
        pauses=bool(token) if pauses is None else pauses,
        partitions=partitions,
        startup=tested.startup,
        has_postgres=tested.has_postgres,
    )
    table = rows(rules, options)
    if tested.has_programs:
        table = [for_programs(row, rules, is_lock=is_lock, expiry=expiry) for row in table]
    left_out = {} if token else dict.fromkeys(("fencing_monotonic", "fencing_unique"), "token=")
    left_out |= {row.name: row.needs for row in table if row.needs}
    if not (is_lock or expiry):
        left_out["mutual_exclusion[lost_replies]"] = "expiry="
    if tested.has_postgres and "cut_off_holder" not in left_out:
        left_out["never_stuck[cut_off_holder]"] = "a server other than PostgreSQL"
    table.sort(key=lambda row: not row.is_early)
    return requiring_evidence(Suite("server_lock", [case(row) for row in table if not row.needs]))
