"""Checks an ambiguous history file under each plausible interpretation ("reading").

If the file leaves the reading open and the verdict depends on it, the file is rejected. If the
format defines the reading but other tools differ, the verdict stands and gets a note.
"""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Iterator
from typing import Any, NamedTuple

from happysim.front.commands.history.models import OwnModel, check_contents
from happysim.front.commands.history.result import HistoryResult
from happysim.front.commands.history.unchecked_results import unchecked_results
from happysim.front.commands.history.workloads import COUNTERS
from happysim.histories.calls.cells import has_lookalikes
from happysim.histories.check.deletes import delete_results
from happysim.histories.check.fetch_and_add import has_add_results
from happysim.histories.check.locks import OWNED_LOCK
from happysim.histories.check.models import without_nil_reads
from happysim.histories.fields.outcome_words import NO, YES, word_of
from happysim.histories.fields.records import ignored_headings, possible_keys
from happysim.histories.fields.status_codes import LOG_LEVEL, ignored_outcome, possible_outcomes
from happysim.histories.files import Contents, contents_of
from happysim.histories.recording import (
    FAIL,
    INFO,
    FileError,
    NoAnswer,
    NoOperation,
    Reading,
    Recording,
    Table,
)
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.objects import UnknownOperation

_TEXTS_SHOWN = 5


class _Alternative(NamedTuple):
    """Another way to interpret a history file, which command-line options can select.

    `cause` says why it is plausible. `changes` are the option values that select it, and `option`
    is how a user writes them. `otherwise` selects the reading that was used; it is empty unless the
    file leaves the choice open.
    """

    cause: str
    changes: dict[str, Any]
    option: str
    otherwise: str = ""


def reading_of(options: argparse.Namespace, own: OwnModel | None) -> Reading:
    """Return the settings for interpreting a history file, taken from `options`.

    `own` is the user's sequential specification, or None if a built-in model is used.
    """
    return Reading(
        dict(options.columns),
        None if options.keys is None else options.keys == "pairs",
        options.errors,
        options.values == "loose",
        own and own.operations,
        absent=options.absent,
        reads_from=options.reads_from,
        deletes_answer=options.delete_results == "existed" and own is None,
    )


def check_table(
    table: Table, own: OwnModel | None, options: argparse.Namespace, limits: Limits
) -> tuple[Contents, HistoryResult]:
    """Interpret and check the parsed history `table`, and try its other interpretations.

    `own` is the user's model, if any. Raises `FileError` if the verdict depends on the
    interpretation, and `LimitReached` if the check exceeds `limits`.
    """
    contents = contents_of(table, reading_of(options, own), limits)
    try:
        result = check_contents(contents, own, options, limits)
    except (NoAnswer, NoOperation) as error:
        raise FileError.at(error.line or 1, error.detail + _hint(error, contents)) from None
    if result.model == "queue" and result.holds is False:
        names = table.columns[contents.records.headings["op"]]
        if "pop" in map(word_of, set(names)):
            result.notes.append(
                "pop is read as a FIFO dequeue; a stack needs --model module:Object"
            )
    if result.holds and not contents.are_transactions:
        result.notes += unchecked_results(contents.recording, result.model, own, options)
    outcomes = possible_outcomes(contents.records)
    result.notes += [ignored_outcome(*each) for each in outcomes.items()]
    if result.holds is None:
        return contents, result
    for each in _alternatives(contents, result, options, outcomes):
        changed = argparse.Namespace(**vars(options) | each.changes)
        try:
            other = contents_of(table, reading_of(changed, own), limits)
            verdict = check_contents(other, own, changed, limits)
        except (FileError, UnknownOperation):
            continue  # the file cannot be read that way
        except LimitReached:
            verdict = HistoryResult(None, "", "")
        if verdict.holds is None and each.otherwise:
            result.notes.append(f"{each.cause}; the verdict with {each.option} is unknown")
        elif verdict.holds is (not result.holds):
            if each.otherwise:
                raise FileError(
                    f"the verdict depends on how the file is read: {each.cause}; it is "
                    f'"{result.text}" with {each.otherwise}, '
                    f'but "{verdict.text}" with {each.option}'
                )
            result.notes.append(f'{each.cause}; with {each.option} the verdict is "{verdict.text}"')
    return contents, result


def _hint(error: FileError, contents: Contents) -> str:
    """Return a suffix for the message of `error` that suggests a `--column` option, or "".

    The data that is missing may be in a column of `contents` that was ignored.
    """
    for heading in ignored_headings(contents.records):
        cells = set(contents.records.table.columns.get(heading, ())) - {None, ""}
        if isinstance(error, NoAnswer) and cells and set(map(word_of, cells)) <= YES | NO:
            return f", or pass --column {shlex.quote(f'result={heading}')}"
        if isinstance(error, NoOperation) and any(str(x).startswith(("(", "[")) for x in cells):
            return (
                f"; if {heading!r} holds transactions, pass --column "
                f'{shlex.quote(f"value={heading}")}, and write each as [["w", "x", 1], ...]'
            )
    return "; name its column with --column op=NAME" if isinstance(error, NoOperation) else ""


