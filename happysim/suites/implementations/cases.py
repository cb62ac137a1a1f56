"""The scenarios that all suites for any implementation share."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import product
from math import inf
from typing import Any, TypedDict

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, Accessors
from happysim.invariants.subjects import Subjects
from happysim.model.choice import Faults, unlimited
from happysim.model.connected import Connected
from happysim.model.connection import Member
from happysim.model.latency import exponential
from happysim.model.link import Link
from happysim.model.network import Delivery, causal, is_delivery, reject_causal
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode
from happysim.model.submission import Submission, Submit
from happysim.model.timing import Timing
from happysim.search.strategies.portfolio import portfolio
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Degrade, Echo, Partition
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import Randomly, at, randomly
from happysim.sim.overtime import DefaultCalm
from happysim.sim.simulated_strategy import Simulated
from happysim.spec.liveness.fairness import eventual_synchrony
from happysim.spec.property_decorators import eventually
from happysim.suites.implementations.bare_quorums import QuorumsThenGuided
from happysim.suites.implementations.clients import Client, Interface, Responses
from happysim.suites.implementations.first_run import FirstRun
from happysim.suites.implementations.first_steps import FirstSteps, Read
from happysim.suites.implementations.interrupted_rounds import InterruptedRounds
from happysim.suites.implementations.leader_changes import LeaderChanges
from happysim.suites.implementations.long_runs import Load
from happysim.suites.implementations.servers import Factory, make_servers, submitting
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.environment import Environment, Plan, TimeScale, churn, lan
from happysim.suites.protocols.stuck import TRANSIENT, Goal, recovery_cases
from happysim.suites.protocols.under_timing import with_timing
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

_CRASHES = Faults(crashes=2, unsynced_loss=True, duplicates=1)
# A simulation has no budgets, so this only selects its kinds of fault.
_ALL_KINDS = Faults(crashes=1, unsynced_loss=True, duplicates=1, partitions=1, drops=unlimited)
# The runs of a quick scenario: guided ones of up to three servers, and simulated ones.
_RUNS, _SIMULATED_RUNS = 2000, 4
# The quick runs of clients that choose their servers, and the steps after which no long run begins.
_ROAMING_RUNS, _OUTAGE_STEPS = 600, 14_000
# The quick runs of interrupted rounds, and their steps for each server.
_INTERRUPTED_RUNS, _INTERRUPTED_STEPS = 150, 20
# The quick runs of leader changes, and their most steps for each server.
_LEADER_RUNS, _LEADER_STEPS = 40, 50
# The states of a quick search: about eight steps of three servers without faults. The portfolio
# visits so few breadth first, without any runs.
_STATES = 30_000
# The calls of each client in a timed run, and the steps of all quick ones if there are no clients.
_TIMED_CALLS, _TIMED_STEPS = 12, 200_000
# In timeouts: how long a simulation injects faults, and how long progress may then take.
_FAULTY, _CALM = 30, 300
# The fault-free period of a long run, in lengths of its faulty one. Overtime may follow.
_LONG_CALM = 8
# The same for programs, whose steps cost more; the steps of all adversarial runs; and the most runs
# of a simulation. A goal that is missed gets overtime, so it needs no long fault-free period.
_PROGRAM_FAULTY, _PROGRAM_CALM, _PROGRAM_STEPS, _PROGRAM_RUNS = 8, 32, 24_000, 20
# The most adversarial runs of a scenario, because a start costs as much as many steps.
_ADVERSARIAL_RUNS = 200


class _LongRuns(Simulated):
    """A subclass, because the option `--seed` rebuilds a `Simulated` without its `steps_max`."""


class Options(TypedDict, total=False):
    """The keywords that all suites for any implementation take; see `replicated_log`."""

    nodes: int | None
    faults: Faults | None
    effort: Effort
    seed: int
    network: Delivery | None
    timeout: float
    timing: Timing | None
    timed: bool
    progress_under_cuts: bool
    allows: Sequence[str]


@dataclass(frozen=True)
class Table:
    """What a suite checks for one kind of protocol.

    Attributes:
        safety: The invariants by name. A string instead says what the user must pass to get one.
        goals: Likewise the goals that must be reached once faults stop. Only `never_stuck` is
            required while a fault lasts.
        racing: Returns the clients of a search for safety violations, given the number of servers
            and whether there are faults. Each makes a few calls.
        retrying: Returns the clients that never give up, given the number of servers.
        proposing: Returns clients with several requests for each server, none of which waits for
            another, given the number of servers.
        takes_duplicates: Whether it is harmless if the network duplicates a client's request.
        reads: Each tries one of the user's accessors on a new server.
        load: Returns the clients and the checks of a long run, given whether it has faults.
        deaths: Clients that die at a bad moment, and the goals that must still be reached.
        lease: The seconds after which a hold expires, if the user has given them.
    """

    safety: Mapping[str, Check | str]
    goals: Mapping[str, Goal | str]
    racing: Callable[[int, bool], Sequence[Client]] = lambda size, is_faulty: ()
    retrying: Callable[[int], Sequence[Client]] = lambda size: ()
    proposing: Callable[[int], Sequence[Client]] = lambda size: ()
    takes_duplicates: bool = True
    reads: Sequence[Read] = ()
    load: Callable[[bool], Load] | None = None
    deaths: Load | None = None
    lease: float = 0.0


@dataclass
class Implementation:
    """The user's servers and `options`, for the suite `name`. It makes the suite for a `Table`."""

    name: str
    factory: Factory
    options: Options
    interface: Interface = field(init=False)

    def __post_init__(self) -> None:
        self.title, given = f"suites.{self.name}", self.options
        for name in sorted(given.keys() - Options.__annotations__.keys()):
            raise ScenarioError(
                f"{self.title}: there is no keyword {name}=; give options of your servers in the "
                "factory, as in `lambda name, peers: Server(name, peers, ...)`"
            )
        self.env = Environment(
            self.name,
            given.get("nodes"),
            given.get("faults"),
            given.get("effort", "quick"),
            given.get("seed", 1),
            nodes_max=9,
            network=given.get("network"),
            timing=given.get("timing"),
        )
        self.timeout, self.network = given.get("timeout", 1.0), given.get("network")
        if type(self.timeout) not in (int, float) or not 0 < self.timeout < inf:
            raise ScenarioError(f"{self.title}: timeout={self.timeout!r}; give seconds above 0")
        if self.network is not None and not is_delivery(self.network):
            raise ScenarioError(f"{self.title}: network={self.network!r:.60}; pass ordered()")
        if self.network is not None and given.get("timed"):
            reject_causal(self.network, f"{self.title}: timed=True", "pass ordered()")
        if self.network is not None and self.env.timing:
            reject_causal(self.network, f"{self.title}: timing=", "pass ordered()")
        self._extend: Callable[[Node], Node] = lambda node: node
        self._submission: Submission | None = None
        # A bad factory is reported here, and not by each member.
        self._first = make_servers(self.title, self.factory, server_names(self.env.size))
        self.has_programs = any(isinstance(each, ProgramNode) for each in self._first)
        if self.has_programs and self.network is not None:
            reject_causal(self.network, f"{self.title}: a program", "pass ordered()")

    def reader(self, **given: Accessor | None) -> Accessors:
        """Return a reader of the servers, for those of the `given` accessors that are not None."""
        return (Subjects if self.has_programs else Accessors)(self.title, Node, **given)

    def serve(
        self,
        request: Callable[[Any], Any] | None,
        submit: Member | None,
        results: Accessor | None = None,
        no_effect: Responses = (),
        unknown: Responses = (),
    ) -> Interface:
        """Let clients reach the servers by `request`, or by `submit` and `results`."""
        given: Any = submit if request is None else request
        if (request is None) == (submit is None) or not (
            callable(given) or (request is None and isinstance(submit, str))
        ):
            raise ScenarioError(
                f"{self.title}: pass either request=, a function that makes the message for a "
                "server, or submit=, the method of a connected object or a program that takes one"
            )
        is_store = self.name == "linearizable_store"
        if submit is not None and self.has_programs:
            definite = no_effect if isinstance(no_effect, type | tuple) else ()
            self._submission = Submission(submit, definite, is_store or self.name == "fenced_lock")
        elif submit is not None:
            reader = None if results is None else self.reader(results=results)
            self._extend = submitting(self.title, submit, reader)
        # False may deny a lock, but a write that gives it has not clearly succeeded.
        self.interface = Interface(
            self.title,
            request or Submit,
            self.timeout,
            no_effect,
            unknown,
            is_store and self.has_programs,
        )
        return self.interface

    def suite(self, table: Table) -> Suite:
        """Return the suite that checks `table`."""
        preflight: Callable[[], None] | None = None
        if self.has_programs:
            healthy = partial(self._lan_world, table.retrying(self.env.size), Faults())
            periods = [self.timeout * each for each in (3, 7, 20, 70)]
            preflight = FirstRun(self.title, healthy, table.reads, periods)
        elif all(isinstance(each, Connected) for each in [*map(self._extend, self._first)]):
            # Not called now, because the glue may use names that are defined after the suite.
            make: Callable[[], World] = partial(
                self._world, self.env.size, (), False, self.network, Faults()
            )
            make = with_timing(make, self.env.timing) if self.env.timing else make
            preflight = FirstSteps(self.title, make, server_names(1)[0], table.reads).check
        rows: dict[str, Any] = {**table.safety, **table.goals}
        left_out = {name: each for name, each in rows.items() if isinstance(each, str)}
        safety = {name: rows[name] for name in table.safety if name not in left_out}
        goals = {name: rows[name] for name in table.goals if name not in left_out}
        all_end = self.env.budget(_ALL_KINDS).all_can_end
        progress = checks_of(eventually, **goals if all_end else {})
        if not all_end and (self.has_programs or self.options.get("timed")):
            left_out |= dict.fromkeys(goals, "faults= that can all end")
        if self.has_programs:
            cases = [*self._of_programs(table, safety, progress)]
        elif self.env.timing:
            cases = [*self._searches(table, safety), self._simulated(table, safety | progress)]
            cases += self._recoveries(table, goals)
        elif self.options.get("timed"):
            cases = [self._simulated(table, safety | progress)]
        elif self.network is causal():
            cases = [*self._searches(table, safety)]
        else:
            cases = [*self._searches(table, safety), self._simulated(table, safety)]
            cases += self._recoveries(table, goals)
        if table.load and self.network is not causal():
            cases += self._long_runs(table, table.load, left_out)
        duration = max(self.timeout, table.lease)
        cases = [
            replace(each, left_out=left_out, preflight=preflight, duration=duration)
            for each in cases
            if each.checks
        ]
        if self.has_programs:
            steps = _PROGRAM_STEPS // (4 if self._has_threads else 1)
            return self.env.suite_of(cases, steps, timed_runs=_ADVERSARIAL_RUNS)
        return self.env.suite_of(cases, _TIMED_STEPS // (4 if table.retrying(1) else 1))

    @property
    def _has_threads(self) -> bool:
        """Whether the servers are threaded, so that their steps cost several times as much."""
        return any(getattr(each, "happysim_is_plain", False) for each in self._first)

    def _servers(self, size: int) -> list[Node]:
        made = make_servers(self.title, self.factory, server_names(size))
        for each in made:
            if isinstance(each, ProgramNode):
                each.happysim_serve(self._submission)
        return [*map(self._extend, made)]

    def _world(
        self, size: int, clients: Sequence[Client], is_paced: bool, network: Any, faults: Faults
    ) -> World:
        scripts = [self.interface.script(each, server_names(size), is_paced) for each in clients]
        servers, allows = self._servers(size), self.options.get("allows", ())
        return World.of(*servers, *scripts, faults=faults, network=network, allows=allows)

    def _lan_world(self, clients: Sequence[Client], faults: Faults) -> World:
        network = lan(self.timeout / 100, self.network)
        return self._world(self.env.size, clients, True, network, faults)

    def _faults(self, table: Table, preferred: Faults) -> Faults:
        """Return the user's faults, or `preferred` without duplicates that may do harm."""
        is_harmless = table.takes_duplicates and self.network is None
        return self.env.budget(preferred if is_harmless else replace(preferred, duplicates=0))

    def _of_programs(
        self, table: Table, safety: Mapping[str, Check], progress: Mapping[str, Check]
    ) -> Iterator[Case]:
        """Yield the cases for programs, which all run in virtual time and fingerprint nothing."""
        if not self.options.get("timed"):
            self.env = replace(self.env, timing=self.env.timing or Timing())
            yield from self._searches(table, safety)
        timeout, faults, size = self.timeout, self._faults(table, _ALL_KINDS), self.env.size
        until, calm = _PROGRAM_FAULTY * timeout, DefaultCalm(_PROGRAM_CALM * timeout)
        env, busy = replace(self.env, faults=faults), table.retrying(size)

        def case(name: str, checks: Mapping[str, Check], plans: list[Plan], core: str = "") -> Case:
            """Return simulations. With a `core` to heal, they end in a fault-free period."""
            clients = [replace(e, faulty_timeouts=_PROGRAM_FAULTY) for e in busy] if core else busy
            by: Any = env.simulated(_PROGRAM_RUNS, until * (1 if core else 2), plans)
            by = replace(by, calm=calm, core=core) if core else by
            by = replace(by, steps_max=env.runs(_PROGRAM_STEPS // 12))
            return Case(name, lambda: self._lan_world(clients, faults), checks, by)

        one_way = randomly(Partition(one_way=True), every=until, lasting=2 * timeout)
        plans = [*churn(TimeScale(2 * timeout, 0, until, calm)), one_way, *env.pauses(until)]
        yield case("random_faults", safety, plans)
        if self.env.faults is None or min(faults.crashes, faults.down_max) >= size:
            # A majority that forgets at once shows a missing sync, without a lucky interleaving.
            outages = product([timeout * n for n in (2, 5, 9, 13)], server_names(size))
            yield case("power_losses", safety, [at(t, Crash(n), timeout / 4) for t, n in outages])
        yield case("transient_faults", progress, plans, "all")
        if progress and size > 2 and self.env.faults is None:
            stuck = {"never_stuck": progress["never_stuck"]}
            crash = randomly(Crash(down_max=(size - 1) // 2), every=timeout, lasting=until)
            yield case("permanent_crashes", stuck, [crash], "quorum")

    def _searches(self, table: Table, checks: Mapping[str, Check]) -> Iterator[Case]:
        """Yield the searches. A message can wait forever, which covers partitions and cuts."""

        def case(name: str, size: int, clients: Any, faults: Faults, runs: int = _RUNS) -> Case:
            if self.env.timing:
                # They must still be calling when the first lease has run out.
                clients = [
                    replace(each, calls_max=_TIMED_CALLS, times_out=True) for each in clients
                ]
            make = partial(self._world, size, clients, False, self.network, faults)
            runs = runs // (1 if clients else 3) // (1 if size <= 3 else 4)
            return Case(f"{size}_nodes{name}", make, checks, self.env.guided(runs))

        # An ordered link can lose a message only by a fault.
        drops = 0 if self.network in (None, causal()) else 2
        faults = self._faults(table, replace(_CRASHES, drops=drops))
        name = "_crashes" if self.env.faults is None else "_given_faults"
        # The steps of clients would distract a search from the bugs of elections.
        electing = {key: checks[key] for key in checks if key == "single_leader_per_term"}
        for size in self.env.sizes(3, 5):
            if clients := table.racing(size, True):
                yield replace(case("_elections", size, (), faults), checks=electing)
            if size == self.env.size:
                plain: Any = case("", size, table.racing(size, False), Faults())
                by = QuorumsThenGuided(1, plain.by.runs, workers=1, servers=server_names(size))
                has_rounds = self.name == "consensus" or not (clients or self.env.timing)
                yield replace(plain, by=by) if has_rounds and size > 2 else plain
            yield case(name, size, clients, faults)
            if size == self.env.size and not self.env.timing:
                yield self._first_elections(electing)
                yield from self._interrupted(table.proposing(size), checks, faults)
                if table.load and size > 1 and not table.proposing(size):
                    roaming = [replace(each, chooses=True) for each in table.racing(size, False)]
                    yield case("_roaming", size, roaming, Faults(), _ROAMING_RUNS)

    def _first_elections(self, checks: Mapping[str, Check]) -> Case:
        """Return a breadth-first search, because guided runs can miss a bug of a few steps.

        It has neither clients nor faults, which would cost it depth.
        """
        size, states = self.env.size, self.env.runs(_STATES)
        make = partial(self._world, size, (), False, self.network, Faults())
        name = f"{size}_nodes_first_elections"
        return Case(
            name, make, checks, portfolio(workers=1), max_worlds=states, unknown_passes=True
        )

    def _interrupted(
        self, clients: Sequence[Client], checks: Mapping[str, Check], faults: Faults
    ) -> Iterator[Case]:
        """Yield the runs in which rounds of one server overlap, if there are `clients` for them."""
        size, runs = self.env.size, self.env.runs(_INTERRUPTED_RUNS)
        if clients:
            make = partial(self._world, size, clients, False, self.network, faults)
            by = InterruptedRounds(1, runs, _INTERRUPTED_STEPS * size, tuple(server_names(size)))
            yield Case(f"{size}_nodes_interrupted", make, checks, by)

    def _simulated(self, table: Table, checks: Mapping[str, Check]) -> Case:
        """Return long runs in virtual time, with crashes, partitions and one-way cuts."""
        timeout, sizes = self.timeout, self.env.sizes(3, 5)
        timing = TimeScale(2 * timeout, timeout / 100, _FAULTY * timeout, _CALM * timeout)
        faults = self._faults(table, _ALL_KINDS)
        one_way = randomly(Partition(one_way=True), every=10 * timeout, lasting=4 * timeout)
        plans = [*churn(timing), one_way, *self.env.pauses(timing.until)]
        network = lan(timing.latency, self.network)

        def make(size: int = sizes[0]) -> World:
            return self._world(size, table.retrying(size), True, network, faults)

        is_timed = self.options.get("timed") or self.env.timing
        runs = 10 * _SIMULATED_RUNS if is_timed else _SIMULATED_RUNS
        calm = DefaultCalm(timing.calm) if is_timed else None
        env = replace(self.env, faults=faults)
        by = env.simulated(runs, timing.until, plans, calm, {"size": sizes})
        return Case("random_faults", make, checks, by)

    def _long_runs(self, table: Table, load_of: Any, left_out: dict[str, str]) -> Iterator[Case]:
        """Yield simulations with many requests, without faults and with outages.

        The goals that these cannot check are added to `left_out`.
        """
        timeout, faults, given = self.timeout, self._faults(table, _ALL_KINDS), self.env.faults
        env = replace(self.env, faults=faults)

        def outages(timeouts: float) -> Iterator[Plan]:
            """Yield faults that leave a majority at work, so that a server falls far behind."""
            # A server without a disk may have to recover before the next one crashes.
            until, crashes = timeouts * timeout, inf if given is None else given.crashes
            yield Randomly(Crash(), until / 4, until / 8, at_work=True, times_max=crashes)
            yield Randomly(Partition(), until / 6, until / 4, in_turn=True)
            yield Randomly(Degrade(Link(exponential(timeout / 8))), until / 2, until / 4)
            yield Randomly(Echo(), until / 2, until / 6)
            yield Randomly(LoseUnsynced(), timeout, until)
            yield from env.pauses(until)

        def case(name: str, load: Load, plans: Sequence[Plan], needs: str = "") -> Case:
            left_out.update({f"progress in {name}": needs} if needs else {})
            checks = {key: each for key, each in load.safety.items() if not isinstance(each, str)}
            checks |= {} if needs else checks_of(eventually, **load.goals)
            until, runs = load.faulty * timeout, env.runs(load.runs if plans else 1)
            steps = env.runs(_OUTAGE_STEPS // (4 if self.has_programs else 1))
            plans, calm = tuple(env.permitted_plans(plans)), DefaultCalm(_LONG_CALM * until)
            by = _LongRuns(1, runs, until, plans, calm, "all", workers=1, steps_max=steps)
            return Case(name, lambda: self._lan_world(load.clients, faults), checks, by)

        # No message resets an election timeout of `connect`, so no leader lasts until a server has
        # caught up. And a simulated outage loses messages, which a protocol need not survive.
        timers = self._first[0].connection.timers if isinstance(self._first[0], Connected) else {}
        needs = "one tick= in place of several timeouts=" * (len(timers) > 1 and env.size > 1)
        lacks = "faults= with drops, all of which end" * (not (faults.drops and faults.all_can_end))
        if deaths := table.deaths:
            # Rare faults, because a restart may end a hold that would never have expired.
            yield case("dead_holder", deaths, [] if lacks else [*outages(4 * deaths.faulty)])
        if self._has_threads and env.effort == "quick":  # With Flask, one takes minutes.
            left_out["long runs"] = 'effort="thorough"'
            return
        yield case("long_run", load_of(False), [], needs)
        load, names = load_of(True), server_names(env.size) if given is None else ()
        power_loss = [at(0.8 * load.faulty * timeout, Crash(each), timeout / 4) for each in names]
        yield case("long_outages", load, [*outages(load.faulty), *power_loss], needs or lacks)

    def _recoveries(self, table: Table, goals: Mapping[str, Goal]) -> Iterator[Case]:
        """Yield the searches for dead states."""
        size = self.env.size
        make = partial(self._world, size, table.retrying(size), True, self.network)
        checks = checks_of(partial(eventually, fair=eventual_synchrony()), **goals)
        cuts = 2 if self.options.get("progress_under_cuts") and size > 2 else 0
        down, stuck = (size - 1) // 2, {"never_stuck": checks["never_stuck"]}
        transient = self._faults(table, TRANSIENT)
        cases = [*recovery_cases(self.env, make, checks, down, cuts, transient)]
        for case, all_end in cases:
            yield case if all_end else replace(case, checks=stuck)
        if cases and down and not self.env.timing:
            faults = self.env.budget(Faults(crashes=1, restarts=0, drops=unlimited))
            runs, names = self.env.runs(_LEADER_RUNS), tuple(server_names(size))
            by = LeaderChanges(1, runs, _LEADER_STEPS * size, names)
            yield Case("leader_changes", lambda: make(faults), stuck, by)
