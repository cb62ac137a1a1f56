"""Lock checking for history files, which do not say whether only the holder may release."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import freeze
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError, Recording, picked
from happysim.spec.objects import SequentialObject

OWNED_LOCK = "owned-lock"


@dataclass(frozen=True)
class Acquire:
    """Try to acquire the lock `key` for `owner`."""

    owner: Any
    key: Any


@dataclass(frozen=True)
class Release:
    """Release the lock `key` if `owner` holds it."""

    owner: Any
    key: Any


class OwnedLock(SequentialObject):
    """A mutex that only its holder can release. The state has the holder, if any."""

    initial = ()

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if isinstance(operation, Acquire):
            return state or (operation.owner,), not state
        return ((), True) if state == (operation.owner,) else (state, False)

    def key(self, operation: Any) -> Any:
        return operation.key

    def observes(self, operation: Any, result: Any) -> bool:
        return result is False


def _owners(found: Recording) -> list[Any]:
    """Return on whose behalf each lock call acts: its argument if all have one, else its client."""
    are_named = all(each is not None and type(each) is not bool for each in found.values)
    return [*(found.values if are_named else found.clients)]


def with_owners(found: FileHistory) -> FileHistory:
    """Return the history `found` with each acquire and release naming its owner, for `OwnedLock`.

    Raises `FileError` if a call has no client to be the owner.
    """
    calls = found.unplaced
    if calls.anonymous_line and None in calls.values:
        raise FileError.at(
            calls.anonymous_line, f"the call has no client, which {OWNED_LOCK} needs"
        )
    rows = zip(calls.kinds, _owners(calls), found.operations, strict=True)
    made = [(Acquire if kind == "acquire" else Release)(who, x.key) for kind, who, x in rows]
    return FileHistory(calls, made, found.results)


def without_releases_by_others(found: FileHistory) -> FileHistory:
    """Return the history `found` without failed releases by clients that did not hold the lock.

    Such a release fails whether the lock is free or taken, so it constrains nothing.
    """
    calls, kept, held = found.unplaced, [], dict[Any, Any]()
    owners = _owners(calls)
    for row in sorted(range(len(owners)), key=calls.invoked.__getitem__):
        who, result = freeze((owners[row], found.operations[row].key)), found.results[row]
        if calls.kinds[row] == "acquire":
            if result:
                held[who] = calls.returned[row]
        elif result is not False:
            held.pop(who, None)
        elif who not in held or held[who] >= calls.invoked[row]:
            continue
        kept.append(row)
    kept.sort()
    return FileHistory(
        calls.only(kept), picked(found.operations, kept), picked(found.results, kept)
    )
