"""What a member knows of the others: how claims are learnt, grow old, and are passed on.

**Source**, **Assumes**, **Deviates**: see `member.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import InitVar, dataclass

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, optional
from happysim.model.topology import Network
from happysim.protocols.cluster import check_peers, no_answer_in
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
    """The settings and the fields of a `MembershipProtocol`, and all of it that sends nothing."""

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

    # The number of this life of the member, and of the refutations in it; -1 before the first.
    incarnation: int = durable(default=-1)
    # The newest request to leave of each client, so that a copy of it counts once.
    served: dict[str, int] = durable(factory=dict)
    has_left: bool = False
    claims: dict[str, Claim] = {}  # of everyone heard of, this member included, by name
    gossip: dict[str, int] = {}  # whose claims still go round, and how often they were sent
    suspicions: dict[str, int] = {}  # of suspects: the periods left
    round: list[str] = []  # who is still to be probed in this round (section 4.3)
    probe: Probe | None = None
    sequence: int = 0  # of the last probe
    health: int = 0  # Lifeguard: 0 is well
    watched: tuple[str, ...] = ()  # nodes of `nodes` that are no members
    # Everyone heard of in any life, where there are `seeds`: whom to ask after a restart.
    met: tuple[str, ...] = durable(default=())
    peers: tuple[str, ...] | None = optional()

    def __post_init__(self, nodes: Iterable[str | Node] | None, network: Network | None) -> None:
        if nodes is not None:
            given = nodes if isinstance(nodes, str) else tuple(nodes)
            seeds = self.names_of(given)
            others = [each for each in given if not isinstance(each, str | MemberList)]
            self.watched = tuple(dict.fromkeys(each.name for each in others))
            # Where all nodes are watched, members know each other from the start.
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
        least = {"delegates": 0, "suspicion_factor": 1, "gossip_factor": 1, "updates_max": 1}
        for field, low in (least | {"health_max": 0}).items():
            if getattr(self, field) < low:
                raise ProtocolError(
                    f"{self.name}: {field}={getattr(self, field)}: make it at least {low}"
                )
        if network is not None:
            network.join(self)

    # -- who there is ----------------------------------------------------------------------------

    def names_of(self, nodes: Iterable[str | Node]) -> tuple[str, ...]:
        """The names of the other members among these; of `nodes` nothing else is kept."""
        if isinstance(nodes, str) or self.seeds is not None:
            raise ProtocolError(
                f"{self.name}: nodes={nodes!r}, seeds={self.seeds!r}: give only one of the two, "
                "as a list of nodes or names"
            )
        members = [each for each in nodes if isinstance(each, str | MemberList)]
        names = [each if isinstance(each, str) else each.name for each in members]
        return tuple(name for name in dict.fromkeys(names) if name != self.name)

    def named(self, *statuses: Status) -> tuple[str, ...]:
        """Members of which that is claimed here, by name."""
        return tuple(name for name, claim in self.claims.items() if claim.status in statuses)

    @property
    def alive_members(self) -> tuple[str, ...]:
        """Members taken to be alive, this one included."""
        return self.named(Status.ALIVE)

    @property
    def suspected_members(self) -> tuple[str, ...]:
        """Members that failed a probe, and have not been heard of since."""
        return self.named(Status.SUSPECT)

    @property
    def dead_members(self) -> tuple[str, ...]:
        """Members that were suspected for too long."""
        return self.named(Status.DEAD)

    def others(self) -> list[str]:
        """The other members that are not gone, suspects among them; and who is watched."""
        here = self.named(Status.ALIVE, Status.SUSPECT)
        return [name for name in here if name != self.name]

    def members_of(self, names: Iterable[str]) -> list[str]:
        """Without the nodes that are watched: they know nothing of this protocol."""
        return [name for name in names if name not in self.watched]

    def bits(self) -> int:
        """Of the number of members that are not gone: what spreads needs so many rounds or so."""
        return (1 + len(self.others())).bit_length()

    def status(self) -> ServerStatus:
        """Nobody leads."""
        return ServerStatus(None, self.alive_members)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """An answer that comes after its period is none."""
        probed = (*(peers if self.peers is None else self.peers), *self.watched)
        return no_answer_in(
            self.name, "period_seconds", self.period_seconds, map(round_trip, probed)
        )

    def feel(self, change: int) -> None:
        """Lifeguard: own probes that fail, and being suspected, may be one's own fault."""
        self.health = min(max(self.health + change, 0), self.health_max)

    # -- section 4.2: suspicion and incarnations -------------------------------------------------

    def suspicion_periods(self) -> int:
        """Long enough for the suspicion to reach the suspect, and its answer everyone."""
        return self.suspicion_factor * self.bits()

    def age_suspicions(self, host: Host) -> None:
        """A suspect that has not been heard of for so long is dead."""
        for name in list(self.suspicions):
            self.suspicions[name] -= 1
            if self.suspicions[name] <= 0:
                self.learn(host, Update(name, self.claims[name].incarnation, Status.DEAD))

    def learn(self, host: Host, update: Update) -> None:
        """A claim that overrides what is known is taken, and passed on as if it were one's own."""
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
            # Section 4.3: a new member takes a place at random in the round under way.
            self.round.insert(host.random.randint(0, len(self.round)), name)

    def meet(self, name: str) -> None:
        """Keep the name for the next life. Without `seeds` everyone is known from the start."""
        if self.seeds is not None:
            self.met = tuple(sorted({*self.met, name}))

    def overrides(self, known: Claim | None, heard: Claim) -> bool:
        """Section 4.2: whether what is heard is more than what is known."""
        return standing(known, heard) != known

    def speak_for_who_left(self, update: Update) -> None:
        """Who has left is silent, and so cannot answer one that suspects it, or buries it."""
        is_suspected = update.status in (Status.SUSPECT, Status.DEAD)
        if is_suspected and self.claims[update.member].status is Status.LEFT:
            self.spread(update.member)

    def watch_suspect(self, name: str) -> None:
        """From now on its time runs."""
        left = {**self.suspicions, name: self.suspicion_periods()}
        self.suspicions = dict(sorted(left.items()))

    def forget(self, host: Host, name: str) -> None:
        """Who is gone is not probed."""
        if name in self.round:
            self.round.remove(name)
        if self.probe is not None and self.probe.target == name:
            self.probe = None
            host.cancel_timer("probe")

    def answer_claim(self, host: Host, update: Update) -> None:
        """A suspicion of oneself, or worse, is refuted by an incarnation that overrides it."""
        if update.status is Status.ALIVE or self.has_left:
            return
        if update.incarnation >= self.incarnation:
            self.raise_incarnation(update.incarnation + 1)
            host.sync()
            self.claims[self.name] = Claim(self.incarnation, Status.ALIVE)
            self.feel(+1)
        # Also where it was refuted long ago: who still says so has not heard of it.
        self.spread(self.name)

    def raise_incarnation(self, to: int) -> None:
        """Nobody but the member itself does so."""
        self.incarnation = to

    # -- section 4.1: updates ride on what is sent anyway ------------------------------------------

    def update(self, name: str) -> Update:
        """What is known of a member, to tell."""
        return Update(name, *self.claims[name])

    def spread(self, name: str) -> None:
        """What is newly known of a member goes round, on as many messages as it takes."""
        if name in self.watched:
            return
        self.gossip = dict(sorted({**self.gossip, name: 0}.items()))

    def updates_for(self, to: str) -> tuple[Update, ...]:
        """The updates that were sent least often so far. They count as sent now."""
        chosen = sorted(self.gossip, key=lambda name: (self.gossip[name], name))[: self.updates_max]
        sends = self.gossip_factor * self.bits() if chosen else 0
        for name in chosen:
            self.gossip[name] += 1
            if self.gossip[name] >= sends:
                del self.gossip[name]
        claim = self.claims.get(to)
        if claim is not None and claim.status is not Status.ALIVE and to not in chosen:
            # Lifeguard's buddy system: what a member must know is what is said of itself.
            chosen = [to, *chosen]
        return tuple(self.update(name) for name in chosen)

    def take(self, host: Host, sender: str, updates: tuple[Update, ...]) -> bool:
        """Learn what a message carries; False where this member has left, and listens no more."""
        if self.has_left:
            return False
        # Less than any claim that the sender itself can have made.
        self.learn_all(host, Update(sender, 0, Status.ALIVE), *updates)
        return True

    def learn_all(self, host: Host, *updates: Update) -> None:
        """Learn what has been told at once; whom the member has met by that is on disk then."""
        met = self.met
        for update in updates:
            self.learn(host, update)
        if self.met != met:
            host.sync()
