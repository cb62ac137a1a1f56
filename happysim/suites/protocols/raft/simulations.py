"""The simulated cases of the Raft suite: swarm testing of options, features and faults together.

**Source**: Groce, Zhang, Eide, Chen and Regehr, *Swarm testing*, 2012.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from happysim.content.prng import Random
from happysim.invariants import single_leader_per_term
from happysim.model.faults import unlimited
from happysim.model.latency import uniform_latency
from happysim.model.link import Link
from happysim.model.script import Script
from happysim.protocols.raft import ChangeMembership, TransferLeadership
from happysim.sim.faults import Fault
from happysim.sim.faults.network import Clog, Partition
from happysim.sim.faults.node import Crash, Jump
from happysim.sim.nemesis import at, randomly
from happysim.sim.runtime.disk import Disk
from happysim.sim.single_run import Knobs
from happysim.spec.property_decorators import eventually, monitor
from happysim.suites.idle_clients import silenced
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.raft import (
    client_monitors,
    elections,
    liveness,
    membership,
    replication,
    workload,
)
from happysim.suites.protocols.raft.clusters import cluster
from happysim.suites.protocols.raft.leader_faults import LastingPartition
from happysim.suites.protocols.raft.nemesis import (
    ALL_FAULTS,
    DECLARED_FAULTS,
    DrawnRuns,
    Nemesis,
    Plan,
    cuts_one_way,
)
from happysim.suites.protocols.raft.subject import RaftUnderTest
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

# In election timeouts: how long faults go on, and how long the cluster then has to recover.
_FAULTY, _CALM = 14, 100

_RULES = (
    elections.term_monotonic,
    elections.one_vote_per_term,
    elections.election_restriction,
    elections.elected_by_quorum,
    elections.election_timer_is_set,
    replication.log_matching,
    replication.leader_append_only,
    replication.acknowledgements_are_true,
    replication.commit_index_monotonic,
    replication.committed_on_quorum,
    replication.applies_each_command_once,
    replication.no_request_is_stranded,
    membership.uses_latest_configuration,
    membership.safe_reconfiguration,
    membership.leader_is_voter,
    membership.snapshot_matches_log,
    membership.transfer_target_is_up_to_date,
)


_NO_STORM = checks_of(monitor, no_message_storm=liveness.NoMessageStorm)
# What a run may draw as its `features`, or as its `extra`.
_FEATURES = ("reads", "transfers", "changes", "removal", "transfer", "")
_SAFETY: dict[str, Check] = {
    "single_leader_per_term": single_leader_per_term,
    **checks_of(
        monitor,
        leader_completeness=replication.LeaderCompleteness,
        state_machine_safety=replication.StateMachineSafety,
        linearizable=client_monitors.Linearizable,
        confirmed_by_quorum=client_monitors.ConfirmedByQuorum,
        lease_safety=client_monitors.LeaseSafety,
    ),
    **{rule.name: rule.monitor for rule in _RULES},
    **_NO_STORM,
}
_STABILITY = _NO_STORM | checks_of(
    monitor,
    lease_safety=client_monitors.LeaseSafety,
    stable_leader=liveness.StableLeader,
    leader_steps_down_without_quorum=liveness.LeaderStepsDownWithoutQuorum,
)
# A lost `TimeoutNow`, and a server that joins a short log, are rare under leader churn.
_STABILITY |= {name: _SAFETY[name] for name in ("lease_safety", "snapshot_matches_log")}
_PROGRESS = checks_of(eventually, liveness.progress)
_RECOVERY = _PROGRESS | checks_of(eventually, liveness.followers_catch_up)


def simulated_cases(subject: RaftUnderTest, seed: int, scale: float) -> Iterator[Case]:
    """Yield the simulated cases for the Raft class and options in `subject`.

    `scale` multiplies their numbers of runs.
    """
    faults, options = subject.env.faults or ALL_FAULTS, subject.defaults
    # Without heartbeats, a lost message is not sent again.
    has_heartbeats = options["heartbeat_seconds"] is not None
    all_end = faults.all_can_end
    recovery = _RECOVERY if has_heartbeats and all_end else {}

    def case(name: str, runs: int, family: Any, checks: dict[str, Check]) -> Case:
        count = max(1, round(runs * scale))
        by = DrawnRuns(seed, count, workers=1, draw=family.draw, drawn_words=(*_FEATURES, *options))
        return Case(name, family.world, checks, by)

    yield case("random_faults", 70, _Churn(subject), _SAFETY | recovery)
    if subject.env.nodes != 1:
        yield case("divergent_logs", 45, _Churn(subject, piles_up=True), _SAFETY)
    rejections = checks_of(monitor, rejection_has_no_effect=client_monitors.RejectionHasNoEffect)
    if faults.crashes:
        yield case("crashes", 40, _Churn(subject, crashes=True), _SAFETY | rejections | recovery)
    if not has_heartbeats:
        return
    yield case("one_faulty_server", 60, _OneFaultyServer(subject), _STABILITY | _PROGRESS)
    is_protected = options["pre_vote"] and options["check_quorum"] and (subject.env.nodes or 3) > 2
    if recovery and is_protected and faults.partitions == unlimited and not faults.splits:
        yield case("lasting_partition", 50, _Churn(subject, is_lasting=True), _PROGRESS | _NO_STORM)
        yield case("lost_election", 8, _LostElection(subject), recovery | _NO_STORM)


@dataclass(frozen=True)
class _Churn:
    """Runs with a new leader every few election timeouts, under load.

    Attributes:
        subject: The class and options to check.
        crashes: Whether every run has crashes, with disks that lose unsynced writes if the budgets
            allow. The links then do not duplicate messages.
        piles_up: Whether impatient clients leave many uncommitted entries with each deposed leader,
            while its successors compact their logs.
        is_lasting: Whether a minority stays cut off when the other faults stop. Membership is then
            static.
    """

    subject: RaftUnderTest
    crashes: bool = False
    piles_up: bool = False
    is_lasting: bool = False

    @property
    def until(self) -> float:
        """The time at which faults stop."""
        return self.subject.pace * (_FAULTY / 2 if self.is_lasting else _FAULTY)

    def draw(self, random: Random, seed: int) -> Knobs:
        subject, pace = self.subject, self.subject.pace
        if self.is_lasting:
            size = subject.env.nodes or random.choice((3, 3, 3, 4, 5))
            drawn = subject.draw(random, pre_vote=True, check_quorum=True)
        elif self.piles_up:
            size = subject.env.nodes or random.choice((3, 3, 3, 4))
            every, kept = random.choice(((1, 0), (1, 0), (2, 0), (2, 1), (3, 0)))
            quorum = not random.below(4)
            drawn = subject.draw(
                random, snapshot_entries=every, trailing_entries=kept, check_quorum=quorum
            )
        else:
            size = subject.env.nodes or random.choice((1, 2, *[3] * 8, *[4] * 3, *[5] * 3))
            drawn = subject.draw(random)
        features = [name for name in ("reads", "transfers") if random.below(2) > self.piles_up]
        has_changes = random.below(5) < 3 + self.piles_up
        if has_changes and size > 1 and not self.is_lasting:
            features.append("changes")
        voters = size
        if "changes" in features and not self.piles_up:
            voters = max(1, size - random.choice((0, 0, 0, 0, 1, 1, 2)))
        nemesis = Nemesis(subject.env, random, pace, self.until, server_names(size))
        named = nemesis.plans(with_crashes=self.crashes)
        if (subject.defaults | drawn)["lease_reads"] and subject.env.is_timely(Jump()):
            # A lease must not depend on the time of day.
            named["wall-clock jumps"] = [randomly(Jump(wall=True), every=4 * pace)]
        if self.is_lasting:
            lasting = LastingPartition(may_be_one_way=nemesis.may_cut_one_way)
            named["a lasting partition"] = [at(self.until - pace / 100, lasting)]
        faults = nemesis.faults
        link, of_link = nemesis.link(faults.duplicates == unlimited and not self.crashes)
        arguments = {
            "size": size,
            "voters": voters,
            "features": tuple(features),
            "options": tuple(drawn.items()),
            "seed": seed,
        }
        words = [f"{voters} voters of {size} servers", *features]
        words += [*(f"{name}={value}" for name, value in drawn.items()), *named, of_link]
        return Knobs(
            seed,
            self.until,
            tuple(plan for plans in named.values() for plan in plans),
            calm=_CALM * pace,
            core="all",
            link=lambda _: link,
            disks=Disk(loses_unsynced=bool(faults.unsynced_loss)) if self.crashes else None,
            arguments=tuple(sorted(arguments.items())),
            description=", ".join(words),
        )

    def world(
        self,
        size: int = 3,
        voters: int = 3,
        features: tuple[str, ...] = (),
        options: tuple[tuple[str, Any], ...] = (),
        seed: int = 0,
        idle: tuple[str, ...] = (),
    ) -> World:
        subject, pace, random = self.subject, self.subject.pace, Random(seed, "workload")
        settings = {**subject.defaults, **subject.fixed, **dict(options)}
        names, timeout = server_names(size), pace * random.choice((0.2, 0.3, 0.5, 1.5))
        pause = pace * random.choice((0.2, 0.6, 1.5))
        writers = "abc"[: random.choice((1, 2, 2, 3))]
        if self.piles_up:
            timeout, pause, writers = pace / 5, pace, "abc"
        common = seed, names, timeout
        scripts = [Script(name, workload.write, name, *common, pause) for name in writers]
        if self.crashes:
            # This client still waits when its leader is deposed, and so gets that one's response.
            scripts.append(Script("slow", workload.write, "slow", seed, names, 4 * pace, pace / 4))
        if "reads" in features:
            scripts += [Script(name, workload.read, name, *common, pace / 3) for name in "rs"]
        if "transfers" in features:
            scripts.append(Script("transfer", workload.transfer, *common, 1.5 * pace, 7))
        if "changes" in features:
            rules = settings["joint_consensus"], settings["learners_first"]
            is_impatient = self.piles_up or bool(random.below(3))
            changes = workload.Changes(voters, 40 if is_impatient else 5, *rules, is_impatient)
            name, waits = ("hasty", timeout) if is_impatient else (workload.ADMIN, pace / 2)
            scripts.append(
                Script(name, workload.reconfigure, seed, names, waits, pace / 2, changes)
            )
        # Section 4.2.3: without pre-vote, removed servers can disrupt elections forever.
        if settings["pre_vote"] or "changes" not in features:
            late = seed, names, pace, self.until, not self.is_lasting
            scripts.append(Script(workload.LATE_CLIENT, workload.recover, *late))
        return _world(subject, voters, size - voters, silenced(idle, scripts), settings)


@dataclass(frozen=True)
class _OneFaultyServer:
    """Simulations on a fast network, with faults on only a learner and the highest-named voter.

    Afterwards that voter may be removed, and leadership is transferred twice.
    """

    subject: RaftUnderTest

    def draw(self, random: Random, seed: int) -> Knobs:
        subject, pace = self.subject, self.subject.pace
        size = subject.env.nodes or random.choice((3, 3, 3, 4, 4, 4, 5))
        voters = size - 1 if size > 3 and random.below(3) else size
        drawn = subject.draw(random, pre_vote=True, check_quorum=True, no_op=True)
        settings = subject.defaults | drawn
        is_protected = voters > 2 and settings["pre_vote"] and settings["check_quorum"]
        plans: list[Plan] = []
        if is_protected and (menu := self._menu(server_names(size), voters)):
            lasting = pace * random.choice((2, 6, 6))
            plans.append(at(pace * (4 + random.unit()), random.choice(menu), lasting))
            if subject.env.faults is None:
                # A restart that is shorter than a lease.
                plans.append(at(11.5 * pace, Crash(f"n{voters}"), pace / 100))
        extra = random.choice(("", "removal", "transfer")) if is_protected else ""
        slack = settings["election_seconds"][0] - settings["heartbeat_seconds"]
        link = Link(uniform_latency(slack / 100, slack / 20))
        arguments = {
            "size": size,
            "voters": voters,
            "extra": extra,
            "options": tuple(drawn.items()),
            "seed": seed,
        }
        words = [f"{voters} voters of {size} servers", *filter(None, [extra])]
        words += [f"{name}={value}" for name, value in drawn.items()]
        return Knobs(
            seed,
            12 * pace,
            tuple(plans),
            calm=_CALM * pace / 3,
            core="all",
            link=lambda _: link,
            arguments=tuple(sorted(arguments.items())),
            description=", ".join(words),
        )

    def _menu(self, names: tuple[str, ...], voters: int) -> list[Fault]:
        faults = self.subject.env.faults or ALL_FAULTS
        healthy, side = names[: voters - 1], names[voters - 1 :]
        menu: list[Fault] = []
        if faults.partitions and faults.heals and not faults.splits:
            menu += [Partition(side, healthy)] * 2
        if faults.heals == unlimited and not faults.splits and cuts_one_way(faults):
            menu += [Partition(healthy, side, one_way=True)] * 2
            menu += [Partition(side, healthy, one_way=True), Partition(side, healthy[:1])]
        if (
            faults.crashes
            and faults.restarts
            and faults.down_max
            and side[0] in (faults.crashable or side)
        ):
            menu.append(Crash(side[0]))
        return menu

    def world(
        self,
        size: int = 3,
        voters: int = 3,
        extra: str = "",
        options: tuple[tuple[str, Any], ...] = (),
        seed: int = 0,
    ) -> World:
        subject, pace = self.subject, self.subject.pace
        settings = {**subject.defaults, **subject.fixed, **dict(options)}
        names = server_names(size)
        members, learners = names[:voters], names[voters:]
        plan: list[tuple[float, Any]] = [(2 * pace, ChangeMembership(members, learners, 1))]
        if extra == "removal":
            plan.append((4 * pace, ChangeMembership(members[:-1], learners, 2)))
        targets = members[:-1] if extra == "removal" else members
        plan += [
            (wait, TransferLeadership(to))
            for wait, to in zip((13 * pace, 0.0), targets, strict=False)
        ]
        timeout = settings["election_seconds"][0] / 2
        random = Random(seed, "workload")
        # If the faulty server follows, it is more disruptive while its log is up to date.
        first = TransferLeadership(members[-1] if random.below(5) < 2 else members[0])
        idle = 0.0 if first.to == members[-1] or not random.below(3) else 11 * pace
        scripts = [
            Script("a", workload.write, "a", seed, names, timeout, pace / 2, idle),
            Script("lead", workload.ask_all, members, 2.5 * pace, timeout, first),
            Script(workload.LATE_CLIENT, workload.operate, seed, names, timeout, tuple(plan)),
        ]
        if extra == "transfer":
            # The target is cut off or down by then, so the leader has to abort the transfer.
            doomed = TransferLeadership(members[-1])
            scripts.append(Script("transfer", workload.ask_all, members, 5 * pace, timeout, doomed))
        return _world(subject, voters, size - voters, scripts, settings)


@dataclass(frozen=True)
class _LostElection:
    """Runs in which leadership is transferred to the last server, whose messages are lost.

    That server is then a term ahead of a working leader, and must rejoin without the help of
    further faults.
    """

    subject: RaftUnderTest

    def draw(self, random: Random, seed: int) -> Knobs:
        pace, names = self.subject.pace, server_names(self.subject.env.nodes or 3)
        drawn = self.subject.draw(random, pre_vote=True, check_quorum=True, no_op=True)
        mute: list[Fault] = [Partition(names[-1:], names[:-1], one_way=True)]
        if not cuts_one_way(self.subject.env.faults or ALL_FAULTS):
            mute = [Clog(names[-1], name) for name in names[:-1]]
        return Knobs(
            seed,
            8 * pace,
            tuple(
                at(4 * pace, each, 3 * pace) for each in mute if self.subject.env.is_timely(each)
            ),
            calm=_CALM * pace / 3,
            core="all",
            link=lambda _: Link(uniform_latency(pace / 300, pace / 60)),
            arguments=(("options", tuple(drawn.items())), ("seed", seed)),
            description=", ".join(f"{name}={value}" for name, value in drawn.items()),
        )

    def world(self, options: tuple[tuple[str, Any], ...] = (), seed: int = 0) -> World:
        subject, pace = self.subject, self.subject.pace
        names = server_names(subject.env.nodes or 3)
        transfer = TransferLeadership(names[-1])
        scripts = [
            Script("transfer", workload.ask_all, names, 4 * pace, pace / 2, transfer),
            Script(workload.LATE_CLIENT, workload.recover, seed, names, pace, 8 * pace, False),
        ]
        settings = {**subject.defaults, **subject.fixed, **dict(options)}
        return _world(subject, len(names), 0, scripts, settings)


def _world(
    subject: RaftUnderTest,
    voters: int,
    joining: int,
    scripts: list[Script],
    settings: dict[str, Any],
) -> World:
    return cluster(
        voters,
        *scripts,
        kind=subject.kind,
        joining=joining,
        faults=DECLARED_FAULTS,
        machine=workload.Writes(),
        **settings,
    )
