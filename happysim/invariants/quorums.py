"""Each committed entry of a replicated log is on a quorum.

`logs_agree` fails only once a later leader has committed another entry in place of a lost one. This
invariant fails as soon as the entry can be lost, so it needs a smaller bound and a shorter run.

It reads nothing but one `Past`, so it knows a node that is down by that node's last log. A lost
disk is not the leader's bug, so a node still counts for the entries that it has lost in a crash.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from typing import Any, Literal, NamedTuple

from happysim.content.freeze import Frozen, freeze_plain
from happysim.content.wrong_calls import explained
from happysim.errors import HappysimError, ScenarioError
from happysim.invariants.accessors import Accessor, NodeClasses, make_property, same, shown
from happysim.invariants.consensus import Entries, by_index, with_new_entries
from happysim.invariants.ignored_parts import reject_ignored_parts
from happysim.invariants.shipped import default_accessor
from happysim.invariants.subjects import Subjects
from happysim.model.raised import AfterRaise
from happysim.spec.property import Property
from happysim.spec.property_marks import HAS_ONE_FAILURE
from happysim.spec.scenario import ScenarioLike
from happysim.spec.witness import Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World

Quorum = Literal["majority"] | int | Callable[[frozenset[str]], bool]
_NAME = "committed_on_quorum"


@explained
def committed_on_quorum(
    scenario: ScenarioLike,
    *,
    committed: Accessor | None = None,
    log: Accessor | None = None,
    quorum: Quorum = "majority",
    compacted: Accessor | None = None,
    voters: Accessor | None = None,
    of: NodeClasses | None = None,
    **arguments: Any,
) -> Property:
    """State that each entry that was ever committed is in the logs of a quorum.

    It fails one election before `logs_agree`. A node that is down counts for the entries that it
    had. So does a node that has restarted without them, or has compacted them. In a search without
    disk faults, that does not excuse a node whose own `on_start` discards a durable entry. None, a
    no-op, is not checked, and the invariant is vacuous if nothing else is committed.

    Args:
        scenario: The scenario, as for `always`.
        committed: The accessor for the node's committed entries, as for `logs_agree`.
        log: The accessor for all its entries, in the same form and with the same indexes.
        quorum: "majority", a number of nodes, or a function that takes a frozenset of names and
            returns whether it contains a quorum.
        compacted: The accessor for the last index that the node's snapshot covers, or None if it
            has none. It is required if `log` gives a mapping.
        voters: The accessor for the names of the voters in the node's configuration, if there are
            learners or changes of membership. A quorum of any configuration so far is enough. By
            default all covered nodes vote.
        of: The class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.
    """
    check_quorum(_NAME, quorum)
    read = Subjects(_NAME, of, committed=committed, log=log)
    recorder = _Recorder(of, committed=committed, log=log, compacted=compacted, voters=voters)
    past = _Records(read, recorder)

    def records_in(world: World) -> dict[str, _Record]:
        records = {}
        for node in read.nodes(world):
            record = past.of(world, node)
            if record.discarded and _may_lose_disks(world):
                record = record._replace(lost=record.lost + record.discarded)
            # A program that has never shown a log may be a client.
            if record.first is not None or read.covers(node.__class__):
                records[node.name] = record
        return records

    def committed_on_quorum(world: World) -> bool | str:
        """Each committed entry is in the logs of a quorum."""
        cluster = _Cluster(records_in(world), quorum)
        if violation := cluster.violation():
            return violation
        for entry, copy in cluster.copies():
            reject_ignored_parts(_NAME, world, entry, copy)
        return True

    def has_entry(world: World) -> bool:
        records = records_in(world)
        has_commit = any(record.committed for record in records.values())
        return has_commit and _Cluster(records, quorum).is_quorum(records)

    lack = "nothing was ever committed"
    if quorum != "majority" or voters is not None:
        lack += ", or even all nodes are not a quorum"
    HAS_ONE_FAILURE.put(committed_on_quorum, True)
    witness = Witness(has_entry, lack, name="commits")
    return make_property(committed_on_quorum, scenario, arguments, witness, past, read=read)


def _may_lose_disks(world: object) -> bool:
    """Return whether a node of `world` may restart with less than it showed while it was down."""
    if not isinstance(world, World):  # A simulation has faults of its own.
        return True
    return world.tables.faults.spoil_disks or world.tables.after_raise is not AfterRaise.END


def check_quorum(caller: str, quorum: object) -> None:
    """Raise `ScenarioError`, which names `caller`, unless `quorum` is a `Quorum`."""
    is_count = type(quorum) is int and quorum > 0
    if not (is_count or quorum == "majority" or callable(quorum)):
        raise ScenarioError(
            f'{caller}: quorum={quorum!r:.60}; give "majority", a number of nodes, or a function '
            "of a set of names"
        )


class _Log(NamedTuple):
    """The `entries` of a node by index, and the last index that it has `compacted`."""

    entries: dict[Any, Any]
    compacted: int | None

    def holds(self, index: Any, entry: Any) -> bool:
        if index in self.entries:
            return same(self.entries[index], entry)
        return self._has_compacted(index)

    def includes(self, earlier: _Log) -> bool:
        return not earlier.without([self])

    def without(self, others: Iterable[_Log]) -> tuple[_Log, ...]:
        """Return a copy of the part that none of the `others` holds, unless it is empty."""
        entries, compacted = self
        for other in others:
            entries = {at: entry for at, entry in entries.items() if not other.holds(at, entry)}
            if compacted is not None and other._has_compacted(compacted):
                compacted = None
        if not entries and compacted is None:
            return ()
        return (_Log(deepcopy(entries), compacted),)

    def _has_compacted(self, index: Any) -> bool:
        return self.compacted is not None and index <= self.compacted


class _Record(NamedTuple):
    """The past of one node.

    Attributes:
        committed: All entries that it has committed.
        configurations: All sets of voters that it has had.
        first: Its initial log, or None until it has one.
        last: Its latest log, or None until it has one.
        is_up: Whether that log is its present one.
        is_saved: Whether it is down, and its durable fields still have that log.
        lost: The parts of its log that it has lost in crashes.
        discarded: Those that were saved, but that it has restarted without.
    """

    committed: Entries = ()
    configurations: frozenset[frozenset[str]] = frozenset()
    first: _Log | None = None
    last: _Log | None = None
    is_up: bool = False
    is_saved: bool = False
    lost: tuple[_Log, ...] = ()
    discarded: tuple[_Log, ...] = ()

    @property
    def logs(self) -> tuple[_Log, ...]:
        """The logs that the node counts for."""
        return self.lost if self.last is None else (self.last, *self.lost)

    def restarted_with(self, log: _Log) -> _Record:
        """Return this record with the entries that are missing from `log` after a crash."""
        if self.last is None:
            return self
        if self.is_saved:
            missing = self.last.without([log, *self.discarded])
            return self._replace(discarded=self.discarded + missing)
        return self._replace(lost=self.lost + self.last.without([log, *self.lost]))


class _Records(Past[_Record]):
    """The `_Record` of each node that `read` covers."""

    def __init__(self, read: Subjects, recorder: _Recorder) -> None:
        self._interrupted = read.past(_Record(), recorder.add_interrupted)
        programs = self._interrupted.programs
        super().__init__(_Record(), recorder.update, of=read.covers, name=_NAME, programs=programs)

    def after_announcing(self, value: Frozen, announced: Sequence[Any], last: Any) -> Frozen:
        """Also count the log of `last`, because a handler may reply before it assigns its log."""
        value = super().after_announcing(value, announced, last)
        with suppress(ScenarioError):  # The node may be half updated.
            value = self._interrupted.after(value, last)
        return value


class _Recorder:
    """Updates the `_Record` of a node, through the `given` accessors."""

    def __init__(self, of: NodeClasses | None, **given: Accessor | None) -> None:
        self._given = given
        # There is one for each role, because a program may build their attributes one by one.
        self._readers = {role: Subjects(_NAME, of, **{role: given[role]}) for role in given}

    def update(self, record: _Record, node: Any) -> _Record:
        roles = [role for role in self._given if self._is_read(role, node)]
        if not all(self._readers[role].is_up(node) for role in roles):
            return record._replace(is_up=False, is_saved=self._is_saved(record, node))
        values = {role: self._readers[role].read(role, node) for role in roles}
        committed = _without_no_ops("committed", values["committed"], node.name)
        # A node may move an entry out of its log when it learns that the entry is chosen.
        entries = _without_no_ops("log", values["log"], node.name) | committed
        # The parts of a `Past` may not share a mutable entry.
        entries = {index: _copy_of(entry) for index, entry in entries.items()}
        log = _Log(entries, _compacted_in(values, node.name))
        configurations = record.configurations
        if voters := _checked_voters(values.get("voters"), node.name):
            configurations |= {voters}
        if not record.is_up:
            record = record.restarted_with(log)
        return record._replace(
            committed=with_new_entries(record.committed, committed),
            configurations=configurations,
            first=record.first or deepcopy(log),
            last=log,
            is_up=True,
            is_saved=False,
        )

    def add_interrupted(self, record: _Record, node: Any) -> _Record:
        """Add the entries that `node` had when it crashed inside a handler."""
        log = self.update(record, node).last
        if log is None:
            return record
        return record._replace(lost=record.lost + log.without(record.logs))

    def _is_saved(self, record: _Record, node: Any) -> bool:
        """Return whether the crashed `node` still has the entries that it has added to its log."""
        if record.first is None or record.last is None or record.first.includes(record.last):
            return False
        reader = self._readers["log"]
        if not reader.covers(node.__class__):  # A program shows nothing while it is down.
            return False
        try:
            entries = _without_no_ops("log", reader.read("log", node), node.name)
        except HappysimError:  # The accessor may need a volatile field.
            return False
        return _Log(entries, record.last.compacted).includes(record.last)

    def _is_read(self, role: str, node: Any) -> bool:
        if role in ("committed", "log") or self._given[role] is not None:
            return True
        return default_accessor(node.__class__, role) is not None


def _copy_of(entry: Any) -> Any:
    """Return a copy of `entry`, or `entry` itself if it is known to be immutable."""
    if freeze_plain(entry) is NotImplemented:
        return deepcopy(entry)
    return entry


def _without_no_ops(role: str, log: Any, name: str) -> dict[Any, Any]:
    entries = by_index(_NAME, role, log, name)
    return {index: entry for index, entry in entries.items() if entry is not None}


def _compacted_in(values: Mapping[str, Any], name: str) -> int | None:
    if "compacted" not in values and isinstance(values["log"], Mapping):
        raise ScenarioError(
            f"{_NAME}: log= gave a mapping for {name}, so a missing entry may be in a snapshot; "
            "give compacted=, the last index that the snapshot covers, or "
            "`compacted=lambda node: None` if there are no snapshots"
        )
    index = values.get("compacted")
    if index is not None and type(index) is not int:
        raise ScenarioError(
            f"{_NAME}: compacted= gave {shown(index)} for {name}; give the last index that the "
            "snapshot covers, or None"
        )
    return index


def _checked_voters(voters: Any, name: str) -> frozenset[str]:
    if voters is None:
        return frozenset()
    is_collection = isinstance(voters, Collection) and not isinstance(voters, str)
    if not is_collection or not all(isinstance(voter, str) for voter in voters):
        raise ScenarioError(
            f"{_NAME}: voters= gave {shown(voters)} for {name}; give the names of the nodes that "
            "vote, including its own if it does"
        )
    return frozenset(voters)


class _Cluster:
    """The `records` of all nodes by name, in one state."""

    def __init__(self, records: Mapping[str, _Record], quorum: Quorum) -> None:
        self._records = records
        self._quorum = quorum
        known = {voters for record in records.values() for voters in record.configurations}
        self._configurations = sorted(known, key=sorted) or [frozenset(records)]

    def is_quorum(self, names: Iterable[str]) -> bool:
        holders = frozenset(names)
        return any(self._is_quorum_of(voters, holders & voters) for voters in self._configurations)

    def _is_quorum_of(self, voters: frozenset[str], holders: frozenset[str]) -> bool:
        if isinstance(self._quorum, str):
            return 2 * len(holders) > len(voters)
        if isinstance(self._quorum, int):
            return len(holders) >= self._quorum
        answer = self._quorum(holders)
        if not isinstance(answer, bool):
            raise ScenarioError(f"{_NAME}: quorum= gave {shown(answer)}; give True or False")
        return answer

    def violation(self) -> str:
        """Describe the first committed entry that is not on a quorum, or return ""."""
        records = self._records
        if not self.is_quorum(records):  # Some programs have yet to show their logs.
            return ""
        checked: dict[Any, Any] = {}
        for committer, record in records.items():
            for index, entry in record.committed:
                if index in checked and same(checked[index], entry):
                    continue
                checked[index] = entry
                holders = [name for name in records if self._holds(name, index, entry)]
                if not self.is_quorum(holders):
                    lacks = [self._lack(name, index) for name in records if name not in holders]
                    return (
                        f"{committer} committed {shown(entry)} at index {shown(index)}, but it is "
                        f"not on a quorum: {', '.join(lacks)}"
                    )
        return ""

    def copies(self) -> Iterator[tuple[Any, Any]]:
        """Yield each committed entry with each equal one that a node has at its index."""
        records = self._records.values()
        committed = {index: entry for record in records for index, entry in record.committed}
        for log in (record.last for record in records if record.last is not None):
            for index, entry in committed.items():
                if index in log.entries and entry == log.entries[index]:
                    yield entry, log.entries[index]

    def _holds(self, name: str, index: Any, entry: Any) -> bool:
        logs = self._records[name].logs
        if self._records[name].first is None:
            # It has been down since the initial state, and may have any entry from before that.
            logs += tuple(other.first for other in self._records.values() if other.first)
        return any(log.holds(index, entry) for log in logs)

    def _lack(self, name: str, index: Any) -> str:
        record = self._records[name]
        if not record.is_up or record.last is None:
            return f"{name} went down without it"
        if index in record.last.entries:
            return f"{name} has {shown(record.last.entries[index])} there"
        return f"{name} lacks it"
