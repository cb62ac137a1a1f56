"""A member of a leader election: who leads, in which term, and what to do when that is silent.

**Source**: Garcia-Molina, *Elections in a distributed computing system*, IEEE Transactions on
Computers C-31(1), 1982, for the problem and its two parts, to notice that the coordinator is gone
and to agree on the next. How the next one is found is the strategy's affair; see `bully`, `ring`
and `randomized`, each with its source.

**Assumes**: members crash, and restart with what they have synced to disk. Messages may be lost,
delayed, reordered and copied. Every member is made with the same members and the same strategy.

**Promises**, whatever the strategy, however late messages are: a member's term only grows, through
crashes too; who follows a leader leaves it for one of a larger term only; a member that does not
lead has a timer set, so that a dead leader is replaced. What `current_leader` names may be dead, or
deposed, for as long as nobody has noticed. How many may lead at once, and whether in one term, each
strategy says for itself.

**Deviates**: each election is numbered by a *term*, which Garcia-Molina's group numbers are the
relatives of. A victory carries the term of its own election, and whoever knows a larger one ignores
it: a term is a fencing token for what its leader does.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import InitVar
from typing import Any, Protocol

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, on, optional
from happysim.model.topology import Network
from happysim.protocols.cluster import (
    check_peers,
    check_timeouts,
    no_answer_in,
    warn_of_two_clusters,
)
from happysim.protocols.election.bully import BullyStrategy
from happysim.protocols.election.messages import Campaign, Heartbeat, Victory
from happysim.protocols.election.seniority import seniority
from happysim.protocols.roll_call import CallsTheRoll, RollCall, check_roll_call
from happysim.protocols.status import ServerStatus


class Strategy(Protocol):
    """The interface of an election algorithm. Implement it as a frozen dataclass.

    A strategy must itself ensure one leader per term. It keeps its state in the member:
    `current_term` and `voted_for` are durable, and `campaign` is free for any use and is reset to
    None in each new term. It acts through these methods of the member:

    - `own_term(host)` returns the next term that no other member can win.
    - `enter(host, term)` moves to a newer term.
    - `say(host, to, step)` sends a `Campaign` with an immutable `step` of your own.
    - `wait(host, seconds)` schedules `expire`.
    - `await_leader(host)` leaves the election to others until the failure timeout.
    - `lead(host)` announces victory in the current term.
    """

    def stand(self, member: LeaderElection, host: Host) -> None:
        """Start an election in a new term. Called if there is no leader, or it is silent."""

    def heed(self, member: LeaderElection, host: Host, sender: str, campaign: Campaign) -> None:
        """Handle `campaign` from `sender`. The member has already entered its term, if newer."""

    def expire(self, member: LeaderElection, host: Host) -> None:
        """Handle the timeout set by `wait`. If this does nothing, `stand` is called later."""

    def accepts(self, member: LeaderElection, leader: str) -> bool:
        """Return whether to follow `leader`, whose term is not older, or to start an election."""


class LeaderElection(Node, CallsTheRoll):
    """A member of a group that elects a leader and replaces it when it fails.

    Args:
        strategy: `BullyStrategy()`, `RingStrategy()`, `RandomizedStrategy()` or your own
            `Strategy`.
        peers: The names of the other members. The default is every other `LeaderElection` in the
            scenario.
        members: An alternative to `peers`, which may include this member. `add_member` extends it
            before `World.of`. All members must have the same list.
        heartbeat_seconds: The heartbeat interval. Use None in an exhaustive search, because
            heartbeats make the state space infinite.
        leader_seconds: The range from which each failure timeout is drawn, so that members rarely
            start elections at the same time.
        network: A `Network` to join.
        roll_call: A `RollCall`, to make `status()` report the live members.

    Attributes:
        current_term: The latest term that this member has seen.
        current_leader: The leader that it follows, which may have failed or been deposed, or None.
        is_leader: Whether it believes that it is the leader.

    Raises:
        ProtocolError: If `strategy` is invalid, `members` has a duplicate, or heartbeats are too
            slow for the failure timeout.
    """

    strategy: Strategy = BullyStrategy()
    members: tuple[str, ...] | None = None
    heartbeat_seconds: float | None = 0.05
    leader_seconds: tuple[float, float] = (0.15, 0.3)
    network: InitVar[Network | None] = None

    current_term: int = durable(default=0)
    voted_for: str | None = durable(default=None)
    current_leader: str | None = None
    campaign: Any = None
    peers: tuple[str, ...] | None = None

    roll_call: RollCall | None = optional()

    def __post_init__(self, network: Network | None) -> None:
        check_roll_call(self.name, self.roll_call)
        if isinstance(self.strategy, type) or not hasattr(self.strategy, "stand"):
            raise ProtocolError(
                f"{self.name}: strategy={self.strategy!r} is not a strategy; use BullyStrategy(), "
                "RingStrategy(), RandomizedStrategy() or one of your own"
            )
        if self.peers is not None:
            check_peers(self.name, self.peers)
            self.members = (*(self.members or ()), *self.peers)
        named = self.members or ()
        if len(set(named)) < len(named):
            raise ProtocolError(f"{self.name}: members={named!r} must name each member once")
        if self.members is not None:
            self.add_member()
        beat = self.heartbeat_seconds
        check_timeouts(self.name, beat, self.leader_seconds, "leader_seconds")
        if network is not None:
            network.join(self)

    # -- who there is ----------------------------------------------------------------------------

    def add_member(self, *members: str | Node) -> None:
        """Add members to the group. Call it before `World.of`, with the same names on every member.

        The size of the group determines majorities and the assignment of terms.
        """
        names = {each if isinstance(each, str) else each.name for each in members}
        named = {*(self.members or ()), self.name, *names}
        self.members = tuple(sorted(named, key=seniority))

    def everyone(self, host: Host) -> tuple[str, ...]:
        """All members, this one included, by seniority."""
        if self.members is not None:
            return self.members
        return tuple(sorted((self.name, *host.peers), key=seniority))

    def others(self, host: Host) -> tuple[str, ...]:
        """All members but this one, by seniority."""
        return tuple(name for name in self.everyone(host) if name != self.name)

    @property
    def is_leader(self) -> bool:
        """True while this member leads, as far as it knows."""
        return self.current_leader == self.name

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """The rest of the cluster."""
        return self.others(host)

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Two clusters have to say so."""
        if self.members is None:
            warn_of_two_clusters(self, peers)

    def status(self) -> ServerStatus:
        """Who leads, and who is alive, as far as this member knows."""
        return ServerStatus(self.current_leader, self.found_alive())

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """A member that waits for less than an answer takes all others for dead."""
        seconds = getattr(self.strategy, "patience_seconds", None)
        others = (
            peers if self.members is None else (each for each in self.members if each != self.name)
        )
        if seconds is None:
            return ""
        setting = f"the timeout of {self.strategy}"
        return no_answer_in(self.name, setting, seconds, map(round_trip, others))

    # -- terms -----------------------------------------------------------------------------------

    def own_term(self, host: Host) -> int:
        """The next term that is this member's own: in it, no other member may lead.

        Terms are dealt out in turn by seniority: of three members the first has 1, 4, 7, ... So two
        members that win at the same time, since each takes the other for dead, win two terms.
        """
        everyone = self.everyone(host)
        ahead = (everyone.index(self.name) - self.current_term) % len(everyone)
        return self.current_term + 1 + ahead

    def enter(self, host: Host, term: int) -> None:
        """A newer term: nobody is known to lead it yet, and whoever led before does not."""
        if term > self.current_term:
            self.current_term, self.voted_for = term, None
            self.persist(host)
            self.current_leader, self.campaign = None, None
            host.cancel_timer("heartbeat")
            self.await_leader(host)

    def persist(self, host: Host) -> None:
        """Terms and votes are on disk before anyone hears of them."""
        host.sync()

    # -- what a strategy does --------------------------------------------------------------------

    def say(self, host: Host, to: str, step: Any) -> None:
        """Send a step of the election of the current term to another member."""
        host.send(to, Campaign(self.current_term, step))

    def wait(self, host: Host, seconds: float | tuple[float, float]) -> None:
        """Let the strategy's `expire` be called, unless the election comes to an end before."""
        host.cancel_timer("leader")
        host.set_timer("campaign", seconds)

    def await_leader(self, host: Host) -> None:
        """Leave the election to others, but not for ever."""
        host.cancel_timer("campaign")
        host.set_timer("leader", self.leader_seconds)

    def lead(self, host: Host) -> None:
        """The election of the current term is won: tell everyone."""
        self.current_leader, self.campaign = self.name, None
        host.cancel_timer("leader")
        host.cancel_timer("campaign")
        self.announce(host)
        self.set_heartbeat_timer(host)

    def announce(self, host: Host) -> None:
        """A victory carries the term of its own election."""
        host.broadcast(Victory(self.current_term), to=self.others(host))

    # -- what happens ----------------------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """There may be a leader that this member has not heard of yet; after a crash, too."""
        self.call_roll(host)
        self.await_leader(host)

    @on.timer("leader")
    def miss_leader(self, host: Host) -> None:
        """Failure detection: a leader that is silent for so long is taken for dead."""
        self.current_leader = None
        self.stay_awake(host)
        self.strategy.stand(self, host)

    @on.timer("campaign")
    def expire(self, host: Host) -> None:
        """What the strategy waited for has not come."""
        self.stay_awake(host)
        self.strategy.expire(self, host)

    def stay_awake(self, host: Host) -> None:
        """A strategy may do nothing now, and leave it to others: they may be dead."""
        self.await_leader(host)

    @on(Campaign)
    def heed(self, host: Host, sender: str, campaign: Campaign) -> None:
        """A step of some election; one of a newer term ends whatever this member was at."""
        self.enter(host, campaign.term)
        self.strategy.heed(self, host, sender, campaign)

    @on(Victory, Heartbeat)
    def hear_leader(self, host: Host, sender: str, news: Victory | Heartbeat) -> None:
        """Someone leads: follow, unless it is a leader of the past."""
        if self.is_stale(news.term):
            return
        self.enter(host, news.term)
        if self.strategy.accepts(self, sender):
            self.follow(host, sender)
        else:
            self.strategy.stand(self, host)

    def is_stale(self, term: int) -> bool:
        """Fencing: a smaller term never replaces a larger one."""
        return term < self.current_term

    def follow(self, host: Host, leader: str) -> None:
        """This member's term has a leader. It is watched from now on."""
        self.current_leader, self.campaign = leader, None
        self.await_leader(host)

    @on.timer("heartbeat")
    def beat(self, host: Host) -> None:
        """A leader shows that it is alive."""
        host.broadcast(Heartbeat(self.current_term), to=self.others(host))
        self.set_heartbeat_timer(host)

    def set_heartbeat_timer(self, host: Host) -> None:
        """Heartbeats keep the others from standing."""
        if self.heartbeat_seconds is not None:
            host.set_timer("heartbeat", self.heartbeat_seconds)
