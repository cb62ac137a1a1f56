"""The contents of a file after a crash that loses an unsynced write, and keeps a later one.

Two writes reach the disk in order only if they change the same sector, or both change the length of
the file. So appends stay in order.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from happysim.model.program_form import FILE_CHANGES
from happysim.programs.fidelity import system as rows
from happysim.programs.shims.files.disk_image import File

if TYPE_CHECKING:
    from happysim.programs.config import ProgramConfig

_SECTOR_BYTES = 512
# If there are more ways to lose writes out of order, only some are tried, which makes a sample.
_WAYS_MAX = 32


class _Write(NamedTuple):
    """The write with the `number` since the last sync, which leaves the file as `content`.

    `sectors` are the offsets of those that it changes.
    """

    number: int
    content: bytes
    sectors: frozenset[int]
    resizes: bool

    def follows(self, earlier: _Write) -> bool:
        """Return whether this write reaches the disk only with the write `earlier`."""
        return (self.resizes and earlier.resizes) or not self.sectors.isdisjoint(earlier.sectors)


def after_reordering(file: File, config: ProgramConfig) -> Iterator[tuple[str, str, bytes]]:
    """Yield the contents that `file` may have besides those of `after_crash`, in the same form."""
    is_finer = FILE_CHANGES in config.left_out.intersection(config.finer_options)
    if not is_finer or config.faults.unsynced_loss is not True:
        return
    if all(len(old) != len(new) for old, new in pairwise(file.contents)):
        return
    writes = list(_writes(file.contents))
    losses = _all_losses(writes)
    if losses is None:
        config.notes.gaps.add(rows.UNSYNCED_WRITES.note())
        losses = [_loss_of(write, writes) for write in writes]
    ways = [("", lost) for lost in losses]
    if config.faults.tears:
        ways += [("tears", _torn_loss_of(write, writes)) for write in writes]
    seen = set(file.contents)
    for fault, lost in ways:
        content = _content_without(lost, writes, file.contents)
        if content not in seen:
            seen.add(content)
            numbers = " and ".join(str(write.number) for write in lost)
            which = f"{'writes' if len(lost) > 1 else 'write'} {numbers}"
            caption = f"{file.name} loses only {which} of {len(file.contents) - 1}"
            yield (f"{caption}, in part" if fault else caption), fault, content


def _writes(contents: tuple[bytes, ...]) -> Iterator[_Write]:
    for number, (old, new) in enumerate(pairwise(contents), 1):
        if old != new:
            offsets = range(0, max(len(old), len(new)), _SECTOR_BYTES)
            sectors = frozenset(at for at in offsets if _sector(old, at) != _sector(new, at))
            yield _Write(number, new, sectors, len(old) != len(new))


def _sector(content: bytes, offset: int) -> bytes:
    """Return the sector at `offset` without its final zeros, which a hole has too."""
    return content[offset : offset + _SECTOR_BYTES].rstrip(b"\0")


def _all_losses(writes: list[_Write]) -> list[list[_Write]] | None:
    """Return each set of `writes` that a crash can lose, or None if there are too many."""
    found: list[list[_Write]] = [[]]
    for write in writes:
        keeping = [lost for lost in found if not any(map(write.follows, reversed(lost)))]
        found = keeping + [[*lost, write] for lost in found]
        if len(found) > _WAYS_MAX + len(writes):
            return None
    return found


def _loss_of(first: _Write, writes: list[_Write]) -> list[_Write]:
    """Return `first`, and the `writes` that a crash must lose with it."""
    lost = [first]
    for write in writes:
        if write.number > first.number and any(map(write.follows, reversed(lost))):
            lost.append(write)
    return lost


def _torn_loss_of(first: _Write, writes: list[_Write]) -> list[_Write]:
    """Like `_loss_of`, but later writes survive, with the sectors that they share with `first`."""
    if not first.resizes:
        return [first]
    return [write for write in writes if write.number >= first.number and write.resizes]


def _content_without(
    lost: list[_Write], writes: list[_Write], contents: tuple[bytes, ...]
) -> bytes:
    """Return the first of `contents` after all `writes` but the `lost` ones."""
    numbers = {write.number for write in lost}
    data = bytearray(contents[0])
    for write in writes:
        if write.number in numbers:
            continue
        size = len(write.content) if write.resizes else len(data)
        for offset in sorted(write.sectors):
            sector = _sector(write.content, offset)
            end = offset + len(sector)
            if sector and end > size:  # A lost write made room for it, and leaves zeros.
                size = min(len(each) for each in contents if len(each) >= end)
            data += bytes(max(0, offset - len(data)))
            data[offset : offset + _SECTOR_BYTES] = sector.ljust(_SECTOR_BYTES, b"\0")
        data = data[:size].ljust(size, b"\0")
    return bytes(data)
