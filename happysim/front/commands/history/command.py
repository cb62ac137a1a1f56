"""The options and main flow of `happysim history check`."""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any, Literal

from rich.console import Console

from happysim._files import check_output
from happysim.content.garbage_collection import without_collecting
from happysim.content.input_files import FILE_MAX, NESTING_MAX
from happysim.content.plain_text import plain
from happysim.errors import HappysimError
from happysim.front.commands.history.ambiguities import check_table, reading_of
from happysim.front.commands.history.file_summary import (
    call_records,
    counts_of,
    details_of,
    reading_lines,
    size_text,
)
from happysim.front.commands.history.models import ALIASES, NAMES, OwnModel, own_model
from happysim.front.commands.history.result import HistoryResult, Proof
from happysim.front.options import BAD_INPUT, UsageError, count, positive
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.json_output import add_json, verdict_record
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.screen import Screen
from happysim.front.web.history_page import save_history_page
from happysim.front.web.run_page import page_kind
from happysim.histories.calls.cells import value_of
from happysim.histories.fields.columns import FIELDS
from happysim.histories.files import Contents, in_file, read_table
from happysim.histories.formats.source import history_file
from happysim.histories.recording import FAIL, INFO
from happysim.histories.render.lanes import lanes
from happysim.spec.linearizability.limits import LimitReached, Limits

_WIDTH = 100
_RESULTS: dict[bool | None, tuple[ResultStatus, Literal["holds", "broken", "unknown"]]] = {
    True: (ResultStatus.PASSED, "holds"),
    False: (ResultStatus.FAILED, "broken"),
    None: (ResultStatus.UNDECIDED, "unknown"),
}


def add_arguments(history: argparse.ArgumentParser) -> None:
    """Define the command `history` and its subcommands."""
    history.description = (
        "Work with histories of client operations that were recorded on a real system."
    )
    own = history.add_subparsers(metavar="COMMAND", required=True)
    check = own.add_parser(
        "check",
        help="check linearizability, transaction isolation or a Jepsen workload",
        description="Check recorded histories for linearizability, a weaker consistency model, an "
        "isolation level, or the invariant of a Jepsen or Maelstrom workload. Exit codes: 0 valid, "
        "1 violated, 2 unreadable or ambiguous input, 3 unknown.",
    )
    check.add_argument(
        "files",
        nargs="+",
        type=Path,
        metavar="FILE",
        help="EDN, JSON, CSV, a workbook, a Jepsen log, or the folder of a run; optionally "
        f"gzipped; up to {FILE_MAX >> 30} GiB uncompressed and {NESTING_MAX} levels of nesting",
    )
    _add_checking(check.add_argument_group("what to check"))
    _add_reading(check.add_argument_group("how to read ambiguous files"))
    check.add_argument(
        "--budget",
        type=count,
        metavar="N",
        help="search configurations to try before the verdict is unknown (default without other "
        "limits: 20 per call, at least 1,000,000); for transactions, write orders (default: 100)",
    )
    check.add_argument(
        "--seconds",
        type=positive,
        metavar="S",
        help="time limit for reading and checking each file",
    )
    check.add_argument(
        "--memory-mib", type=positive, metavar="M", help="memory limit for this process, in MiB"
    )
    check.add_argument(
        "--html", type=Path, metavar="FILE", help="write a timeline of all calls as a web page"
    )
    add_json(check)
    check.set_defaults(run=_check)


def _add_checking(group: Any) -> None:
    group.add_argument(
        "--model",
        type=lambda name: ALIASES.get(name, name),
        metavar="NAME",
        help=f"the object or workload: {', '.join(NAMES)}, or your own as module:Object; also "
        f"{', '.join(ALIASES)} (default: detected from the operations)",
    )
    group.add_argument(
        "--contract",
        metavar="NAME",
        help="the consistency model. For calls: linearizable (default), sequential, session, or a "
        "comma-separated list of read-your-writes, monotonic-reads, monotonic-writes and "
        "writes-follow-reads. For transactions: an isolation level as Elle names it (default: "
        "serializable). For sets and broadcast: linearizable, which rejects stale reads",
    )
    group.add_argument(
        "--initial",
        type=value_of,
        metavar="VALUE",
        help="the initial value of a register (default: nil) or a counter (default: 0), as EDN or "
        "plain text",
    )
    group.add_argument(
        "--total",
        type=_amount,
        metavar="N",
        help="the sum of all accounts of a bank (default: the sum that most reads show)",
    )
    group.add_argument(
        "--negative-balances",
        dest="overdrafts",
        action="store_true",
        help="allow the accounts of a bank to be negative",
    )


