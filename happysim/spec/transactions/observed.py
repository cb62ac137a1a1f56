"""What reads say about the versions of each key: who wrote them, in which order, and who saw them.

**Source**: Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
Observations", 2020. Each value is written to a key once, so a read says whose write it saw. A list
that is only appended to says more: the order of all writes before.

What can be wrong without any cycle is found here as well: reads of what was aborted, overwritten in
its own transaction, or never written, and lists that no one order of appends makes.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.content.freeze import Frozen
from happysim.spec.linearizability.limits import Limits
from happysim.spec.transactions.anomaly import WORDS, Anomaly, shown
from happysim.spec.transactions.transaction import (
    ABORTED,
    APPEND,
    COMMITTED,
    READ,
    Transaction,
    content,
    contents,
    names,
)
from happysim.worlds.events import HistoryError

INITIAL = -1  # who wrote the first version of a key


class Versions:
    """The versions of one key.

    A version is named by the number of the transaction that wrote it. `order` has those that reads
    put in order, and `later` those that came after these, in an order that no read shows. `readers`
    says who read each. Of a list, `witness` is the transaction that read the longest.
    """

    __slots__ = ("is_list", "key", "later", "order", "readers", "witness")

    def __init__(self, key: Frozen, is_list: bool) -> None:
        self.key, self.is_list = key, is_list
        self.order: list[int] = []
        self.later: list[int] = []
        self.readers: dict[int, list[int]] = {}
        self.witness = INITIAL


class _Key:
    """What transactions did to one key."""

    __slots__ = ("aborted", "again", "kind", "name", "passed", "reads", "seen", "writers")

    def __init__(self, name: Frozen) -> None:
        self.name = name
        self.kind = ""  # that of its writes: "append" or "w"
        self.writers: dict[Frozen, int] = {}
        self.again: dict[Frozen, int] = {}  # who else wrote a value
        self.aborted: dict[Frozen, int] = {}
        self.passed: set[Frozen] = set()  # values that their own transaction wrote over
        # Who read, what, and of a list how much was there before the reader's own appends.
        self.reads: list[tuple[int, Any, int]] = []
        self.seen: set[Frozen] = set()  # values that are in the order of versions


class _Held:
    """What a key must hold within one transaction: what it read there, and what it then wrote."""

    __slots__ = ("found", "is_known", "own", "since")

    def __init__(self) -> None:
        self.found: Any = None
        self.is_known = False
        self.own: list[Frozen] = []  # all that it wrote
        self.since = 0  # how much of that it had written when it last read


class Observed:
    """All keys of a history.

    `anomalies` has the first of each name, and any of them breaks every level of isolation, but for
    an `unrepeatable` read, which breaks the levels that have a transaction read from one state.
    `happened` says which transactions took effect, as far as anybody saw.
    """

    def __init__(
        self, transactions: Sequence[Transaction], limits: Limits, *, dirty: bool = False
    ) -> None:
        """With `dirty`, reads may show uncommitted writes, so they only order committed ones."""
        self._dirty = dirty
        self.transactions, self.names = transactions, names(transactions)
        self.happened = [each.status == COMMITTED for each in transactions]
        self._anomalies: dict[str, Anomaly] = {}
        self._keys: dict[Frozen, _Key] = {}
        for number, each in enumerate(limits.each(transactions)):
            self._note_writes(number, each)
        for number, each in enumerate(limits.each(transactions)):
            if each.status == COMMITTED:
                self._note_reads(number, each)
        self.versions = [
            self._versions_of_list(key) if key.kind == APPEND else self._versions_of_register(key)
            for key in limits.each(self._keys.values())
        ]
        # Only now is it known which of the unknown transactions happened.
        for key, versions in zip(self._keys.values(), self.versions, strict=True):
            last = versions.order[-1] if versions.order else INITIAL
            writers = [each for value, each in key.writers.items() if value not in key.seen]
            versions.later = [
                each for each in dict.fromkeys(writers) if self.happened[each] and each != last
            ]
        self.unrepeatable = self._anomalies.pop("unrepeatable read", None)
        self.anomalies = tuple(self._anomalies.values())

    def _note_writes(self, number: int, transaction: Transaction) -> None:
        keys = self._keys
        mine: dict[Frozen, Frozen] = {}
        for kind, name, written in transaction.operations:
            at = content(name)
            key = keys.get(at)
            if key is None:
                key = keys[at] = _Key(at)
            if kind == READ:
                continue
            if key.kind != kind:
                if key.kind:
                    raise HistoryError(
                        f"{self.names[number]} changes {shown(at)} by {kind!r}, and another "
                        f"transaction by {key.kind!r}; append to a key, or write it, but not both"
                    )
                key.kind = kind
            value = content(written)
            if value is None:
                raise HistoryError(
                    f"{self.names[number]} writes None to {shown(at)}, which is what a key holds "
                    "before any write; write another value"
                )
            if transaction.status == ABORTED or (self._dirty and transaction.status != COMMITTED):
                key.aborted.setdefault(value, number)
                continue
            if value in key.writers:
                key.again[value] = number
            else:
                key.writers[value] = number
            if at in mine:
                key.passed.add(mine[at])
            mine[at] = value

    def _note_reads(self, number: int, transaction: Transaction) -> None:
        all_held: dict[Frozen, _Held] = {}
        for kind, name, value in transaction.operations:
            at = content(name)
            held = all_held.get(at)
            if held is None:
                held = all_held[at] = _Held()
            if kind != READ:
                held.own.append(content(value))
            elif self._keys[at].kind == APPEND:
                self._note_list(number, self._keys[at], value, held)
            else:
                self._note_register(number, self._keys[at], value, held)

    def _note_list(self, number: int, key: _Key, value: Any, held: _Held) -> None:
        if value is not None and not isinstance(value, list | tuple):
            raise HistoryError(
                f"{self.names[number]} read {value!r:.60} from {shown(key.name)}, which others "
                "append to; record the whole list that it read"
            )
        found = contents(value or ())
        if self._dirty:
            found = [each for each in found if each in key.writers or each not in key.aborted]
            key.reads.append((number, found, 0))
            return
        size = len(found) - len(held.own)
        if held.own and (size < 0 or found[size:] != held.own):
            name = "internal inconsistency"
            self._report(name, key, (number,), value=found, wrote=held.own)
            return
        if held.is_known and found != held.found + held.own[held.since :]:
            self._report("unrepeatable read", key, (number,), before=held.found, value=found)
        held.found, held.is_known, held.since = found, True, len(held.own)
        key.reads.append((number, found, size))

    def _note_register(self, number: int, key: _Key, value: Any, held: _Held) -> None:
        # Nobody changed a key without a kind, so it may hold a list as well.
        found = None if not key.kind and value in ([], ()) else content(value)
        if self._dirty:
            if found is not None and found not in key.writers and found not in key.aborted:
                self._report("garbage read", key, (number,), value=found)
            return
        if held.own:
            if found != held.own[-1]:
                name = "internal inconsistency"
                self._report(name, key, (number,), value=found, wrote=held.own[-1])
            return
        if held.is_known:
            if found == held.found:
                return
            self._report("unrepeatable read", key, (number,), before=held.found, value=found)
        held.found, held.is_known = found, True
        key.reads.append((number, found, 0))

    def _report(self, name: str, key: _Key, transactions: tuple[int, ...], **values: Any) -> None:
        if name not in self._anomalies:
            who = [self.names[each] for each in transactions]
            what = {each: shown(value) for each, value in values.items()}
            said = WORDS[name].format(*who, key=shown(key.name), **what)
            self._anomalies[name] = Anomaly(name, transactions, said)

    def _writer(self, key: _Key, value: Frozen, reader: int) -> int | None:
        """Who wrote a value that was read, or None, reported, where nobody did who took effect."""
        writer = key.writers.get(value)
        if writer is None:
            if value in key.aborted:
                self._report("aborted read (G1a)", key, (reader, key.aborted[value]), value=value)
            else:
                self._report("garbage read", key, (reader,), value=value)
        elif value in key.again:
            raise HistoryError(
                f"{self.names[reader]} read {shown(value)} from {shown(key.name)}, but both "
                f"{self.names[writer]} and {self.names[key.again[value]]} wrote that value, so the "
                "read is ambiguous; write each value to a key only once"
            )
        else:
            self.happened[writer] = True
        return writer

    def _note_reader(
        self, versions: Versions, key: _Key, reader: int, value: Frozen, writer: int
    ) -> None:
        """Note who read a version, which ends with a value, or report that it is none."""
        if writer == reader:
            self._report("future read", key, (reader,), value=value)
        elif value in key.passed and writer != INITIAL:
            self._report("intermediate read (G1b)", key, (reader, writer), value=value)
        else:
            readers = versions.readers.setdefault(writer, [])
            if not readers or readers[-1] != reader:  # who reads twice is noted once
                readers.append(reader)

    def _versions_of_register(self, key: _Key) -> Versions:
        versions = Versions(key.name, is_list=False)
        for reader, value, _ in key.reads:
            writer = INITIAL if value is None else self._writer(key, value, reader)
            if writer is not None:
                self._note_reader(versions, key, reader, value, writer)
        return versions

    def _versions_of_list(self, key: _Key) -> Versions:
        versions = Versions(key.name, is_list=True)
        longest: list[Frozen] = []
        for reader, found, _ in key.reads:
            if len(found) > len(longest):
                versions.witness, longest = reader, found
        writers = self._writers_of_list(key, longest, versions)
        for reader, found, size in key.reads:
            if found != longest[: len(found)]:
                for value in found:
                    self._writer(key, value, reader)
                who = (reader, versions.witness)
                self._report("incompatible orders", key, who, value=found, found=longest)
            else:
                last = found[size - 1] if size else None
                self._note_reader(versions, key, reader, last, writers[size])
        return versions

    def _writers_of_list(self, key: _Key, longest: list[Frozen], versions: Versions) -> list[int]:
        """Who wrote the version that has so many values, for each number from 0."""
        writers, aborted, witness = [INITIAL], INITIAL, versions.witness
        for value in longest:
            if value in key.seen:
                self._report("duplicate element", key, (witness,), found=longest, value=value)
                writers.append(writers[-1])
                continue
            key.seen.add(value)
            writer = self._writer(key, value, witness)
            if writer is None:
                aborted = key.aborted.get(value, aborted)
                writers.append(writers[-1])
                continue
            if aborted != INITIAL:
                self._report("dirty update", key, (writer, aborted), value=value)
                aborted = INITIAL
            if writer != writers[-1]:
                versions.order.append(writer)
            writers.append(writer)
        return writers
