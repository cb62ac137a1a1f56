"""`happysim replay`: replays saved traces, with their output, watched expressions and pdb."""

from __future__ import annotations

import argparse
import ast
import sys
from dataclasses import dataclass, replace
from functools import partial
from importlib import import_module
from pathlib import Path

from rich.console import Console

from happysim.content.plain_text import count_of, plain
from happysim.front.commands.hosted_traces import (
    add_host_options,
    check_options,
    in_host,
    replay_trial,
)
from happysim.front.debugging.output_tap import OutputTap
from happysim.front.debugging.step_notes import StepNotes, notes_on
from happysim.front.discovery.source_files import trace_files
from happysim.front.options import BAD_INPUT, Range, UsageError, add_timers, check_timers
from happysim.front.reporting.counterexamples import show
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.json_output import (
    Fields,
    add_json,
    doubt_fields,
    explained_run_fields,
    verdict_fields,
    verdict_record,
)
from happysim.front.reporting.property_locations import place_of
from happysim.front.reporting.replay_group import ReplayGroups, replay_order
from happysim.front.reporting.replay_text import (
    cause_lines,
    details_of,
    doubts_of,
    doubts_of_replay,
    evidence_of,
    summary_of,
    verdict_of,
)
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.rows import Row, headline_of
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.totals import Outcome
from happysim.front.reporting.trace_commands import Origin, is_long
from happysim.model.note import Note
from happysim.sandbox.debugger import DebuggerQuit
from happysim.search.schedule import Run, follow_under
from happysim.search.verdict_run import run_of
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import SIMULATED, timed_kind
from happysim.spec.verdict import Broken, Holds, goal_reached
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import Trace, TraceError, TraceSkipped
from happysim.trace.file.hosted import DRAWN, TRIAL
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.file.storage import read
from happysim.trace.render.diagram import diagram
from happysim.trace.replay import followed_run, replay
from happysim.trace.replayed import Replayed
from happysim.trace.shared_search import SharedSearch
from happysim.trace.timed.strict import StrictReplay, replay_trace

