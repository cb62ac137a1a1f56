"""The disk model: a node's durable records, and the crashes and corruption that affect them.

The model:

1. The disk holds records: one for each element of a durable list (`log[3]`), and one for each other
   durable field (`term`). Each record has a checksum, and knows its own address.
2. The writes of a handler up to its next sync, or to its end, are one write. It touches the records
   that it changes, in order: fields as declared, and a list from its front. `host.sync()` confirms
   all writes so far, unless the node crashes there (`crash_point.py`). `step/write_order.py` checks
   that order.
3. *Loss*: a crash loses any of the unsynced writes, but keeps none that changes a field of an
   earlier lost one. So each field is a log, and fields that no write connects are separate files.
   If the writes are `IN_ORDER`, it loses a suffix of them.
4. *A torn write*: the first write of a lost suffix is applied up to the record that was being
   written. If that record is a list element, it is present but damaged. Any other record fits in a
   sector and is written beside the old one, so it is written atomically.
5. *A lying sync*: a crash also loses the last synced write, and everything after it.
6. *Bit rot*: a record's value changes. *A misdirected write*: a record of the last sync has
   overwritten another element of its list. That element is damaged, and reads as the misdirected
   record. The intended one still holds its old value, and passes its checksum.
7. *A wiped disk* holds the values that the node was constructed with. *A stale disk* holds those
   from before the last sync that changed anything.
8. A damaged record reads as some other value, and fails its checksum until it is rewritten.
   `host.torn` names the records of an interrupted write, which was never confirmed and so is safe
   to discard. `host.damaged` names those that were once intact.
9. *A restored disk* holds one of its *backups*. Each distinct state that the disk has had is one:
   its first, and those at each sync, after each handler, and after each fault. They are numbered
   from 1 as they first occur. A backup is kept elsewhere, so no fault or restore destroys it.

Source: Ganesan et al. 2017 ("Redundancy does not imply fault tolerance") and Alagappan et al. 2018
("Protocol-aware recovery for consensus-based storage") for the faults and which of them can be
distinguished.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from happysim.content.corrupt import corrupted
from happysim.content.freeze import Frozen
from happysim.errors import ScenarioError
from happysim.model.note import assumption

TORN, DAMAGED = "torn", "damaged"
# The most syncs that a lying disk can roll back.
LIES_KEPT = 3
# The value of `Faults.unsynced_loss` for a disk that is a single log.
IN_ORDER = "in order"
# The most `Losses` that a disk tracks. Their number is exponential in its independent fields.
LOSSES_MAX = 256
STALE_LIMIT = assumption("a stale disk goes back only one sync")


class BadRecord(NamedTuple):
    """A record that fails its checksum. `what` is TORN, or DAMAGED if it was once intact."""

    address: str
    what: str


class Sync(NamedTuple):
    """A handler's fields at a `host.sync()`, and how many effects of each kind it had by then."""

    fields: tuple[Frozen, ...]
    sends: int
    records: int
    forged: int


class Image(NamedTuple):
    """The contents of a disk: the durable fields in order of declaration, and the bad records."""

    values: tuple[Frozen, ...]
    bad_records: tuple[BadRecord, ...] = ()


class Loss(NamedTuple):
    """The `image` that is left if some unsynced writes are lost, and the indexes of their `fields`.

    A later write to one of those fields is lost as well.
    """

    image: Image
    fields: frozenset[int]


# The ways to lose unsynced writes. Unlike the list of writes, this is finite if the values are.
Losses = frozenset[Loss]
NO_LOSSES: Losses = frozenset()
# The value of a field on a disk, and its bad records.
_Version = tuple[Frozen, tuple[BadRecord, ...]]


