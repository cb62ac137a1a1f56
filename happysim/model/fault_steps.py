"""Fault steps as values: one class for each way in which a fault begins, changes or ends.

`Choice.fault` returns the value of a step, and `Choice.of` makes a step from a value. A value
writes its own text. Only `fault_text.py` reads such a text; all other code reads the fields.
A lost or duplicated message has no value here, because its text is that of the message.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from fractions import Fraction
from itertools import chain, permutations, product
from typing import ClassVar, NamedTuple

from happysim.model.disk import DiskFault
from happysim.model.latency import NS_PER_S
from happysim.model.quoted_names import quoted
from happysim.model.tcp.text import on_connection
from happysim.model.timing import seconds_text

# A sender and a receiver.
Pair = tuple[str, str]
Sides = tuple[tuple[str, ...], ...]
LEAVING = "leaving messages to"


class FaultStep:
    """The base class of fault steps.

    Attributes:
        kind: The value of its `Kind`, which is the first word of its text.
        evidence: The name under which a sample counts it, or "" if it only ends a fault.
        sets_state: Whether it sets a state, which lasts until the next step of its class.
    """

    kind: ClassVar[str]
    evidence: ClassVar[str] = ""
    sets_state: ClassVar[bool] = False

    @property
    def text(self) -> str:
        """The text that follows its kind and its node, if it has one."""
        return ""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The processes that it names."""
        return ()

    @property
    def end(self) -> FaultStep | None:
        """The plainest step that ends this fault, if it takes a step of another kind."""
        return None

    def is_ended_by(self, later: FaultStep) -> bool:
        """Return whether the step `later` ends this fault, or replaces the state that it set."""
        if self.sets_state:
            return type(later) is type(self) and later.nodes == self.nodes
        return later == self.end

    def is_over_after(self, later: Sequence[FaultStep]) -> bool:
        """Return whether nothing is left of this fault after `later`, which end or replace it."""
        return bool(later)


@dataclass(frozen=True)
class Caption(FaultStep):
    """A remark that a user's fault has recorded with `Simulation.note`. It changes nothing."""

    remark: str

    @property
    def text(self) -> str:
        return ascii(self.remark)

    def is_over_after(self, later: Sequence[FaultStep]) -> bool:
        return True


@dataclass(frozen=True)
class Malformed(FaultStep):
    """The value of a step whose text is not valid for its kind."""


# -- nodes ---------------------------------------------------------------------------------------


@dataclass(frozen=True)
class OfNode(FaultStep):
    """The base class of steps that affect one node."""

    node: str

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.node,)


@dataclass(frozen=True)
class Crash(OfNode):
    """A node crashes. `disk` says which writes it loses, and which budget that uses.

    On an ordered network, its messages to the `spared` processes stay in flight.
    """

    disk: DiskFault | None = None
    spared: tuple[str, ...] = ()
    kind = "crash"
    evidence = "crashes"

    @property
    def text(self) -> str:
        return with_spared(self.disk.text if self.disk else "", self.spared)

    @property
    def end(self) -> FaultStep:
        return Restart(self.node)

    def is_ended_by(self, later: FaultStep) -> bool:
        return isinstance(later, Restart | Upgrade) and later.node == self.node


@dataclass(frozen=True)
class Restart(OfNode):
    """A node restarts. `disk` says what has happened to its disk, and which budget that uses."""

    disk: DiskFault | None = None
    kind = "restart"

    @property
    def text(self) -> str:
        return self.disk.text if self.disk else ""


@dataclass(frozen=True)
class Upgrade(OfNode):
    """A node restarts as another class."""

    class_name: str
    kind = "restart"

    @property
    def text(self) -> str:
        return f"as {self.class_name}"


@dataclass(frozen=True)
class Pause(OfNode):
    """A node stops taking steps."""

    kind = "pause"
    evidence = "pauses"

    @property
    def end(self) -> FaultStep:
        return Resume(self.node)


@dataclass(frozen=True)
class Resume(OfNode):
    """A paused node goes on."""

    kind = "resume"


@dataclass(frozen=True)
class Slow(OfNode):
    """From now on, each handler of a node takes `lag_ns` nanoseconds."""

    lag_ns: int
    kind = "slow"
    evidence = "delays"
    sets_state = True

    @property
    def text(self) -> str:
        return f"{seconds_text(Fraction(self.lag_ns, NS_PER_S))} s"

    def is_over_after(self, later: Sequence[FaultStep]) -> bool:
        return (self, *later)[-1] == Slow(self.node, 0)