def _has_delete_results(found: Recording) -> bool:
    """Return whether some delete operation in `found` may say whether its key existed.

    It may do so by its result, or by an error.
    """
    calls = zip(found.kinds, found.returned, strict=True)
    return ("delete", None) in calls or bool(delete_results(found))


def _result_alternatives(
    contents: Contents, result: HistoryResult, options: argparse.Namespace
) -> Iterator[_Alternative]:
    """Yield the interpretations of the file in which the calls' results mean something else.

    For example, some result text may mean that nothing was found. `result` is the verdict so far.
    """
    if texts := contents.maybe_absent:
        yield _Alternative(
            f"{texts[0]!r} may mean that nothing was found",
            {"absent": [*(options.absent or ()), *texts]},
            " ".join(f"--absent {shlex.quote(each)}" for each in texts[:_TEXTS_SHOWN]),
            "--absent=",
        )
    if contents.reads_from and options.reads_from is None:
        if contents.reads_from == "value":
            cause = "no read has a result, so the value of each read is taken as its result"
            yield _Alternative(cause, {"reads_from": "result"}, "--reads-from result")
        else:
            cause = "some reads have a value but no result"
            changes = {"reads_from": "value"}
            yield _Alternative(cause, changes, "--reads-from value", "--reads-from result")
    if not result.holds:
        return
    if options.delete_results is None and _has_delete_results(contents.recording):
        yield _Alternative(
            "the outcome of a delete may say whether the key existed",
            {"delete_results": "existed"},
            "--delete-results existed",
            "--delete-results ignored",
        )
    if result.model == "lock" and options.model is None:
        cause = "the model lock has no owner, so any client may release it"
        yield _Alternative(cause, {"model": OWNED_LOCK}, f"--model {OWNED_LOCK}", "--model lock")
    is_counter = result.model in COUNTERS
    if is_counter and options.add_results is None and has_add_results(contents.recording):
        cause = "the result of an add may be the counter's new value"
        yield _Alternative(
            cause, {"add_results": "new"}, "--add-results new", "--add-results ignored"
        )


def _alternatives(
    contents: Contents,
    result: HistoryResult,
    options: argparse.Namespace,
    outcomes: dict[str, str | None],
) -> Iterator[_Alternative]:
    found = contents.recording
    yield from _result_alternatives(contents, result, options)
    for heading, field in outcomes.items():
        if field not in (None, LOG_LEVEL) and field not in contents.records.named:
            yield _Alternative(
                f"the column {heading!r} may say how calls ended",
                {"columns": [*options.columns, (field, heading)]},
                f"--column {shlex.quote(f'{field}={heading}')}",
                "--column code=",
            )
    if found.unclear_line:
        cause = f"the error on line {found.unclear_line} does not say if the call had an effect"
        yield _Alternative(cause, {"errors": FAIL}, f"--errors {FAIL}", f"--errors {INFO}")
    if found.may_be_pairs:
        cause = "every value has two elements, so the first may be a key"
        yield _Alternative(cause, {"keys": "pairs"}, "--keys pairs", "--keys none")
    if result.holds:
        return
    if found.conflict_line:
        cause = f"the conflict on line {found.conflict_line} is read as a comparison that failed"
        yield _Alternative(cause, {"errors": FAIL}, f"--errors {FAIL}")
    if found.keys is None and not contents.are_transactions and "key" not in dict(options.columns):
        for heading in possible_keys(contents.records):
            yield _Alternative(
                f"the column {heading!r} may be a key",
                {"columns": [*options.columns, ("key", heading)]},
                f"--column {shlex.quote(f'key={heading}')}",
                "--column key=",
            )
    if options.values is None and not found.is_text and has_lookalikes(found):
        cause = 'values of different types, such as 4 and "4", are not equal'
        yield _Alternative(cause, {"values": "loose"}, "--values loose")
    may_read_zero = contents.are_transactions or 0 in found.results or "cas" in found.kinds
    if result.initial == repr(None) and options.initial is None and may_read_zero:
        yield _Alternative("the initial value is taken to be nil", {"initial": 0}, "--initial 0")
    if result.initial and options.nil_reads is None and without_nil_reads(found) is not found:
        cause = "the verdict depends on a read of nil, which Knossos treats as matching any value"
        yield _Alternative(cause, {"nil_reads": "any"}, "--nil-reads any")