class DiskFault(NamedTuple):
    """A disk fault during a crash or a restart. `budget` is the field of `Faults` that it uses.

    A crash that loses no suffix of the writes has `reverts`: the name of each field that goes back,
    and by how many of its distinct values.
    """

    budget: str
    losing: int = 0
    address: str = ""
    other: str = ""
    backup: int = 0
    reverts: tuple[tuple[str, int], ...] = ()

    @property
    def text(self) -> str:
        """The text that follows the node's name in a choice."""
        if self.reverts:
            fields = [name if back == 1 else f"{name} ({back} back)" for name, back in self.reverts]
            return f"losing writes to {', '.join(fields)}"
        if self.budget == "crashes":
            return f"losing {self.losing}" if self.losing else ""
        return {
            "tears": f"losing {self.losing} tearing {self.address}",
            "lies": f"losing {self.losing} synced",
            "wipes": "wiped",
            "stales": "stale",
            "restores": f"restored from backup {self.backup}",
            "rots": f"rotten {self.address}",
            "misdirects": f"misdirected {self.address} to {self.other}",
        }[self.budget]


@dataclass(frozen=True)
class Atlas:
    """Restricts disk corruption so that a quorum of the copies of each record stays intact.

    Among the n peers of a protocol, at most `n - quorum` can have a damaged copy of any one record.
    The idea comes from the fault atlas of TigerBeetle's simulator.

    Attributes:
        quorum: The number of copies that stay intact.
        by: With `"record"`, different nodes are affected for each index of a list. With `"node"`,
            the same nodes are affected for all records. Only `"node"` lets a whole disk be wiped,
            rolled back or restored.
    """

    quorum: int
    by: Literal["record", "node"] = "record"

    def __post_init__(self) -> None:
        if not isinstance(self.quorum, int) or self.quorum < 1:
            raise ScenarioError(f"Atlas(quorum={self.quorum!r}): a quorum is at least one node")
        if self.by not in ("record", "node"):
            raise ScenarioError(f'Atlas(by={self.by!r}): write by="record" or by="node"')

    def allows(self, node: str, nodes: Sequence[str], address: str = "") -> bool:
        """Return whether the copy of the record at `address` on `node` may be damaged.

        `nodes` are the names of all peers. An empty `address` means the whole disk.
        """
        if not address and self.by == "record":
            return False
        first = place_of(address)[1] + 1 if self.by == "record" else 0
        at = (sorted(nodes).index(node) - first) % len(nodes)
        return at < len(nodes) - self.quorum


# -- records -------------------------------------------------------------------------------------


def place_of(address: str) -> tuple[str, int]:
    """Return the field of `address` and its list index, which is -1 for other fields."""
    name, _, index = address.partition("[")
    return name, int(index[:-1]) if index else -1


def is_list(value: Frozen) -> bool:
    """Return whether `value` is a frozen list."""
    return type(value) is tuple and value[0] is list


def addresses(names: Sequence[str], values: Sequence[Frozen]) -> list[str]:
    """Return the record addresses, such as `log[3]`, of the fields `names` with these `values`."""
    found = []
    for name, value in zip(names, values, strict=True):
        if is_list(value):
            found += [f"{name}[{index}]" for index in range(len(value) - 1)]  # type: ignore[arg-type]
        else:
            found.append(name)
    return found


def changed(names: Sequence[str], old: Sequence[Frozen], new: Sequence[Frozen]) -> list[str]:
    """Return the addresses of the records that differ between `old` and `new`, in order."""
    found = []
    for name, was, now in zip(names, old, new, strict=True):
        if was is now or was == now:
            continue
        if is_list(now):
            before: tuple[Any, ...] = was if is_list(was) else (list,)  # type: ignore[assignment]
            after: tuple[Any, ...] = now  # type: ignore[assignment]
            found += [
                f"{name}[{at - 1}]"
                for at in range(1, len(after))
                if at >= len(before) or before[at] != after[at]
            ]
        else:
            found.append(name)
    return found


