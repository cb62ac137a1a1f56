"""Choice: one transition, such as a delivery, a timer or a fault; and the fault budgets."""

from __future__ import annotations

import enum
import math
import re
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from happysim.content.as_code import print_as_code
from happysim.errors import ScenarioError
from happysim.model.crash_point import PATTERN, CrashPoint
from happysim.model.disk import LIES_KEPT, Atlas, budget_of
from happysim.model.draws import SITE, draws_in

unlimited = math.inf
"""A budget of `Faults` that never runs out."""


def budget_text(name: str, budget: float) -> str:
    """Return one budget as a scenario declares it: `Faults(drops=1)`."""
    return f"Faults({name}={'unlimited' if budget == unlimited else int(budget)})"


class Kind(enum.StrEnum):
    """The type of a `Choice`. Its value is the first word of the choice's text.

    `PAUSE`, `RESUME`, `SLOW`, `CLOG`, `RELEASE`, `LINK`, `CLOCK` and `DISK` occur only in
    simulations. An untimed replay skips them, and a simulation's `CUT` and `MEND` too.
    In a `WAIT` only time passes. It ends a timed run in which time alone decides a property.
    """

    DELIVER = "deliver"
    FIRE = "fire"
    ACT = "act"
    INVOKE = "invoke"
    START = "start"
    DROP = "drop"
    DUPLICATE = "duplicate"
    CRASH = "crash"
    RESTART = "restart"
    PARTITION = "partition"
    HEAL = "heal"
    FILL = "fill"
    FREE = "free"
    # Simulations record these. A search needs only `CUT` and `MEND`: it delays a step by not
    # choosing it, and loses a message by never delivering it.
    PAUSE = "pause"
    RESUME = "resume"
    SLOW = "slow"
    CUT = "cut"
    MEND = "mend"
    CLOG = "clog"
    RELEASE = "release"
    LINK = "link"
    CLOCK = "clock"
    DISK = "disk"
    WAIT = "wait"

    @property
    def is_timed(self) -> bool:
        """True if an untimed replay skips this kind in a simulated run; see `Choice.is_timed`."""
        return self in _TIMED

    @property
    def is_fault(self) -> bool:
        """True if this kind is a fault, or the end of one, and so uses a budget of `Faults`."""
        return self in BUDGET_OF


# The budgets of `Faults`, in order, each with the kind of choice that uses it. If a kind has
# several, every choice of that kind uses the first. A choice with an additional fault, such as a
# torn write, also uses the budget of that fault.
BUDGETS = {
    "drops": Kind.DROP,
    "duplicates": Kind.DUPLICATE,
    "crashes": Kind.CRASH,
    "restarts": Kind.RESTART,
    "partitions": Kind.PARTITION,
    "heals": Kind.HEAL,
    "wipes": Kind.RESTART,
    "stales": Kind.RESTART,
    "tears": Kind.CRASH,
    "rots": Kind.RESTART,
    "misdirects": Kind.RESTART,
    "lies": Kind.CRASH,
    "fills": Kind.FILL,
    "frees": Kind.FREE,
    "partial_sends": Kind.CRASH,
    "cuts": Kind.CUT,
    "mends": Kind.MEND,
}
BUDGET_OF = {kind: name for name, kind in reversed(BUDGETS.items())}
# Each disk fault, with the budget of the crash or restart during which it is injected.
DISK_BUDGETS = {
    name: BUDGET_OF[kind]
    for name, kind in BUDGETS.items()
    if name not in (BUDGET_OF[kind], "partial_sends")
}
# Budgets that a world's text lists by name, if it has any of them.
NAMED_BUDGETS = frozenset({*DISK_BUDGETS, "fills", "frees", "partial_sends", "cuts", "mends"})
# The faults of one direction of a link, and all faults of the network that a search injects.
OF_CUTS = frozenset({Kind.CUT, Kind.MEND})
OF_NETWORK = OF_CUTS | {Kind.PARTITION, Kind.HEAL}
# The kinds that end a fault.
REPAIRS = frozenset({Kind.RESTART, Kind.HEAL, Kind.MEND, Kind.FREE})
# The kinds that are about a message between two processes.
OF_MESSAGES = frozenset({Kind.DELIVER, Kind.DROP, Kind.DUPLICATE})
# Kinds in which a node runs a handler.
OF_HANDLERS = frozenset({Kind.DELIVER, Kind.FIRE, Kind.ACT, Kind.START, Kind.RESTART})
_TIMED_AT_A_PROCESS = frozenset({Kind.PAUSE, Kind.RESUME, Kind.SLOW, Kind.CLOCK, Kind.DISK})
_FAULTS_OF_PROCESSES = frozenset({Kind.CRASH, Kind.RESTART, Kind.FILL, Kind.FREE})
_OF_PROCESSES = _TIMED_AT_A_PROCESS | _FAULTS_OF_PROCESSES | {Kind.FIRE, Kind.ACT, Kind.START}
_TIMED = _TIMED_AT_A_PROCESS | {Kind.CUT, Kind.MEND, Kind.CLOG, Kind.RELEASE, Kind.LINK, Kind.WAIT}
_LINK = re.compile(r"([^ |]+) -> ([^ |]+)")
_KINDS = {kind.value: kind for kind in Kind}
# Patterns for the suffixes of a choice's text. They skip string literals, which may hold anything.
# Possessive, because backtracking would keep a hundred bytes for each character.
QUOTED = r"'(?:[^'\\]++|\\.)*+'|\"(?:[^\"\\]++|\\.)*+\""
_ONE_READING = r"(?:(?:impl )?-?\d+|full)"
_READING = re.compile(QUOTED + rf"| reading (?P<text>{_ONE_READING}(?:, {_ONE_READING})*)$")
_CRASHING = re.compile(QUOTED + rf"| crashing (?P<text>{PATTERN})$")
_CHOOSING = re.compile(QUOTED + r"| choosing (?P<text>.*)$")
_DRAWING = re.compile(QUOTED + rf"| drawing (?P<text>{SITE}.*)$")


