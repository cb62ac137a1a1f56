"""`--json`: one JSON document on stdout. `happysim/output.schema.json` describes it.

A command prints its text as always, and adds its results to `options.document`. With `--json`,
everything that is printed goes to stderr, and `cli.main` writes the document at the end.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, TextIO

from happysim.content.plain_text import unescaped
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.explanations import explanation_fields
from happysim.front.reporting.results import ResultStatus
from happysim.model.note import Note
from happysim.model.raised import is_deadlock
from happysim.search.schedule import Run
from happysim.search.verdict_run import run_of
from happysim.spec.liveness.stall import Stall
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.trace.export.json_text import json_text
from happysim.trace.export.steps import loop_start, step_records
from happysim.trace.render.timed_facts import facts_of

# Incremented if a field is removed, renamed or changes its meaning, but not if one is added.
SCHEMA_VERSION = 1
_STATUS_OF_CODE = {0: "passed", 1: "failed", 2: "error", 3: "inconclusive"}
_STDOUT, _STDERR = 1, 2

Fields = dict[str, Any]


def add_json(command: argparse.ArgumentParser) -> None:
    """Add `--json` to `command`, and note its name for the `document` of its options."""
    command.add_argument(
        "--json",
        action="store_true",
        help="write the results to stdout as one JSON document; all other output goes to stderr",
    )
    command.set_defaults(documented=command.prog.partition(" ")[2])


@dataclass
class Document:
    """The results and errors of one command. `notes` apply to all of its results."""

    command: str
    results: list[Fields] = field(default_factory=list)
    errors: list[Fields] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    interrupted: bool = False
    # The fields that only a long check has.
    of_long_check: Fields = field(default_factory=dict)

    def add(  # noqa: PLR0913 - each is a keyword, and a field of the result
        self,
        name: str,
        status: ResultStatus | Literal["skipped", "error"],
        text: str,
        *,
        file: Path | None = None,
        verdict: Fields | None = None,
        counts: Mapping[str, float] | None = None,
        run: Fields | None = None,
        trace: Path | None = None,
        details: Mapping[str, Any] | None = None,
    ) -> None:
        """Add the result for one property, trace or other checked thing to the JSON document.

        Each argument becomes a field of it. `details` are the fields that only this command has.
        """
        self.results.append(
            {
                "name": name,
                "file": _path(file),
                "status": status if isinstance(status, str) else _STATUS_OF_CODE[status.value],
                "text": unescaped(text),
                "verdict": verdict,
                "counts": dict(counts or {}),
                "run": run,
                "trace": _path(trace),
                "details": dict(details or {}),
            }
        )

    def error(self, error: BaseException | str, file: Path | None = None) -> None:
        """Add an error that kept something from being checked. It is not printed."""
        message = error if isinstance(error, str) else error_as_text(error)
        self.errors.append({"message": message, "file": _path(file)})

    def text(self, exit_code: int, version: str) -> str:
        """Return the document as JSON. `version` is that of happysim."""
        return json_text(
            {
                "schema_version": SCHEMA_VERSION,
                "happysim_version": version,
                "command": self.command,
                "status": _STATUS_OF_CODE[exit_code],
                "exit_code": exit_code,
                "interrupted": self.interrupted,
                "results": self.results,
                "errors": self.errors,
                "notes": self.notes,
                **self.of_long_check,
            }
        )


def _path(path: Path | None) -> str | None:
    return None if path is None else Path(short_path(path)).as_posix()


def verdict_record(
    kind: Literal["holds", "broken", "unknown"],
    *,
    exhaustive: bool = False,
    bounds: str = "",
    reason: str = "",
    notes: Iterable[str] = (),
) -> Fields:
    """Return the JSON object `verdict` of a result. `exhaustive` means that no bound applied."""
    return {
        "kind": kind,
        "exhaustive": exhaustive,
        "bounds": bounds or None,
        "reason": unescaped(reason) or None,
        "notes": list(dict.fromkeys(notes)),
    }


def verdict_fields(verdict: Verdict, notes: Iterable[str] = ()) -> Fields:
    """Convert `verdict` to the JSON object `verdict` of a result, adding `notes`."""
    notes = (*verdict.notes, *notes)
    if isinstance(verdict, Broken | Holds) and verdict.rules.kind is RunKind.TIMED:
        facts = facts_of(run_of(verdict))
        notes += (facts.assumptions,) if facts and facts.assumptions else ()
    if isinstance(verdict, Holds):
        # A search ends at its first witness.
        exhaustive = verdict.exhaustive and verdict.schedule is None
        return verdict_record(
            "holds", exhaustive=exhaustive, bounds=verdict.bounds, notes=notes
        ) | {
            "proved": verdict.proved,
            "reduction": verdict.reduction or None,
            "assumed": verdict.assumed or None,
            "covers": verdict.covers or None,
            "blocked_states": verdict.waiting,
            "has_endless_runs": bool(verdict.endless),
        }
    if isinstance(verdict, Broken):
        return verdict_record("broken", reason=verdict.reason, notes=notes) | {
            "deadlock": is_deadlock(verdict.reason) or verdict.of.is_of_deadlock,
            "shortest": verdict.shortest,
            "minimal": verdict.minimal or verdict.shortest,
        }
    assert isinstance(verdict, Unknown)
    doubts = [doubt_fields(doubt) for doubt in verdict.doubts]
    return verdict_record("unknown", reason=verdict.reason, notes=notes) | {"doubts": doubts}


def doubt_fields(doubt: Note) -> Fields:
    """Convert `doubt` to an element of the JSON array `doubts` of a verdict."""
    return {
        "kind": doubt.kind.value,
        "text": doubt.text,
        "answer": doubt.answer,
        "waiver": doubt.waiver or None,
    }


def run_fields(run: Run, start: str = "") -> Fields:
    """Convert `run` to the JSON object `run` of a result. `start` names its initial state."""
    fields: Fields = {
        "start": start or None,
        "steps": step_records(run),
        "loop": loop_start(run),
    }
    if run.stall is not None:
        fields["stall"] = _stall_fields(run.stall)
    if run.continuation:
        fields["continuation"] = run.continuation
    return fields


def _stall_fields(stall: Stall) -> Fields:
    return {
        "runs": stall.runs,
        "longest_steps": stall.steps,
        "longest_seconds": stall.seconds,
        "lasting_faults": list(stall.lasting),
        "depends_on_phase": stall.depends_on_phase,
        "repeats": [
            each._asdict() | {"also_to": [*each.also_to], "never_arrive": [*each.never_arrive]}
            for each in stall.repeats
        ],
        "settled": [each._asdict() for each in stall.settled],
        "changing": [each._asdict() for each in stall.changing],
        "timers": [e._asdict() | {"seconds": e.seconds and list(e.seconds)} for e in stall.timers],
    }


def run_of_verdict(verdict: Verdict) -> Fields | None:
    """Return the counterexample or witness of `verdict` as a JSON object, or None."""
    if isinstance(verdict, Broken | Holds) and verdict.schedule is not None:
        return explained_run_fields(run_of(verdict), verdict.start, verdict)
    return None


def explained_run_fields(run: Run, start: str, verdict: Verdict | None) -> Fields:
    """Like `run_fields`, with an explanation if `run` is the counterexample of `verdict`."""
    fields = run_fields(run, start)
    if isinstance(verdict, Broken) and verdict.schedule == run.schedule:
        fields["explanation"] = explanation_fields(verdict, run)
    return fields


@contextmanager
def reserved_stdout(restore: bool) -> Iterator[TextIO]:
    """Yield the only stream that still reaches stdout; anything else is sent to stderr.

    That includes what child processes and C code write. Without `restore` it lasts until the
    process ends, so that threads and `atexit` functions cannot append to the output.
    """
    original = sys.stdout
    if not _is_process_stdout(original):
        with redirect_stdout(sys.stderr):
            yield original
        return
    original.flush()
    saved = os.dup(_STDOUT)
    os.dup2(_STDERR, _STDOUT)
    with os.fdopen(saved, "w", encoding="utf-8", newline="\n") as stream:
        try:
            with redirect_stdout(sys.stderr):
                yield stream
        finally:
            if restore:
                original.flush()
                os.dup2(saved, _STDOUT)


def _is_process_stdout(stream: TextIO) -> bool:
    try:
        return stream.fileno() == _STDOUT
    except (OSError, ValueError):
        return False