def _record(names: Sequence[str], values: Sequence[Frozen], address: str) -> tuple[Frozen, ...]:
    """Return the disk record at `address`, such as `log[3]`, as a 1-tuple, or () if there is none.

    `names` and `values` are those of the node's durable fields.
    """
    name, index = place_of(address)
    value: Any = values[names.index(name)]
    if index < 0:
        return (value,)
    return (value[index + 1],) if is_list(value) and index + 1 < len(value) else ()


def still_bad(
    names: Sequence[str], image: Image, values: Sequence[Frozen]
) -> tuple[BadRecord, ...]:
    """Return the torn or damaged records of the disk `image` that a handler has not rewritten.

    `names` are the node's durable fields, and `values` their values after the handler.
    """
    if not image.bad_records:
        return ()
    return tuple(
        bad
        for bad in image.bad_records
        if _record(names, image.values, bad.address) == _record(names, values, bad.address)
    )


def _in_order(names: Sequence[str], bad_records: list[BadRecord]) -> tuple[BadRecord, ...]:
    """Sort `bad_records` by address, keeping only the last one for each address."""
    last = {bad.address: bad for bad in bad_records}
    return tuple(sorted(last.values(), key=lambda bad: _position(names, bad.address)))


# -- older images --------------------------------------------------------------------------------


def unsynced_after(
    unsynced: tuple[Image, ...], before: Image, synced: Sequence[Image], now: Image
) -> tuple[Image, ...]:
    """Return the disk states that a crash after a handler may fall back to, oldest first.

    `unsynced` has those from before the handler, `before` is the state at its start, and `synced`
    has the states that it synced. The current state `now` is never included.
    """
    older = (synced[-1],) if synced else (*unsynced, before)
    # There are no duplicates, because an image leaves this list whenever it is the current one.
    return tuple(image for image in older if image != now)


def losses_after(names: Sequence[str], losses: Losses, before: Image, now: Image) -> Losses | None:
    """Return the `losses` of a disk after an unsynced write, or None if there are too many.

    The write took the disk, with the durable fields `names`, from `before` to `now`.
    """
    indexes = range(len(names))
    written = frozenset(at for at in indexes if before.values[at] != now.values[at])
    if not written:
        return losses
    ways = {before: {written}}
    for image, fields in losses:
        ways.setdefault(image, set()).add(fields | written)
        if not fields & written:
            ways.setdefault(_with_fields(names, image, now, written), set()).add(fields)
    # Of two ways to one image, that with fewer lost fields can lead to all that the other can.
    ways.pop(now, None)
    found = frozenset(
        Loss(image, fields)
        for image, sets in ways.items()
        for fields in sets
        if not any(other < fields for other in sets)
    )
    return found if len(found) <= LOSSES_MAX else None


def _with_fields(
    names: Sequence[str], image: Image, source: Image, fields: Collection[int]
) -> Image:
    """Return `image` with the records that `source` has for the fields with these indexes."""
    values = [source.values[at] if at in fields else old for at, old in enumerate(image.values)]
    kept = [bad for bad in image.bad_records if _position(names, bad.address)[0] not in fields]
    taken = [bad for bad in source.bad_records if _position(names, bad.address)[0] in fields]
    return Image(tuple(values), _in_order(names, kept + taken))


def _version(names: Sequence[str], image: Image, at: int) -> _Version:
    """Return what `image` holds for the field with the index `at`."""
    bad_records = [bad for bad in image.bad_records if _position(names, bad.address)[0] == at]
    return image.values[at], tuple(bad_records)


def _versions(
    names: Sequence[str], unsynced: Sequence[Image], now: Image, at: int
) -> dict[_Version, Image]:
    """Map each distinct version of the field `at`, newest first, to an image that has it."""
    return {_version(names, image, at): image for image in (now, *reversed(unsynced))}


def synced_after(
    known: tuple[Image, ...], synced: Sequence[Image], keeps: int
) -> tuple[Image, ...]:
    """Append the newly `synced` disk states to `known`. Keep the latest and `keeps` older ones."""
    for image in synced:
        if not known or image != known[-1]:
            known = (*known, image)[-keeps - 1 :]
    return known


