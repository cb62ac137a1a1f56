"""`happysim log`: checks that the log of a real system is a run of its model."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

from rich.console import Console

from happysim.conformance.check import MAX_STATES, check_log
from happysim.content.json_form import json_form
from happysim.front.discovery.property_files import import_file, parse_target
from happysim.front.options import UsageError, count, positive, trace_folder
from happysim.front.reporting.json_output import add_json, verdict_record
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.screen import Screen

_STATUS = {"holds": ResultStatus.PASSED, "broken": ResultStatus.FAILED}
_MODEL = "a log_mapping; or a scenario or a property, if the log names the model's steps"


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `log`."""
    command.description = "Check that the log of a real system is a run of its model."
    add, most = command.add_argument, "the most states for the same events (default: %(default)s)"
    add("model", metavar="FILE::NAME", help=_MODEL)
    add(
        "logs",
        nargs="+",
        metavar="LOG",
        help="JSON lines; only the order in each file and container is known",
    )
    add("--save", type=trace_folder, metavar="FOLDER", help="save the matched steps as a trace")
    add("--max-states", type=count, default=MAX_STATES, metavar="N", help=most)
    add("--seconds", type=positive, help="the limit on wall-clock time")
    add("--memory-mib", type=positive, metavar="M", help="the limit on memory, in MiB")
    add_json(command)
    command.set_defaults(run=_log)


def _log(options: argparse.Namespace, console: Console) -> int:
    target, screen = parse_target(options.model), Screen.of(console)
    model = vars(import_file(target.path, Path.cwd())).get(target.name or "")
    if not callable(model) or isinstance(model, type):
        raise UsageError(f"{options.model}: write FILE::NAME, with the name of {_MODEL}")
    limits = {name: getattr(options, name) for name in ("max_states", "seconds", "memory_mib")}
    found: Any = check_log(model, *options.logs, **limits)
    screen.write(found.report(**screen.look))
    if trace := options.save and found.save(options.save):
        screen.write(f"saved; open it with: happysim explore {trace}")
    details = {name: getattr(found, name) for name in ("line", "possible", "unexercised")}
    details["differences"] = [json_form(each._asdict()) for each in found.differences]
    details["violated"] = found.violated.name if found.violated is not None else None
    fields: Any = {"file": Path(found.file) if found.file else None, "trace": trace}
    notes = [*found.notes, *found.warnings]
    fields["verdict"] = verdict_record(found.kind, reason=found.reason, notes=notes)
    fields["counts"] = {"events": found.events, "unmapped": found.unmapped}
    status = _STATUS.get(found.kind, ResultStatus.UNDECIDED)
    options.document.add(options.model, status, found.reason, details=details, **fields)
    return status.value
