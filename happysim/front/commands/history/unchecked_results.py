"""Notes about recorded results that the model does not check."""

from __future__ import annotations

import argparse

from happysim.front.commands.history.models import OwnModel
from happysim.front.commands.history.workloads import COUNTERS
from happysim.histories.calls.names import ATTEMPTS, READS, STANDARD, plain_operation
from happysim.histories.check.deletes import delete_results
from happysim.histories.fields.outcome_words import OUTCOMES, word_of
from happysim.histories.recording import OK, Recording, shown


def unchecked_results(
    found: Recording, model: str, own: OwnModel | None, options: argparse.Namespace
) -> list[str]:
    """Return a note for each operation in `found` whose results `model` does not check.

    `own` is the user's model, if any. A result that only says "ok" needs no note.
    """
    kinds = {*STANDARD}.difference(READS, ATTEMPTS).intersection(found.kinds)
    if model in COUNTERS and options.add_results in ("new", "old"):
        kinds.discard("add")
    checked = delete_results(found) if own is None and options.delete_results == "existed" else {}
    owned = {*map(plain_operation, own.operations if own else ())}
    notes = []
    for row, (kind, x) in enumerate(zip(found.kinds, found.results, strict=True)):
        if kind not in kinds or x in (None, "") or x == found.values[row]:
            continue
        word, name = word_of(x), str(found.names[row])
        is_ok = OUTCOMES.get(word) == OK or (word == "true" and kind not in ("delete", "add"))
        if is_ok or found.returned[row] is None or row in checked or plain_operation(name) in owned:
            continue
        kinds.remove(kind)
        hint = "; see --delete-results" if kind == "delete" and own is None else ""
        notes.append(
            f"the results of {name!r} are not checked, such as {shown(x)} on line "
            f"{found.lines[row]}{hint}"
        )
    return notes