@dataclass(frozen=True, repr=False)
class Choice:
    """One transition of a world: a delivery, a timer, an action, a client's step or a fault.

    `str(choice)` identifies it among the choices of a state, even in another process or after a
    code change. `World.step`, schedules and traces accept this text::

        deliver c1 -> lock Acquire()              a message arrives
        deliver c1 -> lock Acquire() as call 1    a client's request arrives
        deliver lock -> c1 answer 1 to call 1     a response reaches a client script
        invoke c1 -> lock Acquire() as call 1     a client script makes a call
        invoke c1 -> log Line()                   a client script posts a message
        fire n1 election                          a timer fires
        fire c1 timeout, fire c1 sleep            a script's call times out, or it wakes
        act c1 choose choosing 2                  a script chooses, and sends no request
        act rm1 prepare, act tm abort(2)          an action runs, with its values of `over`
        start n1 choosing 'a'                     a node starts, and its on_start chooses
        drop c1 -> lock Acquire()                 a message is lost
        duplicate c1 -> lock Acquire()            a message is duplicated
        crash n1, crash n1 losing 1               a node crashes, losing unsynced writes
        restart n1                                a node restarts
        partition n1 | n2 n3, heal                the network splits, or heals
        cut n1 -> n2, mend n1 -> n2               a link fails in one direction, or heals
        act n1 move crashing at sync 2 losing 1   a node crashes inside a handler
        act n1 ask crashing at return without send 2    a partial broadcast

    On an ordered network, a partial broadcast reads `severing send 2`.

    Attributes:
        kind: The type of the transition.
        node: The process that takes the step.
        source: The sender, if the step concerns a message.
        what: The message, timer, action, partition or link, as text.
        choosing: The results of the handler's `Host.choose` calls, as text.
        reading: The handler's clock readings in a simulation, in nanoseconds, as text.
        at: The virtual time of the step in a simulation, in nanoseconds. Ignored by `==`.
        crashing: Where the node crashes inside the handler, if it does: `at sync 2 losing 1`.
        drawing: The random draws of a simulated program in this step, each after its site:
            `client.choice#91bc 3 of 6`.
    """

    kind: Kind
    node: str = ""
    source: str = ""
    what: str = ""
    choosing: str = ""
    reading: str = ""
    at: int | None = field(default=None, compare=False)
    crashing: str = ""
    drawing: str = ""

    @classmethod
    def parse(cls, text: str, at: int | None = None) -> Choice | None:
        """Return the choice written as `text`, with the time `at`, or None if it is malformed."""
        word, _, body = text.partition(" ")
        kind = _KINDS.get(word)
        if kind is None:
            return None
        choosing = reading = crashing = drawing = ""
        if kind in OF_HANDLERS and " crashing " in body:
            body, crashing = _split(body, _CRASHING)
        if kind in OF_HANDLERS and " drawing " in body:
            body, drawing = _split(body, _DRAWING)
            try:
                draws_in(drawing)
            except ValueError:
                return None
        if not kind.is_timed:
            body, reading = _split(body, _READING)
            body, choosing = _split(body, _CHOOSING)
        node = source = ""
        what = body
        if kind in OF_MESSAGES:
            source, _, behind = body.partition(" -> ")
            node, _, what = behind.partition(" ")
        elif kind is Kind.INVOKE:
            node, _, what = body.partition(" -> ")
        elif kind in _OF_PROCESSES:
            node, _, what = body.partition(" ")
        made = cls(kind, node, source, what, choosing, reading, at, crashing, drawing)
        return made if str(made) == text else None

    @property
    def link(self) -> tuple[str, str] | None:
        """The sender and the receiver, if this choice cuts or mends one direction of one link."""
        match = _LINK.fullmatch(self.what) if self.kind in OF_CUTS else None
        return None if match is None else (match[1], match[2])

    @property
    def is_timed(self) -> bool:
        """True if only a simulation can take this step, so that an untimed replay skips it.

        A cut or a mend with a time is such a step: it drops messages, and uses no budget.
        """
        return self.kind in _TIMED and (self.at is not None or self.link is None)

    @property
    def is_fault(self) -> bool:
        """True if this choice uses a budget of `Faults`."""
        return (self.kind.is_fault and not self.is_timed) or bool(self.crashing)

    @property
    def is_crash(self) -> bool:
        """True if the node crashes, either between handlers or inside this one."""
        return self.kind is Kind.CRASH or bool(self.crashing)

    @cached_property
    def budgets(self) -> tuple[str, ...]:
        """The names of the `Faults` budgets that this choice uses."""
        paid = [] if self.is_timed else [BUDGET_OF.get(self.kind, "")]
        if self.kind in (Kind.CRASH, Kind.RESTART):
            paid.append(budget_of(self.what))
        if point := CrashPoint.parse(self.crashing):
            paid += point.budgets
        return tuple(name for name in paid if name)

    def __str__(self) -> str:
        return self._text

    def __repr__(self) -> str:
        return f"<{self}>"

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        """Print as `repr` in Hypothesis and IPython, which would otherwise list the fields."""
        printer.text(repr(self))

    @cached_property
    def _text(self) -> str:
        route = f"{self.source} -> {self.node}" if self.source else self.node
        words = [self.kind.value, route, self.what]
        if self.kind is Kind.INVOKE:
            words = [self.kind.value, self.node, "->", self.what]
        if self.choosing:
            words.append(f"choosing {self.choosing}")
        if self.reading:
            words.append(f"reading {self.reading}")
        if self.drawing:
            words.append(f"drawing {self.drawing}")
        if self.crashing:
            words.append(f"crashing {self.crashing}")
        return " ".join(word for word in words if word)