def synced_after_restart(
    known: tuple[Image, ...], image: Image, fault: DiskFault
) -> tuple[Image, ...]:
    """Update `known`, a disk's synced states, after `fault` changed it to `image` at a restart."""
    if fault.budget in ("wipes", "restores"):
        return (image,)
    return known[:-1] if fault.budget == "stales" else (*known[:-1], image)


# -- faults --------------------------------------------------------------------------------------


def reorderings(
    names: Sequence[str], unsynced: Sequence[Image], losses: Losses, now: Image
) -> list[DiskFault]:
    """Return a crash for each of `losses` that is not the loss of a suffix of the writes.

    The arguments are as for `tears`.
    """
    images = {loss.image for loss in losses}.difference(unsynced)
    if not images:
        return []
    versions = [list(_versions(names, unsynced, now, at)) for at in range(len(names))]
    faults = []
    for image in images:
        backs = [known.index(_version(names, image, at)) for at, known in enumerate(versions)]
        reverts = [(name, back) for name, back in zip(names, backs, strict=True) if back]
        faults.append(DiskFault("crashes", reverts=tuple(reverts)))
    return sorted(faults)


def tears(names: Sequence[str], unsynced: tuple[Image, ...], now: Image) -> Iterator[DiskFault]:
    """Yield each torn write that a crash may cause on a disk with the durable fields `names`.

    `unsynced` has the disk's state before each unsynced write, and `now` is its current state.
    """
    for losing in range(1, len(unsynced) + 1):
        older = unsynced[-losing]
        newer = unsynced[1 - losing] if losing > 1 else now
        for number, address in enumerate(changed(names, older.values, newer.values)):
            # Tearing at the first record is just a lost write, if that record is atomic.
            if number or place_of(address)[1] >= 0:
                yield DiskFault("tears", losing, address)


def lies(synced: tuple[Image, ...]) -> Iterator[DiskFault]:
    """Yield a lost-fsync fault for each older state in `synced` that a crash may roll back to."""
    for losing in range(1, len(synced)):
        yield DiskFault("lies", losing)


def crashed(
    names: Sequence[str],
    unsynced: tuple[Image, ...],
    synced: tuple[Image, ...],
    now: Image,
    fault: DiskFault,
) -> Image:
    """Return the contents of a disk with the durable fields `names` after a crash with `fault`.

    `unsynced` has its state before each unsynced write, `synced` its states at the latest syncs,
    and `now` its current state.
    """
    if fault.budget == "lies":
        return synced[-1 - fault.losing]
    if fault.budget == "tears":
        newer = unsynced[1 - fault.losing] if fault.losing > 1 else now
        return _torn(names, unsynced[-fault.losing], newer, fault.address)
    image = unsynced[-fault.losing] if fault.losing else now
    for name, back in fault.reverts:
        at = names.index(name)
        older = list(_versions(names, unsynced, now, at).values())[back]
        image = _with_fields(names, image, older, (at,))
    return image


def _torn(names: Sequence[str], older: Image, newer: Image, address: str) -> Image:
    name, index = place_of(address)
    at = names.index(name)
    old, new = older.values[at], newer.values[at]
    bad_records = [bad for bad in newer.bad_records if _position(names, bad.address) < (at, index)]
    bad_records += [e for e in older.bad_records if _position(names, e.address) >= (at, index)]
    if index < 0:
        middle = old
    else:
        head: tuple[Any, ...] = new[: index + 1]  # type: ignore[index]
        tail: tuple[Any, ...] = old[index + 2 :] if is_list(old) else ()  # type: ignore[index]
        middle = (*head, corrupted(new[index + 1]), *tail)  # type: ignore[index]
        bad_records.append(BadRecord(address, TORN))
    values = (*newer.values[:at], middle, *older.values[at + 1 :])
    return Image(values, _in_order(names, bad_records))