@dataclass(frozen=True)
class SetClock(OfNode):
    """A node's clock is now `ahead` seconds ahead, and gains `drift` seconds per second.

    If it `starts` so, at time 0, that is not a fault.
    """

    ahead: Fraction = Fraction(0)
    drift: Fraction = Fraction(0)
    stopped: bool = False
    starts: bool = False
    kind = "clock"
    evidence = "clock faults"
    sets_state = True

    @property
    def text(self) -> str:
        starts = "starts " if self.starts else ""
        drifting = f" drifting {self.drift}" if self.drift else ""
        stopped = " stopped" if self.stopped else ""
        return f"{starts}by {seconds_text(self.ahead)} s{drifting}{stopped}"


@dataclass(frozen=True)
class SetWallClock(OfNode):
    """A node's wall clock is now `ahead_ns` nanoseconds ahead of its monotonic clock."""

    ahead_ns: int
    kind = "clock"
    evidence = "clock faults"
    sets_state = True

    @property
    def text(self) -> str:
        return f"wall by {seconds_text(Fraction(self.ahead_ns, NS_PER_S))} s"


# -- disks ---------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Fill(OfNode):
    """A search fills a node's disk."""

    kind = "fill"
    evidence = "disk faults"

    @property
    def end(self) -> FaultStep:
        return Free(self.node)


@dataclass(frozen=True)
class Free(OfNode):
    """A search makes room on a full disk."""

    kind = "free"


# The modes of a simulated disk, each with the texts that turn it on and off.
DISK_MODES = {
    "losing": ("loses writes", "keeps writes"),
    "tearing": ("tears writes", "tears nothing"),
    "lying": ("lies", "is honest"),
    "full": ("full", "has room"),
    "slow": ("is slow", "is quick"),
}


@dataclass(frozen=True)
class SetDisk(OfNode):
    """One of the `DISK_MODES` of a simulated disk is now on, or off."""

    mode: str
    is_on: bool = True
    kind = "disk"
    evidence = "disk faults"
    sets_state = True

    @property
    def text(self) -> str:
        on, off = DISK_MODES[self.mode]
        return on if self.is_on else off

    def is_over_after(self, later: Sequence[FaultStep]) -> bool:
        modes = {step.mode: step.is_on for step in (self, *later) if isinstance(step, SetDisk)}
        return not any(modes.values())


# -- single links --------------------------------------------------------------------------------


@dataclass(frozen=True)
class Reset(OfNode):
    """The TCP connection with the number `connection` between a process and `peer` breaks."""

    peer: str
    connection: int
    kind = "reset"
    evidence = "resets"

    @property
    def text(self) -> str:
        return on_connection(self.peer, self.connection)

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.node, self.peer

    def is_over_after(self, later: Sequence[FaultStep]) -> bool:
        return True


@dataclass(frozen=True)
class OfLink(FaultStep):
    """The base class of steps that affect the messages from `source` to `target`."""

    source: str
    target: str

    @property
    def text(self) -> str:
        return links_text([self.nodes])

    @property
    def nodes(self) -> Pair:
        return self.source, self.target


@dataclass(frozen=True)
class Clog(OfLink):
    """A link holds its messages back."""

    kind = "clog"
    evidence = "delays"

    @property
    def end(self) -> FaultStep:
        return Release(self.source, self.target)


@dataclass(frozen=True)
class Release(OfLink):
    """A clogged link sends its messages on."""

    kind = "release"


ECHO_ON = "is recorded"
ECHO_OFF = "comes again"
RESTORED = "restored"
# A `Link` with such a name is written in quotes.
LINK_STATES = (ECHO_ON, ECHO_OFF, RESTORED)


class SetLink(OfLink):
    """The base class of echoes and degradations. Those that overlap on a link are one fault."""

    kind = "link"
    evidence = "delays"
    sets_state = True

    def is_ended_by(self, later: FaultStep) -> bool:
        return isinstance(later, SetLink) and later.nodes == self.nodes

    def is_over_after(self, later: Sequence[FaultStep]) -> bool:
        echoes = 0
        is_degraded = False
        for step in self, *later:
            if isinstance(step, Echo):
                echoes += 1 if step.is_on else -1
            elif isinstance(step, Degrade):
                is_degraded = bool(step.name)
        return echoes <= 0 and not is_degraded


@dataclass(frozen=True)
class Echo(SetLink):
    """A link begins to keep copies of its messages, or it stops and sends them again."""

    is_on: bool

    @property
    def text(self) -> str:
        return f"{super().text} {ECHO_ON if self.is_on else ECHO_OFF}"