def _split(text: str, mark: re.Pattern[str]) -> tuple[str, str]:
    """Split the `text` of a choice at the first match of `mark` outside quotes.

    Return the text before it and the match's group "text", or `text` and "" if nothing matches.
    """
    found = next((each for each in mark.finditer(text) if each["text"] is not None), None)
    return (text, "") if found is None else (text[: found.start()], found["text"])


def _check_names(field: str, names: object) -> None:
    if not isinstance(names, tuple | list):
        raise ScenarioError(
            f"Faults({field}={names!r}): give a tuple of names, such as ({names!r},)"
        )


@dataclass(frozen=True)
class Faults:
    """Fault injection for a search: how many times each fault may occur in one run.

    Pass it to `World.of`, as in `faults=Faults(crashes=1, drops=2)`. Each budget is a non-negative
    integer or `unlimited`, and is 0 unless stated otherwise. The remaining budgets are part of the
    state.

    On an unordered network, a lost message looks like one that has not arrived yet. So `drops`,
    `partitions` and `cuts` expose no new safety violations there. They matter for `quiescent` and
    liveness properties, on ordered networks, and in random runs.

    A node can crash between handlers, and inside a handler at each `Host.sync`. A disk holds one
    record per durable field, or per element if the field is a list. `tears`, `lies` and
    `partial_sends` also use up a crash. `wipes`, `stales`, `rots` and `misdirects` also use up a
    restart.

    Attributes:
        drops: Lost messages. An ordered network can lose only the next message of a link.
        duplicates: Duplicated messages.
        crashes: Node crashes. A crash resets the fields that are not `durable` and cancels the
            timers. Messages to the node wait for its restart, except that on an ordered network the
            crash empties its links.
        restarts: Restarts of crashed nodes, which run `Node.on_start` again. The default is
            `crashes + fills`.
        partitions: Network partitions into two sides. Client scripts can reach both sides.
        heals: Partitions that heal. The default is `partitions`.
        down_max: The most nodes that can be down at once. The default is `unlimited`.
        crashable: The names of the nodes that can crash. The default is all nodes.
        splits: The partitions to try, each given by the names on one side, as in
            `(("n1",), ("n1", "n2"))`. The default is every way to split the nodes in two.
        unsynced_loss: If True, a crash can lose any suffix of the durable writes since the last
            `Host.sync`. A handler's writes up to each sync count as one write.
        wipes: Restarts with an empty disk.
        stales: Disk rollbacks: restarts with the disk as it was before its last sync.
        tears: Torn writes: crashes that leave part of the first lost write. See `Host.torn`.
        rots: Bit rot: restarts with a corrupted record. See `Host.damaged`.
        misdirects: Misdirected writes: restarts at which one record has overwritten another.
        lies: Lost fsyncs: crashes that also lose a write that was synced.
        fills: Times that the disk of a crashable node becomes full, so that `Host.sync` raises
            `DiskFull`. If a handler does not catch it, its effects since its last sync are
            discarded and its node crashes. That crash uses no budget and ignores `down_max`.
        frees: Times that a full disk gets free space again. The default is `fills`.
        atlas: An `Atlas` that keeps a quorum of the copies of each record intact.
        upgrades: Pairs of a node's name and a class that it may restart as, such as
            `(("n1", RaftV2),)`. A node goes through its classes in order and never back. Durable
            fields carry over by name, through the classmethod `migrate(fields)` if the new class
            has one.
        ignores_unknown: If True, a node drops messages that only another of its classes handles.
            Otherwise they are an error.
        partial_sends: Partial broadcasts: crashes that also keep some of a handler's messages from
            being sent. A handler that sends to n nodes has 2^n - 1 such crashes. A crash inside the
            first `Node.on_start` is explored only with this budget.
        pauses: Stalls of a program, or of one of its threads or tasks, as in a long garbage
            collection. A pause ends at any time within an hour. In a world with a `Timing`, a
            `crashable` node pauses too. Without one, a search covers every pause of a node anyway,
            and a simulation has `Pause`.
        pause_max: The longest pause in seconds, instead of an hour. Without it, a pause is cut
            short while others keep polling, and the verdict says so. It then lasts for twice the
            time until the last deadline that was pending, plus a second, plus ten more timers.
        droppable: The names of the nodes, programs and scripts between which `drops` can lose a
            message. Both its sender and its receiver must be listed. The default is all of them.
            A simulation loses messages as its links say, and ignores this like the budgets.
        cuts: Asymmetric link failures. Each holds back the messages from one node to another, as a
            partition does, and leaves the other direction working. Several make a node deaf or
            mute, or form a partial partition. Client scripts are never cut off. A world of
            programs with cuts is only sampled, in virtual time.
        mends: Cuts that heal. The default is `cuts`.

    Raises:
        ScenarioError: If a budget is invalid, or lacks the crashes or restarts that it needs.
    """

    drops: float = 0
    duplicates: float = 0
    crashes: float = 0
    restarts: float | None = None
    partitions: float = 0
    heals: float | None = None
    down_max: float = unlimited
    crashable: tuple[str, ...] = ()
    splits: tuple[tuple[str, ...], ...] = ()
    unsynced_loss: bool = False
    wipes: float = 0
    stales: float = 0
    tears: float = 0
    rots: float = 0
    misdirects: float = 0
    lies: float = 0
    fills: float = 0
    frees: float | None = None
    atlas: Atlas | None = None
    upgrades: tuple[tuple[str, type], ...] = ()
    ignores_unknown: bool = False
    partial_sends: float = 0
    pauses: float = 0
    pause_max: float | None = None
    droppable: tuple[str, ...] = ()
    cuts: float = 0
    mends: float | None = None

    _repr_pretty_ = print_as_code

    def __post_init__(self) -> None:
        for name in ("crashes", "fills", "pauses"):
            self._check_budget(name)
        self._check_pause_max()
        if self.restarts is None:
            object.__setattr__(self, "restarts", self.crashes + self.fills)
        for repair, fault in (("heals", "partitions"), ("mends", "cuts"), ("frees", "fills")):
            if getattr(self, repair) is None:
                object.__setattr__(self, repair, getattr(self, fault))
        for name in (*BUDGETS, "down_max"):
            self._check_budget(name)
        for name, base in (*DISK_BUDGETS.items(), ("partial_sends", "crashes")):
            if getattr(self, name) and not getattr(self, base):
                raise ScenarioError(
                    f"Faults({name}={getattr(self, name)!r}): this fault occurs only during "
                    f"{base}; give {base}= too"
                )
        if not isinstance(self.atlas, Atlas | None):
            raise ScenarioError(f"Faults(atlas={self.atlas!r}): write atlas=Atlas(quorum=2)")
        _check_names("crashable", self.crashable)
        _check_names("droppable", self.droppable)
        if isinstance(self.splits, str):
            _check_names("splits", self.splits)
        for side in self.splits:
            _check_names("splits", side)

    def _check_pause_max(self) -> None:
        longest = self.pause_max
        if longest is not None and not (type(longest) in (int, float) and 0 < longest < unlimited):
            raise ScenarioError(f"Faults(pause_max={longest!r}): give a number of seconds above 0")
        if longest is not None and not self.pauses:
            raise ScenarioError(f"Faults(pause_max={longest!r}) allows no pause; add pauses=1")

    def _check_budget(self, name: str) -> None:
        budget = getattr(self, name)
        whole = isinstance(budget, int) and not isinstance(budget, bool)
        if not (budget == unlimited or (whole and budget >= 0)):
            raise ScenarioError(
                f"Faults({name}={budget!r}): a budget is a whole number of at least 0, or "
                "happysim.unlimited"
            )

    def may_drop(self, source: str, target: str) -> bool:
        """For the engine: return whether `droppable` covers a message from `source` to `target`."""
        return not self.droppable or (source in self.droppable and target in self.droppable)

    @property
    def budgets(self) -> tuple[float, ...]:
        """For the engine: the budgets, in the order of `BUDGETS`."""
        return tuple(getattr(self, name) for name in BUDGETS)

    @property
    def blocks_links(self) -> bool:
        """For the engine: true if a partition or a cut can hold messages back."""
        return bool(self.partitions or self.cuts)

    @property
    def may_stay_cut(self) -> bool:
        """For the engine: true if a partition or a cut may never heal."""
        return self.partitions > (self.heals or 0) or self.cuts > (self.mends or 0)

    @property
    def all_can_end(self) -> bool:
        """For the engine: true if each crash, partition and cut has exactly one repair."""
        return (self.restarts, self.heals, self.mends) == (self.crashes, self.partitions, self.cuts)

    @property
    def tracks_writes(self) -> bool:
        """For the engine.

        True if a crash may lose unsynced writes, in whole or in part.
        """
        return self.unsynced_loss or self.tears > 0

    @cached_property
    def spoil_disks(self) -> bool:
        """For the engine: true if a disk fault other than lost writes can be injected."""
        return any(getattr(self, name) for name in DISK_BUDGETS)

    @property
    def images_kept(self) -> int:
        """For the engine: how many earlier synced states of each disk to keep for rollbacks."""
        older = int(self.stales > 0 or self.misdirects > 0)
        return max(older, int(min(self.lies, LIES_KEPT)))

    @property
    def damages(self) -> bool:
        """For the engine: true if a fault can damage records."""
        return self.tears > 0 or self.rots > 0 or self.misdirects > 0
