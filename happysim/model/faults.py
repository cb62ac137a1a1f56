"""`Faults`: the fault budgets of a search."""

from __future__ import annotations

import math
import weakref
from builtins import id  # A check for determinism replaces the builtin.
from contextvars import ContextVar
from dataclasses import dataclass, fields, replace
from functools import cached_property, wraps
from typing import Any, Literal, TypeVar

from happysim.content.as_code import print_as_code
from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError
from happysim.model.choice import BUDGET_OF, BUDGETS, Kind
from happysim.model.disk import IN_ORDER, LIES_KEPT, Atlas

unlimited = math.inf
"""A budget of `Faults` that never runs out."""
# Each disk fault, with the budget of the crash or restart during which it is injected.
DISK_BUDGETS = {
    name: BUDGET_OF[kind]
    for name, kind in BUDGETS.items()
    if name not in (BUDGET_OF[kind], "partial_sends")
}
# Budgets that a world's text lists by name, if it has any of them.
NAMED_BUDGETS = frozenset(
    {*DISK_BUDGETS, "fills", "frees", "partial_sends", "cuts", "mends", "resets"}
)
# The budgets that can be limited to some nodes, with the keyword that names them.
_NARROWED_BY = {"crashes": "crashable", "drops": "droppable", "partitions": "splits"}
# `Scenario.fault_limits`, while the function of a scenario runs.
FAULT_LIMITS: ContextVar[tuple[tuple[str, int], ...]] = ContextVar("FAULT_LIMITS", default=())
# By the `id` of each live `Faults`: the arguments that were passed. They are no part of its value.
_GIVEN: dict[int, frozenset[str]] = {}
_T = TypeVar("_T", bound=type)


def budget_text(name: str, budget: float) -> str:
    """Return one budget as a scenario declares it: `Faults(drops=1)`."""
    return f"Faults({name}={'unlimited' if budget == unlimited else int(budget)})"


def _budget_advice(name: str, wrong: object) -> str:
    """Return what to write instead of the value `wrong` for the budget `name`."""
    if isinstance(wrong, float) and 0 < wrong < 1:
        return f"it is a count in one run, not a probability, so write {name}=1"
    if isinstance(wrong, str | list | tuple | set) and name in _NARROWED_BY:
        return f"write {name}=1, and name the nodes in {_NARROWED_BY[name]}="
    return f"write {name}=1 to allow one in each run"


def _check_names(field: str, names: object) -> None:
    if not isinstance(names, tuple | list):
        raise ScenarioError(
            f"Faults({field}={names!r}): give a tuple of names, such as ({names!r},)"
        )


def _recording_arguments(kind: _T) -> _T:
    """Make the dataclass `kind` record in `_GIVEN` which arguments each instance gets."""
    initialize = kind.__init__  # type: ignore[misc]
    names = [field.name for field in fields(kind)]

    @wraps(initialize)
    def record(self: object, /, *arguments: Any, **keywords: Any) -> None:
        initialize(self, *arguments, **keywords)
        _GIVEN[id(self)] = frozenset([*names[: len(arguments)], *keywords])
        weakref.finalize(self, _GIVEN.pop, id(self), None)

    kind.__init__ = record  # type: ignore[misc]
    return kind


def arguments_given(faults: Faults) -> frozenset[str]:
    """Return the names of the arguments that `faults` was made with. A copy has none."""
    return _GIVEN.get(id(faults), frozenset())


@explained_with(is_setup=True)
@_recording_arguments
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
    `partial_sends` also use up a crash. `wipes`, `stales`, `restores`, `rots` and `misdirects`
    also use up a restart.

    Attributes:
        drops: Lost messages. An ordered network can lose only the next message of a link.
        duplicates: Duplicated messages.
        crashes: Node crashes. A crash resets the fields that are not `durable` and cancels the
            timers. Messages to the node wait for its restart, or are lost; see `unordered`,
            `ordered` and `tcp`.
        restarts: Restarts of crashed nodes, which run `Node.on_start` again. The default is
            `crashes + fills`.
        partitions: Network partitions into two sides. Client scripts can reach both sides. On
            `unordered()`, the messages between the sides may be lost.
        heals: Partitions that heal. The default is `partitions`.
        down_max: The most nodes that can be down at once. The default is `unlimited`.
        crashable: The names of the nodes that can crash. The default is all nodes.
        splits: The partitions to try, each given by the names on one side, as in
            `(("n1",), ("n1", "n2"))`. The default is every way to split the nodes in two.
        unsynced_loss: If True, a crash can lose any of the durable writes since the last
            `Host.sync`, but those to one field stay in order. With `"in order"`, it loses a suffix
            of them, as in a single log. A handler's writes up to each sync count as one write.
        wipes: Restarts with an empty disk.
        stales: Disk rollbacks: restarts with the disk as it was before its last sync. To go back
            further, use `restores`.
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
            `(("n1", RaftV2),)`. A node goes through its classes in order; for a rollback, list
            the old class again. Durable fields carry over by name, through the classmethod
            `migrate(fields)` if the new class has one.
        ignores_unknown: If True, a node drops messages that only another of its classes handles.
            Otherwise they are an error.
        partial_sends: Partial broadcasts: crashes that also keep some of a handler's messages from
            being sent. A handler that sends to n nodes has 2^n - 1 such crashes.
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
        restores: Restores from a backup: restarts with the disk in any of its earlier states,
            synced or not. A backup from before an upgrade is migrated. Not for programs.
        resets: Connections of a `tcp()` network that are reset. `droppable` limits them too.
        start_crashes: If False, a search adds no initial states in which a node has crashed inside
            its first `Node.on_start`.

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
    unsynced_loss: bool | Literal["in order"] = False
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
    restores: float = 0
    resets: float = 0
    start_crashes: bool = True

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
        if self.unsynced_loss not in (False, True, IN_ORDER):
            raise ScenarioError(
                f'Faults(unsynced_loss={self.unsynced_loss!r}): write True, False or "{IN_ORDER}"'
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
                f"happysim.unlimited; {_budget_advice(name, budget)}"
            )

    def at_most(self, limits: tuple[tuple[str, int], ...]) -> Faults:
        """For the engine: return these faults with no budget above its number in `limits`."""
        lower: dict[str, Any] = {}
        for name, limit in limits:
            if name in (*BUDGETS, "pauses") and limit < getattr(self, name):
                lower[name] = limit
        if lower.get("crashes") == 0:
            lower |= {name: 0 for name, kind in BUDGETS.items() if kind is Kind.CRASH}
        if lower.get("pauses") == 0:
            lower["pause_max"] = None
        return replace(self, **lower) if lower else self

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
        return bool(self.unsynced_loss) or self.tears > 0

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