@dataclass(frozen=True)
class Degrade(SetLink):
    """A link now behaves like the `Link` called `name`, or as it did at first if that is ""."""

    name: str

    @property
    def text(self) -> str:
        return f"{super().text} {quoted(self.name, LINK_STATES) or RESTORED}"


# -- partitions and cuts -------------------------------------------------------------------------


@dataclass(frozen=True)
class Partition(FaultStep):
    """A search splits the network. Messages between the `sides` wait."""

    sides: Sides
    kind = "partition"
    evidence = "partitions"

    @property
    def text(self) -> str:
        return " | ".join(map(" ".join, self.sides))

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(chain(*self.sides))

    @property
    def end(self) -> FaultStep:
        return Heal()


@dataclass(frozen=True)
class Heal(FaultStep):
    """A search ends its partition."""

    kind = "heal"


class Shape(NamedTuple):
    """What the name of a cut says about it, if it is one like `a | b c` or `ring a b c d`.

    If there is a `core`, the `links` among its nodes and the clients are spared.
    """

    links: tuple[Pair, ...] = ()
    nodes: tuple[str, ...] = ()
    sides: Sides = ()
    is_one_way: bool = False
    core: tuple[str, ...] | None = None


@dataclass(frozen=True)
class OfCut(FaultStep):
    """The base class of a cut and its mend. Make one with `fault_text.named_cut`.

    A user may give a cut any `name`. Its links are `listed` unless they are those of its `shape`.
    """

    name: str
    shape: Shape
    listed: tuple[Pair, ...] | None = None

    @property
    def text(self) -> str:
        if self.listed is None:
            return self.name
        return f"{quoted(self.name, ('',))} (links: {links_text(self.listed) or 'none'})"

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.shape.nodes if self.listed is None else tuple(chain(*self.listed))

    @property
    def link(self) -> Pair | None:
        """Its only link, if it has the form `a -> b` of a cut in a search."""
        links = self.shape.links
        return links[0] if len(links) == 1 and self.text == links_text(links) else None

    def links(self, nodes: Collection[str], processes: Collection[str]) -> list[Pair]:
        """Return its links in a world with these `nodes` among its `processes`."""
        known = set(processes)
        if self.listed is not None:
            return [link for link in self.listed if known.issuperset(link)]
        if not known.issuperset(chain(*self.shape.links)):
            return []
        spared: set[str] = set()
        if self.shape.core is not None:
            spared = known.difference(nodes).union(self.shape.core)
        return [link for link in self.shape.links if not spared.issuperset(link)]


@dataclass(frozen=True)
class Cut(OfCut):
    """Some links fail."""

    kind = "cut"
    evidence = "cuts"

    @property
    def end(self) -> FaultStep:
        return Mend(self.name, self.shape, self.listed)

    def is_ended_by(self, later: FaultStep) -> bool:
        if not isinstance(later, Mend) or later.name != self.name:
            return False
        return set(later.listed or ()) == set(self.listed or ())


@dataclass(frozen=True)
class Mend(OfCut):
    """The links of a cut heal."""

    kind = "mend"


def with_spared(text: str, spared: Sequence[str]) -> str:
    """Return the `text` of a crash, with the receivers whose messages it leaves in flight."""
    return f"{text} {LEAVING} {', '.join(spared)}".lstrip() if spared else text


def links_text(links: Sequence[Pair]) -> str:
    """Format `links` as `a -> b, c -> d`."""
    return ", ".join(f"{source} -> {target}" for source, target in links)


def links_across(sides: Sides, is_one_way: bool = False) -> list[Pair]:
    """Return the links between `sides`; if it `is_one_way`, only those from the first side."""
    found: list[Pair] = []
    for at, side in enumerate(sides):
        for one, two in product(side, chain(*sides[at + 1 :])):
            if not is_one_way:
                found += [(one, two), (two, one)]
            elif at == 0:
                found.append((one, two))
    return found


def links_across_ring(order: Sequence[str]) -> list[Pair]:
    """Return the links to cut so that each node of the ring `order` reaches only a majority."""
    count = len(order)
    # A majority of n includes n // 2 other nodes, so reach at least half of those each way.
    reach = max(1, (count // 2 + 1) // 2)
    place = {name: at for at, name in enumerate(order)}
    return [
        (one, two)
        for one, two in permutations(order, 2)
        if min((place[one] - place[two]) % count, (place[two] - place[one]) % count) > reach
    ]
