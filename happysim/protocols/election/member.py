"""A member of a leader election: terms, heartbeats and failure detection.

**Source**: Garcia-Molina, *Elections in a distributed computing system*, IEEE Transactions on
Computers C-31(1), 1982, for the two parts of the problem: detecting that the coordinator has
failed, and agreeing on the next one. The strategy does the second part; `bully`, `ring` and
`randomized` give their own sources.

**Assumes**: members crash, and restart with what they have synced. Messages may be lost, delayed,
reordered and duplicated. All members have the same membership and strategy.

**Promises**, for any strategy and any delays: a member's term never decreases, even in a crash. A
follower changes leader only for a higher term. A non-leader always has a timer set, so a dead
leader is replaced. `current_leader` may be dead or deposed until a member notices. Each strategy
states how many members may lead at once, and whether they can share a term.

**Deviates**: each election has a *term*, similar to Garcia-Molina's group numbers. A victory
carries the term of its election, and a member in a higher term ignores it. So the term is a fencing
token for the leader's actions.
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
    check_one_cluster,
    check_peers,
    check_timeouts,
    timeout_problem,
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
        """Handle the election message `campaign`. `member` is already in its term, if newer."""

    def expire(self, member: LeaderElection, host: Host) -> None:
        """Handle the timeout set by `member.wait`.

        If this does nothing, the member's failure timeout later starts an election with `stand`.
        """

    def accepts(self, member: LeaderElection, leader: str) -> bool:
        """Return True if `member` should follow `leader`, or False to start an election.

        The term of `leader` is at least the member's own.
        """


class LeaderElection(Node, CallsTheRoll):
    """A member of a group that elects a leader and replaces it when it fails.

    Args:
        strategy: `BullyStrategy()`, `RingStrategy()`, `RandomizedStrategy()` or your own
            `Strategy`.
        peers: The names of the other members. The default is every other `LeaderElection` in the
            scenario.
        members: An alternative to `peers`, which may include this member. `add_member` extends it
            before `World.of`. All members must have the same list.
        heartbeat_seconds: The heartbeat interval. Use None in a search by `bfs()`, because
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

    # -- membership ------------------------------------------------------------------------------

    def add_member(self, *members: str | Node) -> None:
        """Add members to the group. Call it before `World.of`, with the same names on every member.

        The size of the group determines majorities and the assignment of terms.
        """
        names = {each if isinstance(each, str) else each.name for each in members}
        named = {*(self.members or ()), self.name, *names}
        self.members = tuple(sorted(named, key=seniority))

    def everyone(self, host: Host) -> tuple[str, ...]:
        """Return the names of all members, including this one, from lowest to highest rank."""
        if self.members is not None:
            return self.members
        return tuple(sorted((self.name, *host.peers), key=seniority))

    def others(self, host: Host) -> tuple[str, ...]:
        """Return the other members, sorted by rank."""
        return tuple(name for name in self.everyone(host) if name != self.name)

    @property
    def is_leader(self) -> bool:
        """Whether this member believes that it is the leader."""
        return self.current_leader == self.name

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the optional failure detector (`roll_call`) pings."""
        return self.others(host)

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Raise if members that default to one group have names that suggest several groups."""
        if self.members is None:
            check_one_cluster(self, peers)

    def status(self) -> ServerStatus:
        """Return the leader and the live members, as far as this member knows."""
        return ServerStatus(self.current_leader, self.found_alive())

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if no peer can respond within the strategy's timeout, or ""."""
        seconds = getattr(self.strategy, "patience_seconds", None)
        others = (
            peers if self.members is None else (each for each in self.members if each != self.name)
        )
        if seconds is None:
            return ""
        setting = f"the timeout of {self.strategy}"
        return timeout_problem(self.name, setting, seconds, map(round_trip, others))

    # -- terms -----------------------------------------------------------------------------------

    def own_term(self, host: Host) -> int:
        """Return the next term that belongs to this member, which no other member can win.

        Terms are assigned round-robin by rank: the first of three members has 1, 4, 7, ... So if
        two members each presume the other dead and both win, they win different terms.
        """
        everyone = self.everyone(host)
        ahead = (everyone.index(self.name) - self.current_term) % len(everyone)
        return self.current_term + 1 + ahead

    def enter(self, host: Host, term: int) -> None:
        """Move to `term` if it is newer. A follower forgets its leader; a leader steps down."""
        if term > self.current_term:
            self.current_term, self.voted_for = term, None
            self.persist(host)
            self.current_leader, self.campaign = None, None
            host.cancel_timer("heartbeat")
            self.await_leader(host)

    def persist(self, host: Host) -> None:
        """Sync the term and the vote before any other member learns of them."""
        host.sync()

    # -- methods for strategies ------------------------------------------------------------------

    def say(self, host: Host, to: str, step: Any) -> None:
        """Send the strategy's message `step` to the member `to`, in a `Campaign` of this term."""
        host.send(to, Campaign(self.current_term, step))

    def wait(self, host: Host, seconds: float | tuple[float, float]) -> None:
        """Call the strategy's `expire` after `seconds`, unless the election ends first."""
        host.cancel_timer("leader")
        host.set_timer("campaign", seconds)

    def await_leader(self, host: Host) -> None:
        """Leave the election to other members, and start one only if the failure timeout fires."""
        host.cancel_timer("campaign")
        host.set_timer("leader", self.leader_seconds)

    def lead(self, host: Host) -> None:
        """Become the leader of the current term, and announce it."""
        self.current_leader, self.campaign = self.name, None
        host.cancel_timer("leader")
        host.cancel_timer("campaign")
        self.announce(host)
        self.set_heartbeat_timer(host)

    def announce(self, host: Host) -> None:
        """Broadcast a `Victory` with the current term."""
        host.broadcast(Victory(self.current_term), to=self.others(host))

    # -- handlers --------------------------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Wait for a heartbeat, because there may already be a leader."""
        self.call_roll(host)
        self.await_leader(host)

    @on.timer("leader")
    def miss_leader(self, host: Host) -> None:
        """Presume that the silent leader is dead, and start an election."""
        self.current_leader = None
        self.stay_awake(host)
        self.strategy.stand(self, host)

    @on.timer("campaign")
    def expire(self, host: Host) -> None:
        """Tell the election strategy that the timeout which it set with `wait` has fired."""
        self.stay_awake(host)
        self.strategy.expire(self, host)

    def stay_awake(self, host: Host) -> None:
        """Set the timer that starts an election, in case the strategy sets none.

        Without it, this member would wait forever if the others are dead.
        """
        self.await_leader(host)

    @on(Campaign)
    def heed(self, host: Host, sender: str, campaign: Campaign) -> None:
        """Pass an election message to the strategy, after moving to its term if that is newer."""
        self.enter(host, campaign.term)
        self.strategy.heed(self, host, sender, campaign)

    @on(Victory, Heartbeat)
    def hear_leader(self, host: Host, sender: str, news: Victory | Heartbeat) -> None:
        """Follow `sender` if the strategy accepts it, or start an election. Ignore old terms."""
        if self.is_stale(news.term):
            return
        self.enter(host, news.term)
        if self.strategy.accepts(self, sender):
            self.follow(host, sender)
        else:
            self.strategy.stand(self, host)

    def is_stale(self, term: int) -> bool:
        """Return whether `term` is older than the current term."""
        return term < self.current_term

    def follow(self, host: Host, leader: str) -> None:
        """Follow `leader` in the current term, and restart the failure timer."""
        self.current_leader, self.campaign = leader, None
        self.await_leader(host)

    @on.timer("heartbeat")
    def beat(self, host: Host) -> None:
        """Broadcast a heartbeat."""
        host.broadcast(Heartbeat(self.current_term), to=self.others(host))
        self.set_heartbeat_timer(host)

    def set_heartbeat_timer(self, host: Host) -> None:
        """Schedule the next heartbeat, which keeps the others from starting an election."""
        if self.heartbeat_seconds is not None:
            host.set_timer("heartbeat", self.heartbeat_seconds)