_NO_TIMES = (
    "this trace has no times, so some of its steps may be impossible in a simulation; "
    "`happysim check` saves a timed trace"
)
_ONLY_FOLLOWED = "the schedule was followed exactly; with --timer nothing else is searched"
_TRACES = "a .trace file, or a folder of them"
_RESULTS = (
    "The exit code is 1 if the property is violated: as recorded; though the replay diverged (the "
    "saved steps lead there through other states); on a schedule near the saved one; or on another "
    "schedule of the scenario, which may be a different bug. It is also 1 if a handler raises or a "
    "program deadlocks, which may hide the saved bug. It is 2 if the file is damaged, or its "
    "scenario or property is gone. It is 3 if a witness no longer reaches its goal, or for a "
    "doubt: say, a saved step names a message that no longer exists, or cannot be followed. "
    "`happysim shrink --update` answers that. Each of several traces gets its result, "
    "and 1 comes before 2, and 2 before 3. Otherwise it is 0: `exhaustive` means that "
    "no state within the named bounds violates the property; `not exhaustive` is evidence, not "
    "proof. Budgets count work, and take a few CPU seconds for all the traces of one scenario."
)


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `replay`."""
    command.description = (
        "Replay saved traces against the current code, and draw the run of a failure with its "
        "prints and log records. If a trace no longer violates its property, search for the same "
        "bug near its schedule, and then in its whole scenario."
    )
    command.epilog = _RESULTS
    command.add_argument("traces", nargs="+", type=Path, metavar="TRACE", help=_TRACES)
    command.add_argument(
        "--in-time",
        action="store_true",
        help="replay a timed trace in a simulation, each step at its recorded virtual time",
    )
    add_timers(command)
    command.add_argument(
        "--pdb",
        type=_step,
        metavar="STEP",
        help="debug: stop pdb at the first line of your code in this step, as numbered in the "
        "diagram; step 0 runs the first on_start of each node and starts the client scripts",
    )
    command.add_argument(
        "--watch",
        action="append",
        default=[],
        type=_expression,
        metavar="EXPR",
        help="show the value of a Python expression after each step; it can use `world`, the "
        "nodes by name, and the globals of the property's module; may be repeated",
    )
    command.add_argument(
        "-v",
        "--verbose",
        action="store_true",
        help="also say where a passing trace diverged, and draw the run of a reachable property",
    )
    command.add_argument(
        "--full",
        action="store_true",
        help="draw every failure and witness, with a row for each step; by default related steps "
        "share a row, and a long run is abridged",
    )
    add_host_options(command)
    add_json(command)
    command.set_defaults(run=_replay)


def _step(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not the number of a step, such as 3")
    return int(text)


def _expression(text: str) -> str:
    try:
        ast.parse(text.strip(), mode="eval")
    except (SyntaxError, ValueError) as error:
        why = getattr(error, "msg", error)
        raise argparse.ArgumentTypeError(f"{text!r} is not a Python expression: {why}") from None
    return text.strip()


@dataclass
class _Result:
    """The result of replaying one trace. `verdict` is its counterexample or witness, if any."""

    prop: Property
    run: Run
    start: str
    verdict: Broken | Holds | None
    summary: str
    lines: list[str]
    replayed: Replayed | None = None

    @property
    def status(self) -> ResultStatus:
        if self.prop.sort is Sort.REACHABLE:
            # A stale witness proves nothing, because another run may still reach the property.
            return ResultStatus.UNDECIDED if self.verdict is None else ResultStatus.PASSED
        if self.verdict is not None:
            return ResultStatus.FAILED
        return ResultStatus.UNDECIDED if self.doubts else ResultStatus.PASSED

    @property
    def outcome(self) -> Outcome:
        if self.status is not ResultStatus.PASSED:
            return Outcome.FAILED if self.status is ResultStatus.FAILED else Outcome.INCONCLUSIVE
        is_complete = self.replayed is not None and self.replayed.is_exhaustive
        return Outcome.PASSED if is_complete or self.verdict is not None else Outcome.SAMPLED

    @property
    def doubts(self) -> list[Note]:
        return [] if self.replayed is None else doubts_of(self.replayed)

    @property
    def headline(self) -> str:
        if self.verdict is not None:
            return headline_of(self.verdict)
        if self.doubts:
            return "Unknown"
        if self.outcome is Outcome.SAMPLED:
            return Outcome.SAMPLED.value
        return "no longer violated" if self.outcome is Outcome.PASSED else "no longer reached"


def _replay(options: argparse.Namespace, console: Console) -> int:
    if options.timer and not options.in_time:
        raise UsageError("--timer applies only to a replay in virtual time; add --in-time")
    paths = [path for given in options.traces for path in traces_at(given)]
    if options.pdb is not None and len(paths) > 1:
        raise UsageError(f"--pdb takes one trace, but {len(paths)} were given")
    if not options.json:
        paths = [paths[each] for each in replay_order(paths)]
    shared = SharedSearch(Path.cwd(), paths)
    reporter = Reporter(Screen.of(console), is_verbose=options.verbose, is_full=options.full)
    groups = ReplayGroups()
    outcomes = []
    errors = 0
    for path in paths:
        try:
            outcomes.append(_replay_file(path, options, reporter, shared, groups))
        except BaseException as error:
            if len(paths) == 1 or not is_error_of_trace(error):
                raise
            _report_error(path, error, options)
            errors += 1
    reporter.totals(outcomes, count_of(errors, "error") if errors else "")
    if Outcome.FAILED in outcomes:
        return ResultStatus.FAILED.value
    if errors:
        return BAD_INPUT
    is_decided = Outcome.INCONCLUSIVE not in outcomes
    return ResultStatus.PASSED.value if is_decided else ResultStatus.UNDECIDED.value


def _replay_file(
    path: Path,
    options: argparse.Namespace,
    reporter: Reporter,
    shared: SharedSearch,
    groups: ReplayGroups,
) -> Outcome:
    """Replay and report the trace at `path`. Return its outcome."""
    if (trace := read(path)).scenario == TRIAL:
        return replay_trial(trace, options, reporter)
    # With other fixtures, the same scenario may behave differently.
    own = SharedSearch(Path.cwd()) if trace.test else shared
    try:
        result = in_host(trace, options, partial(_replay_one, path, options, reporter, own, groups))
    except TraceSkipped as why:
        reporter.write([f"{path}: {why}"])
        return Outcome.INCONCLUSIVE
    return result.outcome


def is_error_of_trace(error: BaseException) -> bool:
    """Return whether `error` concerns only one trace, so that a command can go on with others."""
    return not isinstance(error, KeyboardInterrupt | DebuggerQuit | MemoryError)


def _report_error(path: Path, error: BaseException, options: argparse.Namespace) -> None:
    text = error_as_text(error)
    has_path = text.startswith(str(path))
    announce(f"happysim: {text}" if has_path else f"happysim: {path}: {text}")
    options.document.add(path.name, "error", text, file=path, trace=path)
    options.document.error(text, path)


def traces_at(path: Path) -> list[Path]:
    """Return `path`, or the traces below it if it is a folder. Other tools' files are skipped."""
    if not path.is_dir():
        return [path]
    found = trace_files(path)
    if not found:
        raise UsageError(f"{path}: no trace below this folder; save one with `check --save {path}`")
    return found


