"""Infers the versions of each key from the reads: their writers, order and readers.

**Source**: Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
Observations", 2020. Each value is written to a key once, so a read identifies its writer. A read of
an append-only list also reveals the order of all earlier writes.

The anomalies that need no cycle are found here too: aborted, intermediate and garbage reads, and
lists that fit no single order of appends.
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
from happysim.worlds.client_history.events import HistoryError

INITIAL = -1  # the writer of a key's initial version


class Versions:
    """The versions of one key.

    A version is identified by the number of the transaction that wrote it. `order` holds the
    versions whose order the reads show, and `later` those that follow in an unknown order.
    `readers` lists the readers of each. For a list, `witness` is the transaction that read the
    longest value.
    """

    __slots__ = ("is_list", "key", "later", "order", "readers", "witness")

    def __init__(self, key: Frozen, is_list: bool) -> None:
        self.key, self.is_list = key, is_list
        self.order: list[int] = []
        self.later: list[int] = []
        self.readers: dict[int, list[int]] = {}
        self.witness = INITIAL


class _Key:
    """The reads and writes of one key."""

    __slots__ = ("aborted", "again", "kind", "name", "passed", "reads", "seen", "writers")

    def __init__(self, name: Frozen) -> None:
        self.name = name
        self.kind = ""  # the kind of its writes: "append" or "w"
        self.writers: dict[Frozen, int] = {}
        self.again: dict[Frozen, int] = {}  # a second writer of the same value
        self.aborted: dict[Frozen, int] = {}
        self.passed: set[Frozen] = set()  # values overwritten by their own transaction
        # The reader, the value, and for a list its length before the reader's own appends.
        self.reads: list[tuple[int, Any, int]] = []
        self.seen: set[Frozen] = set()  # values whose position in the version order is known


class _TransactionView:
    """What one transaction has read from and written to one key so far, to check its reads."""

    __slots__ = ("found", "is_known", "own", "since")

    def __init__(self) -> None:
        self.found: Any = None
        self.is_known = False
        self.own: list[Frozen] = []  # all values that it wrote
        self.since = 0  # how many of them it had written at its last read


class Observed:
    """Infers the version order, writers and readers of each key from `transactions`, as Elle does.

    `anomalies` has the first anomaly of each name, and each violates every isolation level. An
    `unrepeatable` read violates only the levels in which a transaction reads from one snapshot.
    `happened` says which transactions are known to have taken effect.
    """

    def __init__(
        self, transactions: Sequence[Transaction], limits: Limits, *, dirty: bool = False
    ) -> None:
        """Analyse `transactions`. With `dirty`, reads of uncommitted writes are allowed."""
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
        all_held: dict[Frozen, _TransactionView] = {}
        for kind, name, value in transaction.operations:
            at = content(name)
            held = all_held.get(at)
            if held is None:
                held = all_held[at] = _TransactionView()
            if kind != READ:
                held.own.append(content(value))
            elif self._keys[at].kind == APPEND:
                self._note_list(number, self._keys[at], value, held)
            else:
                self._note_register(number, self._keys[at], value, held)

    def _note_list(self, number: int, key: _Key, value: Any, held: _TransactionView) -> None:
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

    def _note_register(self, number: int, key: _Key, value: Any, held: _TransactionView) -> None:
        # A key without a kind was never written, so it may also be read as an empty list.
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
        """Return the writer of `value`. If it is aborted or unknown, report it and return None."""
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
        """Record that transaction `reader` read `value` from `key`, as written by `writer`.

        For a list, `value` is its last element. A read of the reader's own later write, or of an
        intermediate value, is reported as an anomaly instead.
        """
        if writer == reader:
            self._report("future read", key, (reader,), value=value)
        elif value in key.passed and writer != INITIAL:
            self._report("intermediate read (G1b)", key, (reader, writer), value=value)
        else:
            readers = versions.readers.setdefault(writer, [])
            if not readers or readers[-1] != reader:  # A repeated read is recorded once.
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
        """Return the last writer of each prefix of `longest`, the longest list read from `key`.

        The result is indexed by the length of the prefix. The writers are also appended to
        `versions.order`.
        """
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
