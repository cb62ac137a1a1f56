"""A SWIM member's list of members: merging claims, timing out suspicions, and gossip.

**Source**, **Assumes**, **Deviates**: see `member.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import InitVar, dataclass

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, optional
from happysim.model.topology import Network
from happysim.protocols.cluster import check_peers, timeout_problem
from happysim.protocols.status import ServerStatus, TellsStatus
from happysim.protocols.swim.claims import Claim, Status, Update, standing


@dataclass(frozen=True)
class Probe:
    """The current period's probe. `is_indirect` is true once the direct ping has timed out."""

    target: str
    sequence: int
    delegates: tuple[str, ...] = ()
    is_indirect: bool = False


class MemberList(Node, TellsStatus):
    """The settings and fields of a `MembershipProtocol`, and its methods that send nothing."""

    happysim_fields_of = "MembershipProtocol"

    seeds: tuple[str, ...] | None = None
    period_seconds: float = 1.0
    probe_seconds: float = 0.3
    delegates: int = 3
    suspicion_factor: int = 3
    gossip_factor: int = 3
    updates_max: int = 6
    health_max: int = 0
    nodes: InitVar[Iterable[str | Node] | None] = None
    network: InitVar[Network | None] = None

    # Incremented on each start and each refutation. It is -1 before the first start.
    incarnation: int = durable(default=-1)
    # The number of each client's last `Leave`, so that a duplicate counts once.
    served: dict[str, int] = durable(factory=dict)
    has_left: bool = False
    claims: dict[str, Claim] = {}  # by name, for every known member including this one
    gossip: dict[str, int] = {}  # how often each claim that is still gossiped was sent
    suspicions: dict[str, int] = {}  # the periods left for each suspect
    round: list[str] = []  # the members not yet probed in this round (section 4.3)
    probe: Probe | None = None
    sequence: int = 0  # of the last probe
    health: int = 0  # Lifeguard's local health; 0 is healthy
    watched: tuple[str, ...] = ()  # the monitored `nodes`, which are not members
    # With `seeds`: every member ever known, as contacts for after a restart.
    met: tuple[str, ...] = durable(default=())
    peers: tuple[str, ...] | None = optional()

    def __post_init__(self, nodes: Iterable[str | Node] | None, network: Network | None) -> None:
        if nodes is not None:
            given = nodes if isinstance(nodes, str) else tuple(nodes)
            seeds = self.names_of(given)
            others = [each for each in given if not isinstance(each, str | MemberList)]
            self.watched = tuple(dict.fromkeys(each.name for each in others))
            # If all `nodes` are monitored, the members know each other from the start.
            self.seeds = seeds if seeds or not others else None
        check_peers(self.name, self.peers)
        if self.peers is not None and self.seeds is not None:
            raise ProtocolError(
                f"{self.name}: peers={self.peers!r} lists a known group, but "
                f"seeds={self.seeds!r} joins an unknown one; give only one of the two"
            )
        if not 0 < self.probe_seconds < self.period_seconds:
            raise ProtocolError(
                f"{self.name}: probe_seconds={self.probe_seconds} leaves no time for the delegates;"
                f" make it less than the {self.period_seconds} of period_seconds"
            )
        # An indirect probe takes two round trips after the direct one (section 3.1).
        if self.delegates > 0 and round(self.period_seconds / self.probe_seconds, 9) < 3:
            raise ProtocolError(
                f"{self.name}: period_seconds={self.period_seconds} is too short for an indirect "
                f"probe; make it at least three times probe_seconds={self.probe_seconds}"
            )
        least = {"delegates": 0, "suspicion_factor": 1, "gossip_factor": 1, "updates_max": 1}
        for field, low in (least | {"health_max": 0}).items():
            if getattr(self, field) < low:
                raise ProtocolError(
                    f"{self.name}: {field}={getattr(self, field)}: make it at least {low}"
                )
        if network is not None:
            network.join(self)

    # -- membership ------------------------------------------------------------------------------

    def names_of(self, nodes: Iterable[str | Node]) -> tuple[str, ...]:
        """Return the names of the other members among `nodes`."""
        if isinstance(nodes, str) or self.seeds is not None:
            raise ProtocolError(
                f"{self.name}: nodes={nodes!r}, seeds={self.seeds!r}: give only one of the two, "
                "as a list of nodes or names"
            )
        members = [each for each in nodes if isinstance(each, str | MemberList)]
        names = [each if isinstance(each, str) else each.name for each in members]
        return tuple(name for name in dict.fromkeys(names) if name != self.name)

    def named(self, *statuses: Status) -> tuple[str, ...]:
        """Return the sorted names of the members whose status is in `statuses`."""
        return tuple(name for name, claim in self.claims.items() if claim.status in statuses)

    @property
    def alive_members(self) -> tuple[str, ...]:
        """The members believed to be alive, including this one."""
        return self.named(Status.ALIVE)

    @property
    def suspected_members(self) -> tuple[str, ...]:
        """The members that failed a probe and have not refuted the suspicion."""
        return self.named(Status.SUSPECT)

    @property
    def dead_members(self) -> tuple[str, ...]:
        """The members whose suspicion timed out."""
        return self.named(Status.DEAD)

    def others(self) -> list[str]:
        """Return the names of the others that are alive or suspected, including non-SWIM nodes."""
        here = self.named(Status.ALIVE, Status.SUSPECT)
        return [name for name in here if name != self.name]

    def members_of(self, names: Iterable[str]) -> list[str]:
        """Return `names` without the nodes that are only probed, and do not run SWIM themselves."""
        return [name for name in names if name not in self.watched]

    def bits(self) -> int:
        """Return 1 + floor(log2 n) for a group of n: about the periods that gossip takes."""
        return (1 + len(self.others())).bit_length()

    def status(self) -> ServerStatus:
        """Return a `ServerStatus` with no leader, and the members believed to be alive."""
        return ServerStatus(None, self.alive_members)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if no ack can arrive within a protocol period, or else ""."""
        probed = (*(peers if self.peers is None else self.peers), *self.watched)
        return timeout_problem(
            self.name, "period_seconds", self.period_seconds, map(round_trip, probed)
        )

    def feel(self, change: int) -> None:
        """Add `change` to Lifeguard's local health score. A higher score slows the probes down."""
        self.health = min(max(self.health + change, 0), self.health_max)

    # -- section 4.2: suspicion and incarnations -------------------------------------------------

    def suspicion_periods(self) -> int:
        """Return the suspicion timeout in periods, which leaves time to gossip a refutation."""
        return self.suspicion_factor * self.bits()

    def age_suspicions(self, host: Host) -> None:
        """Count down the suspicions, and declare a member dead when its time is up."""
        for name in list(self.suspicions):
            self.suspicions[name] -= 1
            if self.suspicions[name] <= 0:
                self.learn(host, Update(name, self.claims[name].incarnation, Status.DEAD))

    def learn(self, host: Host, update: Update) -> None:
        """Adopt and gossip `update` if it overrides what is known about its member's status."""
        name = update.member
        known = self.claims.get(name)
        if name == self.name:
            self.answer_claim(host, update)
            return
        if not self.overrides(known, update.claim):
            self.speak_for_who_left(update)
            return
        self.claims = dict(sorted({**self.claims, name: update.claim}.items()))
        if known is None:
            self.meet(name)
        self.spread(name)
        self.suspicions.pop(name, None)
        if update.status is Status.SUSPECT:
            self.watch_suspect(name)
        if update.claim.is_gone:
            self.forget(host, name)
        elif known is None or known.is_gone:
            # Section 4.3: a new member gets a random position in the current round.
            self.round.insert(host.random.randint(0, len(self.round)), name)

    def meet(self, name: str) -> None:
        """Record the member `name` on disk, to contact it after a restart.

        This is needed only with `seeds`. Otherwise all members are known from the start.
        """
        if self.seeds is not None:
            self.met = tuple(sorted({*self.met, name}))

    def overrides(self, known: Claim | None, heard: Claim) -> bool:
        """Return whether the claim `heard` overrides the claim `known` (section 4.2)."""
        return standing(known, heard) != known

    def speak_for_who_left(self, update: Update) -> None:
        """Gossip LEFT again if `update` suspects a departed member, which cannot refute it."""
        is_suspected = update.status in (Status.SUSPECT, Status.DEAD)
        if is_suspected and self.claims[update.member].status is Status.LEFT:
            self.spread(update.member)

    def watch_suspect(self, name: str) -> None:
        """Start the suspicion timeout of `name`."""
        left = {**self.suspicions, name: self.suspicion_periods()}
        self.suspicions = dict(sorted(left.items()))

    def forget(self, host: Host, name: str) -> None:
        """Stop probing `name`, which is dead or has left."""
        if name in self.round:
            self.round.remove(name)
        if self.probe is not None and self.probe.target == name:
            self.probe = None
            host.cancel_timer("probe")

    def answer_claim(self, host: Host, update: Update) -> None:
        """Refute a claim that this member is not alive, with a higher incarnation."""
        if update.status is Status.ALIVE or self.has_left:
            return
        if update.incarnation >= self.incarnation:
            self.raise_incarnation(update.incarnation + 1)
            host.sync()
            self.claims[self.name] = Claim(self.incarnation, Status.ALIVE)
            self.feel(+1)
        # Gossip even if this was refuted earlier, because the sender has missed the refutation.
        self.spread(self.name)

    def raise_incarnation(self, to: int) -> None:
        """Set this member's incarnation to `to`. No other member may change it."""
        self.incarnation = to

    # -- section 4.1: piggybacked updates ----------------------------------------------------------

    def update(self, name: str) -> Update:
        """Return the believed status and incarnation of the member `name`, as an `Update`."""
        return Update(name, *self.claims[name])

    def spread(self, name: str) -> None:
        """Start gossiping the current claim about `name`."""
        if name in self.watched:
            return
        self.gossip = dict(sorted({**self.gossip, name: 0}.items()))

    def updates_for(self, to: str) -> tuple[Update, ...]:
        """Return the least-sent updates to piggyback on a message to `to`; count them as sent."""
        chosen = sorted(self.gossip, key=lambda name: (self.gossip[name], name))[: self.updates_max]
        sends = self.gossip_factor * self.bits() if chosen else 0
        for name in chosen:
            self.gossip[name] += 1
            if self.gossip[name] >= sends:
                del self.gossip[name]
        claim = self.claims.get(to)
        if claim is not None and claim.status is not Status.ALIVE and to not in chosen:
            # Lifeguard's buddy system: always send a member any claim against itself.
            chosen = [to, *chosen]
        return tuple(self.update(name) for name in chosen)

    def take(self, host: Host, sender: str, updates: tuple[Update, ...]) -> bool:
        """Merge a message's `updates` and return True, or return False if this member has left."""
        if self.has_left:
            return False
        # The message proves the weakest claim about its sender: alive in incarnation 0.
        self.learn_all(host, Update(sender, 0, Status.ALIVE), *updates)
        return True

    def learn_all(self, host: Host, *updates: Update) -> None:
        """Merge `updates`, and sync if they include new members."""
        met = self.met
        for update in updates:
            self.learn(host, update)
        if self.met != met:
            host.sync()