def _replay_one(
    path: Path,
    options: argparse.Namespace,
    reporter: Reporter,
    shared: SharedSearch,
    groups: ReplayGroups,
    trace: Trace,
) -> _Result:
    with OutputTap() as tap:
        resolve(trace, Path.cwd())  # The user's module may configure logging.
        tap.show_all_levels()
        if trace.scenario == DRAWN:
            result = _replay_drawn(trace)
        elif options.in_time:
            result = _replay_timed(trace, dict(options.timer), shared, options.verbose)
        else:
            result = _replay_untimed(trace, shared, options.verbose)
        if result.verdict is None:
            check_options(trace, options)
        steps = len(result.run.schedule)
        if options.pdb is not None and options.pdb > steps:
            raise UsageError(
                f"--pdb {options.pdb}: this run has {count_of(steps, 'step')}; "
                f"choose a step from 0 to {steps}"
            )
        notes = notes_on(result.run, result.prop, tap, options.watch, stops=options.pdb is None)
        look = {"below": notes.lines(), **reporter.screen.look}
        row, drawn = _row(path, trace, result), ""
        is_debugging = bool(look["below"]) or options.pdb is not None
        if result.verdict is not None and options.full:
            drawn = show(result.verdict, fold=False, **look)
        elif isinstance(result.verdict, Broken) and not options.watch:
            draw = partial(show, result.verdict, **look)
            drawn, is_drawn = groups.text(path, trace, result.verdict, draw)
            if not is_drawn:
                row, drawn = replace(row, details=(drawn,)), ""
        elif result.verdict is not None and (is_debugging or options.verbose or options.watch):
            drawn = show(result.verdict, **look)
        elif is_debugging:
            drawn = diagram(result.run, fold=not options.full, **look)
        reporter.verdicts([row])
        reporter.write([drawn, Origin().page_line(path)] if is_long(drawn) else [drawn])
        if options.json:
            _add_to_document(options, path, result, notes)
        if options.pdb is not None:
            reporter.screen.write("")
            tracing = import_module("happysim.front.debugging.debugger")  # pdb is slow to load.
            tracing.debug_step(result.run, result.prop, tap, options.pdb)
    return result


def _row(path: Path, trace: Trace, result: _Result) -> Row:
    details = [result.summary, *result.lines]
    if result.replayed is not None:
        details += doubts_of_replay(result.replayed)
    if result.status is not ResultStatus.PASSED and (place := _place(trace, result.prop)):
        details.append(f"property: {place}")
    name, headline = result.prop.name, result.headline
    return Row(str(path), name, result.outcome, headline, details=(*details,))


def _place(trace: Trace, prop: Property) -> str:
    """Return the `path:line` of `prop`; "" if a handler raised, as its error has a location."""
    file = getattr(sys.modules.get(trace.prop.partition(":")[0]), "__file__", None)
    return "" if prop.sort is Sort.NO_RAISE else place_of(prop, Path(file) if file else None)


def announce(line: str) -> None:
    """Print `line` at once, because slow work follows."""
    print(plain(line), file=sys.stderr, flush=True)


def _replay_untimed(trace: Trace, shared: SharedSearch, is_verbose: bool) -> _Result:
    replayed = replay(trace, Path.cwd(), Effort.FULL, shared, announce)
    verdict = verdict_of(replayed) if replayed.broken else None
    prop, lines = replayed.prop, details_of(replayed, is_verbose)
    is_simulated = capabilities(prop.scenario.bounds.by).is_simulated
    if verdict is not None and is_simulated and not verdict.rules.kind.has_times:
        lines.append(_NO_TIMES)
    lines += [] if verdict is None else cause_lines(verdict)
    run = replayed.run if verdict is None else run_of(verdict)
    return _Result(prop, run, replayed.start, verdict, summary_of(replayed), lines, replayed)


