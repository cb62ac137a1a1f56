"""What a general suite checks: an implementation, against the specification of its protocol."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any

from happysim.model.faults import Faults, unlimited
from happysim.spec.evidence import Sometimes
from happysim.spec.suite import Startup
from happysim.suites.implementations.clients import Client
from happysim.suites.implementations.first_run import FirstRun
from happysim.suites.implementations.first_steps import Read
from happysim.suites.implementations.implementation import Implementation
from happysim.suites.implementations.long_runs import Load
from happysim.suites.implementations.openings.service import Service
from happysim.suites.implementations.options import Style
from happysim.suites.protocols.stuck import Goal, lasting
from happysim.suites.suite import Check
from happysim.worlds.world import World

# A simulation has no budgets, so this only selects its kinds of fault.
_ALL_KINDS = Faults(crashes=1, unsynced_loss=True, duplicates=1, partitions=1, drops=unlimited)


@dataclass(frozen=True)
class Specification:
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
        retries: Clients that lose replies and retry much later, if responses matter.
        lease: The seconds after which a hold expires, if the user has given them.
        leaders: Returns the servers that lead, if the user has given an accessor for that.
        steady: The checks of a run without faults, which no other scenario could make.
        signs: What that run is observed for, each with a hint.
        lasting: The goals that must stay true once faults stop.
        only_in_long_runs: The invariants and keywords that no other scenario checks.
        is_up: Whether the cluster has worked, as by a commit.
        has_leader: Likewise for a scenario without clients.
        has_leads: Whether the user has given the accessor for `leaders`.
        term: Returns the term of a server or None, if the user has given an accessor for that.
        service: The clients of the openings.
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
    retries: Load | None = None
    lease: float = 0.0
    leaders: Callable[[World], Sequence[str]] = lambda world: ()
    _: KW_ONLY
    is_up: Goal
    has_leader: Goal | None = None
    steady: Mapping[str, Check] = field(default_factory=dict)
    signs: Sequence[Sometimes] = ()
    lasting: Mapping[str, Goal] = field(default_factory=dict)
    only_in_long_runs: Sequence[str] = ()
    has_leads: bool = False
    term: Callable[[Any], Any] | None = None
    service: Service = field(default_factory=Service)


class Subject:
    """The implementation `tested` and its `spec`, from which each scenario is built.

    Attributes:
        safety: The invariants of `spec` for which the user has given the arguments.
        goals: Likewise its goals.
        left_out: For `Suite.left_out`. It grows while the scenarios are built.
        minority: How many servers a majority can do without.
        lasting_crashes: How many of them the user's faults let stay down.
        lasting_cuts: How many one-way cuts they let last, if progress is required under those.
        kinds_of_fault: Budgets that are not 0 for the kinds of fault that a simulation may inject.
        environment_of_faults: The environment whose `faults` are those.
        first_run: The run without faults that precedes all scenarios, if the servers are programs.
    """

    def __init__(self, tested: Implementation, spec: Specification) -> None:
        self.tested, self.spec, self.env = tested, spec, tested.env
        self.size, self.timeout, self.style = tested.env.size, tested.timeout, tested.style
        self.minority = self.lasting_crashes = (self.size - 1) // 2
        if (given := tested.options.get("faults")) is not None:
            most = min(self.minority, given.down_max, lasting(given.crashes, given.restarts))
            self.lasting_crashes = int(most)
        self.lasting_cuts = 2 if tested.options.get("progress_under_cuts") and self.minority else 0
        if (faults := self.env.faults) is not None:
            self.lasting_cuts = int(min(self.lasting_cuts, lasting(faults.cuts, faults.mends)))
        # On other networks, partitions and drops together imply one-way cuts.
        cuts = 1 if self.env.has_connections else 0
        self.kinds_of_fault = self.faults(replace(_ALL_KINDS, cuts=cuts, mends=cuts))
        self.environment_of_faults = replace(self.env, faults=self.kinds_of_fault)
        self.safety = {name: e for name, e in spec.safety.items() if not isinstance(e, str)}
        self.goals = {name: e for name, e in spec.goals.items() if not isinstance(e, str)}
        both = {**spec.safety, **spec.goals}
        self.left_out = {name: each for name, each in both.items() if isinstance(each, str)}
        self.first_run: FirstRun | None = None
        if tested.has_programs:
            startup = Startup(self.timeout, spec.is_up, self.poll_seconds)
            self.first_run = tested.first_run(spec.retrying(self.size), spec.reads, startup)

    @property
    def poll_seconds(self) -> float:
        """How long a poll may take in a scenario for safety, or 0 if that may depend on time."""
        needs_time = self.tested.options.get("timing") or "single_leader" in self.safety
        return 0 if needs_time or self.style is not Style.PROGRAMS else self.timeout / 10

    @property
    def losses(self) -> str:
        """The name of the budget in `Faults` by which the user's network loses messages."""
        return "resets" if self.env.has_connections else "drops"

    def startup(
        self, clients: Sequence[Client], is_up: Goal | None = None, size: int = 0
    ) -> Startup | None:
        """Return `Case.startup` for a scenario with `clients`, which may have their own `is_up`.

        It shares the first run, unless it has another `size` or another load.
        """
        if self.first_run is None:
            return None
        goal = is_up or (self.spec.is_up if clients else self.spec.has_leader or self.spec.is_up)
        startup = Startup(self.timeout, goal, self.poll_seconds)
        if is_up is None and goal is self.spec.is_up and size in (0, self.size):
            return startup._replace(shared_probe=self.first_run.probe)
        return startup

    def faults(self, preferred: Faults) -> Faults:
        """Return the user's faults, or `preferred` without duplicates that may do harm."""
        is_harmless = self.spec.takes_duplicates and self.tested.network is None
        return self.env.budget(preferred if is_harmless else replace(preferred, duplicates=0))
