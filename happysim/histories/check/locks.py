"""Lock checking for history files, which do not say whether only the holder may release."""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import freeze
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError, Recording, picked
from happysim.spec.lock_owners import Acquire, Release

OWNED_LOCK = "owned-lock"


def _owners(found: Recording) -> list[Any]:
    """Return on whose behalf each lock call acts: its argument if all have one, else its client."""
    are_named = all(each is not None and type(each) is not bool for each in found.values)
    return [*(found.values if are_named else found.clients)]


def with_owners(found: FileHistory) -> FileHistory:
    """Return the history `found` with each acquire and release naming its owner, for `Lock`.

    Raises `FileError` if a call has no client to be the owner.
    """
    calls = found.unplaced
    if calls.anonymous_line and None in calls.values:
        raise FileError.at(
            calls.anonymous_line, f"the call has no client, which {OWNED_LOCK} needs"
        )
    rows = zip(calls.kinds, _owners(calls), found.operations, strict=True)
    made = [(Acquire if kind == "acquire" else Release)(x.key, who) for kind, who, x in rows]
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