def _replay_drawn(trace: Trace) -> _Result:
    """Return the result for the trace of a Hypothesis test, which its host has just called."""
    prop = resolve(trace, Path.cwd())
    run = followed_run(trace, start_of(trace, prop))
    lost = trace.schedule[len(run.schedule) :]
    failure = None
    if trace.reason:
        failure = Broken(prop, trace.reason, run.schedule, trace.start, run_kind=run.kind)
    summary = f"{prop.name} {'fails' if trace.reason else 'passes'} on the saved run"
    if trace.reason or not lost:
        return _Result(prop, run, trace.start, failure, summary, trace.reason.splitlines())
    replayed = Replayed(trace, prop, run, missing=lost)
    return _Result(prop, run, trace.start, None, summary, [evidence_of(replayed)], replayed)


def _replay_timed(
    trace: Trace, timers: dict[str, Range], shared: SharedSearch, is_verbose: bool
) -> _Result:
    check_timers(timers, start_of(trace, resolve(trace, Path.cwd())))
    timed = None
    try:
        timed = replay_trace(trace, Path.cwd(), timers=timers)
    except TraceError:
        if timers or not trace.is_timed:
            raise
    if not timers:
        # The code may behave differently at these times. If so, simulate it with the same faults.
        live = _replay_untimed(trace, shared, is_verbose)
        if timed is None or not timed.broken or live.verdict is None:
            return live
    assert timed is not None
    prop, summary = timed.prop, _timed_summary(timed)
    if timed.broken:
        verdict = _timed_verdict(timed)
        return _Result(prop, run_of(verdict), trace.start, verdict, summary, [])
    run = follow_under(SIMULATED, start_of(trace, prop), timed.run.schedule, skip_missing=True)
    return _Result(prop, run, trace.start, None, summary, [_ONLY_FOLLOWED])


def _timed_summary(replayed: StrictReplay) -> str:
    name, run = replayed.prop.name, replayed.run
    did = "reached" if replayed.prop.sort is Sort.REACHABLE else "violated"
    if replayed.broken:
        return f"{name} is {did} in {count_of(len(run.schedule), 'step')}, at {run.seconds} s"
    return f"{name} is not {did} in virtual time, up to {run.seconds} s"


def _timed_verdict(replayed: StrictReplay) -> Broken | Holds:
    prop, start, schedule = replayed.prop, replayed.trace.start, replayed.run.schedule
    kind = timed_kind(start_of(replayed.trace, prop), replayed.trace.loose)
    if prop.sort is Sort.REACHABLE:
        return goal_reached(prop, schedule, start, kind)
    return Broken(
        prop,
        replayed.reason,
        schedule,
        start,
        search_size=replayed.trace.search_size,
        run_kind=kind,
    )


def _add_to_document(
    options: argparse.Namespace, path: Path, result: _Result, notes: StepNotes
) -> None:
    replayed, counts = result.replayed, {"states": 0, "runs": 0}
    if replayed is not None:
        searched = replayed.searched
        counts["states"] = searched.nearby_worlds + searched.scenario.worlds
        counts["runs"] = searched.nearby_runs + searched.scenario.runs
    options.document.add(
        result.prop.name,
        result.status,
        result.summary,
        file=path,
        trace=path,
        verdict=_verdict_fields(result),
        run=explained_run_fields(result.run, result.start, result.verdict),
        counts=counts,
        details={
            "as_recorded": replayed is None or replayed.as_recorded,
            "divergence": (replayed and replayed.drift) or None,
            "followed_steps": None if replayed is None or replayed.broken else replayed.followed,
            **({"must_break": True} if result.prop.must_break else {}),
            **({"other_failure": True} if replayed and replayed.finds_other_failure else {}),
            "warning": "; ".join(result.doubts) or None,
            **notes.fields(),
        },
    )


def _verdict_fields(result: _Result) -> Fields:
    if result.verdict is not None:
        return verdict_fields(result.verdict)
    if result.replayed is None:
        return verdict_record("unknown", reason=_ONLY_FOLLOWED)
    scenario, evidence = result.replayed.searched.scenario, evidence_of(result.replayed)
    if result.doubts:
        doubts = [doubt_fields(note) for note in result.doubts]
        reason = "; ".join(result.doubts)
        return verdict_record("unknown", reason=reason, notes=[evidence]) | {"doubts": doubts}
    if not result.replayed.is_exhaustive or result.prop.sort is Sort.REACHABLE:
        return verdict_record("unknown", reason=evidence)
    return verdict_record(
        "holds", exhaustive=not scenario.bounds, bounds=scenario.bounds, notes=[evidence]
    )