def _add_reading(group: Any) -> None:
    group.add_argument(
        "--column",
        dest="columns",
        action="append",
        default=[],
        type=_column,
        metavar="FIELD=NAME",
        help="read FIELD from the column or key NAME, or from none if NAME is empty; repeatable. "
        f"The fields are {', '.join(FIELDS)}",
    )
    group.add_argument(
        "--keys",
        choices=("pairs", "none"),
        help="whether values are [key value] pairs, as with jepsen.independent (default: detected)",
    )
    group.add_argument(
        "--errors",
        choices=(INFO, FAIL),
        help="whether a call with an unspecific error may have had an effect (info) or had none "
        "(fail); by default the file is rejected if that changes the verdict",
    )
    group.add_argument(
        "--values",
        choices=("strict", "loose"),
        help='loose makes 4, 4.0 and "4" in EDN and JSON one value, and likewise keywords and '
        "strings (default: strict)",
    )
    group.add_argument(
        "--absent",
        action="append",
        metavar="TEXT",
        help="a result or error which means that a read or dequeue found nothing; repeatable; "
        "empty for none (default: errors such as 'key not found', and (nil) in a table)",
    )
    group.add_argument(
        "--add-results",
        choices=("new", "old", "ignored"),
        help="whether the result of an add is the counter's new or old value, or is not checked; "
        "by default the file is rejected if reading it as the new value changes the verdict",
    )
    group.add_argument(
        "--delete-results",
        choices=("existed", "ignored"),
        help="whether the result of a delete (1 or 0, true or false, 404) says if the key existed, "
        "or is not checked; by default the file is rejected if that changes the verdict",
    )
    group.add_argument(
        "--reads-from",
        choices=("value", "result"),
        help="whether a whole call that reads, and has a value but no result, returned that value "
        "or nil (result); default: value if no read has a result, and otherwise the file is "
        "rejected if that changes the verdict",
    )
    group.add_argument(
        "--nil-reads",
        choices=("empty", "any"),
        help="whether a read of nil saw an empty register (default) or matches any value, as in "
        "Knossos",
    )


def _column(text: str) -> tuple[str, str]:
    field, equals, heading = text.partition("=")
    if not equals or field not in FIELDS:
        raise argparse.ArgumentTypeError(
            f"{text!r}: write FIELD=NAME, with one of the fields {', '.join(FIELDS)}"
        )
    return field, heading


def _amount(text: str) -> Any:
    value = value_of(text)
    if type(value) not in (int, float) or not abs(value) < float("inf"):
        raise argparse.ArgumentTypeError(f"{text!r} is not a number")
    return value


def _check(options: argparse.Namespace, console: Console) -> int:
    if options.html is not None and len(options.files) > 1:
        raise UsageError("--html draws one history; name one file")
    if options.html is not None:
        check_output(options.html, page_kind("history check"))
    own = None if options.model is None or options.model in NAMES else own_model(options.model)
    if own is not None and options.initial is not None:
        raise UsageError("--initial is for the built-in models; set `initial` in your own")
    codes = Counter[int]()
    for path in options.files:
        try:
            with without_collecting():
                codes[_check_file(path, own, options, console).value] += 1
        except HappysimError as error:
            # The other files are still checked.
            print(f"happysim: {plain(error_as_text(error))}", file=sys.stderr)
            options.document.error(error, path)
            codes[BAD_INPUT] += 1
    if len(options.files) > 1:
        console.out(f"\n{_totals(codes)}", highlight=False)
    return next((code for code in (1, BAD_INPUT, 3) if code in codes), 0)


def _totals(codes: Counter[int]) -> str:
    """Return the last line of a check of several files. `codes` counts them by their exit code."""
    valid = codes[ResultStatus.PASSED.value]
    violated = codes[ResultStatus.FAILED.value]
    unknown = codes[ResultStatus.UNDECIDED.value]
    counts = f"{valid} valid, {violated} violated, {unknown} unknown, {codes[BAD_INPUT]} unreadable"
    return f"{codes.total()} files: {counts}"


def _check_file(
    path: Path, own: OwnModel | None, options: argparse.Namespace, console: Console
) -> ResultStatus:
    limits = Limits(None, options.seconds, options.memory_mib)
    with in_file(path):
        path = history_file(path)
    try:
        with in_file(path):
            table = read_table(path, reading_of(options, own), limits)
            contents, result = check_table(table, own, options, limits)
    except (LimitReached, MemoryError):
        reason = limits.over() or "the system ran out of memory"
    else:
        return _report(path, contents, result, options, console)
    console.out(plain(f"{path}: unknown: {reason}"), highlight=False)
    verdict = verdict_record("unknown", reason=reason)
    status = ResultStatus.UNDECIDED
    options.document.add(str(path), status, f"unknown: {reason}", file=path, verdict=verdict)
    return status


def _report(
    path: Path,
    contents: Contents,
    result: HistoryResult,
    options: argparse.Namespace,
    console: Console,
) -> ResultStatus:
    counts = counts_of(contents)
    if result.holds and not counts["ok"]:
        result = replace(result, holds=None, text="unknown: no call succeeded")
    lines = [f"{path}: {result.text} ({size_text(contents, counts)})"]
    lines += [f"  {each}" for each in reading_lines(contents, result, counts)]
    lines += [f"  note: {each}" for each in result.notes]
    console.out(plain("\n".join(lines)), highlight=False)
    proof = result.prove() if result.prove else Proof("")
    recording = contents.recording
    if result.history is not None and proof.part is not None:
        screen = Screen.of(console)
        drawing = {**screen.look, "width": screen.width or _WIDTH}
        screen.write(f"\n{lanes(result.history(), proof.part, **drawing)}")
        recording = result.history().recording
    if proof.why:
        console.out(plain(f"\n{proof.why}"), highlight=False)
    status, kind = _RESULTS[result.holds]
    reason = "" if result.holds else proof.why or result.text
    options.document.add(
        str(path),
        status,
        result.text,
        file=path,
        verdict=verdict_record(kind, exhaustive=kind == "holds", reason=reason, notes=result.notes),
        counts=counts,
        details=details_of(contents, result, call_records(recording, proof.rows)),
    )
    if options.html is not None and result.history is not None:
        verdict = "unknown" if result.holds is None else result.text
        save_history_page(
            result.history(), plain(verdict), proof.part, options.html, title=str(path)
        )
        console.out(f"written: {short_path(options.html)}; open it in a browser", highlight=False)
    return status