def _position(names: Sequence[str], address: str) -> tuple[int, int]:
    """Return a key that sorts the records of the fields `names` in the order of their writes."""
    name, index = place_of(address)
    return names.index(name), index


def restores(backups: Iterable[Image], now: Image) -> Iterator[DiskFault]:
    """Yield a restore from each of `backups` that differs from the disk's current state `now`."""
    for number, backup in enumerate(backups, 1):
        if backup != now:
            yield DiskFault("restores", backup=number)


def restarts(
    names: Sequence[str],
    synced: tuple[Image, ...],
    now: Image,
    made: Image,
    budgets: Collection[str],
    backups: Sequence[Image] = (),
) -> Iterator[DiskFault]:
    """Yield each disk fault that can occur at a restart and uses one of `budgets`, such as "rots".

    `names` are the durable fields. `synced` has the disk's states at the latest syncs, `now` is its
    current state, and `made` its initial one. `backups` has all its states.
    """
    if "wipes" in budgets and now != made:
        yield DiskFault("wipes")
    if "stales" in budgets and len(synced) > 1:
        yield DiskFault("stales")
    if "restores" in budgets:
        yield from restores(backups, now)
    if "rots" in budgets:
        known = {bad.address for bad in now.bad_records}
        for address in addresses(names, now.values):
            if address not in known:
                yield DiskFault("rots", 0, address)
    if "misdirects" in budgets and len(synced) > 1 and synced[-1] == now:
        yield from _misdirects(names, synced[-2], now)


def _misdirects(names: Sequence[str], older: Image, now: Image) -> Iterator[DiskFault]:
    """Yield each misdirected write: a list element lands on an older element of its list.

    The write took the disk, with the durable fields `names`, from `older` to `now`.
    """
    for address in changed(names, older.values, now.values):
        name, index = place_of(address)
        if index < 0:
            continue
        old, new = (image.values[names.index(name)] for image in (older, now))
        before = len(old) - 1 if is_list(old) else 0  # type: ignore[arg-type]
        # A new element would be missing, which is possible only at the end of its list.
        if index >= before and index != len(new) - 2:  # type: ignore[arg-type]
            continue
        for other in range(min(before, len(new) - 1)):  # type: ignore[arg-type]
            if other != index:
                yield DiskFault("misdirects", 0, address, f"{name}[{other}]")


def restarted(
    names: Sequence[str],
    synced: tuple[Image, ...],
    now: Image,
    made: Image,
    fault: DiskFault,
    backups: Sequence[Image] = (),
) -> Image:
    """Return the contents of a disk with the durable fields `names` after a restart with `fault`.

    `synced` has its states at the latest syncs, `now` is its current state, and `made` its initial
    one. `backups` has all its states.
    """
    if fault.budget == "restores":
        return backups[fault.backup - 1]
    if fault.budget == "wipes":
        return made
    if fault.budget == "stales":
        return synced[-2]
    (record,) = _record(names, now.values, fault.address)
    if fault.budget == "rots":
        return _damaged(names, now, fault.address, corrupted(record))
    name, index = place_of(fault.address)
    at, old = names.index(name), synced[-2].values[names.index(name)]
    new: tuple[Any, ...] = now.values[at]  # type: ignore[assignment]
    if is_list(old) and index + 1 < len(old):  # type: ignore[arg-type]
        value = (*new[: index + 1], old[index + 1], *new[index + 2 :])  # type: ignore[index]
    else:
        value = new[: index + 1]
    image = now._replace(values=(*now.values[:at], value, *now.values[at + 1 :]))
    return _damaged(names, image, fault.other, record)


def _damaged(names: Sequence[str], image: Image, address: str, content: Frozen) -> Image:
    name, index = place_of(address)
    at = names.index(name)
    value: Any = image.values[at]
    if index >= 0:
        content = (*value[: index + 1], content, *value[index + 2 :])
    values = (*image.values[:at], content, *image.values[at + 1 :])
    return Image(values, _in_order(names, [*image.bad_records, BadRecord(address, DAMAGED)]))
