"""`happysim check`: defines its options, and runs one search for each scenario."""

from __future__ import annotations

import argparse
from contextlib import closing
from pathlib import Path
from typing import Any

from rich.console import Console

from happysim.content.plain_text import plain
from happysim.front.commands.check_markdown import page_on_error
from happysim.front.commands.check_results import CheckResults
from happysim.front.commands.check_summary import CheckSummary
from happysim.front.commands.scenario_search import ScenarioSearch, with_openings_first
from happysim.front.discovery.marks import Expectation
from happysim.front.discovery.property_files import (
    collect_properties,
    expectations,
    import_file,
    parse_target,
)
from happysim.front.discovery.source_files import FOLDER, TRACE_FOLDER
from happysim.front.long_checks import (
    HELP_FOR,
    HELP_JOB,
    duration,
)
from happysim.front.options import EXIT_CODES, UsageError, count, trace_folder
from happysim.front.policy_options import (
    PolicyOptions,
    add_budget,
    add_search,
    check_shared,
    group_by_policy,
    limits_of,
    loses_faults,
)
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.json_output import add_json
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.screen import Screen
from happysim.runner.worker_searches import Search
from happysim.spec.determinism.scenario_sandbox import skips_as_errors


def add_arguments(check: argparse.ArgumentParser) -> None:
    """Define the command `check`."""
    check.description = (
        "Check properties, and print a shrunk counterexample for each violation. "
        "Properties of the same scenario share one search. "
        "For example, `happysim check lock.py --save traces` checks all properties of that file, "
        "and `happysim check lock.py::one_holder` only one. "
        "`happysim guide results` explains the verdicts."
    )
    check.epilog = EXIT_CODES
    check.usage = "%(prog)s [OPTIONS] [FILE[::PROPERTY] ...]"
    add = check.add_argument
    add(
        "targets",
        nargs="*",
        default=[FOLDER],
        metavar="FILE[::PROPERTY]",
        help=f"files, folders or single properties to check (default: the folder {FOLDER})",
    )
    add_budget(add)
    add("--for", dest="duration", type=duration, metavar="DURATION", help=HELP_FOR)
    add(
        "--strict",
        action="store_true",
        help="ask for a proof: go on beyond the default budget, whose sample is then inconclusive",
    )
    add(
        "--save",
        type=trace_folder,
        metavar="FOLDER",
        help=f"save the traces of failures in FOLDER instead of {TRACE_FOLDER}, and also print and "
        "save expected failures and witnesses",
    )
    add(
        "-v",
        "--verbose",
        action="store_true",
        help="also print the notes and hints of a pass, the size of each search, and its progress",
    )
    add_json(check)
    _add_output(check.add_argument_group("output"))
    add_search(check)
    _add_long_check(check.add_argument_group("long checks"))
    check.set_defaults(run=_check)


def _add_long_check(group: Any) -> None:
    add = group.add_argument
    add("-x", "--exitfirst", action="store_true", help="stop at the first violation")
    add(
        "--new-only",
        action="store_true",
        help="with --for, fail only for a new finding; one is known if a trace of its kind in "
        f"traces, {TRACE_FOLDER} or the folder of --save still fails",
    )
    add(
        "--markdown",
        type=Path,
        metavar="FILE",
        help="with --for, append the summary to FILE, such as $GITHUB_STEP_SUMMARY",
    )
    add("--job", type=count, metavar="N", help=HELP_JOB)


def _add_output(group: Any) -> None:
    add = group.add_argument
    add(
        "--summary",
        action="store_true",
        help="end with the counts of each file, and list only the properties that failed, are "
        "inconclusive, or have one of pytest's marks skip, skipif and xfail",
    )
    add(
        "--show",
        action="store_true",
        help="also print expected failures, and the witness of each reachable property",
    )
    add(
        "--full",
        action="store_true",
        help="draw every failure with all its steps, and skip no scenario of a failed suite; by "
        "default a suite or scenario gets one report of about 100 lines at most",
    )
    add(
        "--coverage",
        action="store_true",
        help="list the messages, timers, actions, faults and branches that never happened",
    )


def _check(options: argparse.Namespace, console: Console) -> int:
    if options.job and (options.executor or (options.workers or 1) > 1):
        raise UsageError("--job runs in this process; remove --workers and --executor")
    if (options.new_only or options.markdown) and (options.exitfirst or not options.duration):
        raise UsageError("--new-only and --markdown need --for, without --exitfirst")
    if options.markdown is None:
        return _check_targets(options, console)
    with page_on_error(options.markdown):
        return _check_targets(options, console)


@skips_as_errors()
def _check_targets(options: argparse.Namespace, console: Console) -> int:
    long = None
    if options.duration or options.job:
        from happysim.runner.long_check import LongCheck  # noqa: PLC0415 - for a quick start

        long = LongCheck.of(
            options.duration, options.job, options.seed, options.workers, options.executor
        )
        options.seed, long.goes_on = long.seed, not options.exitfirst
    limits = {**limits_of(options), "coverage": options.coverage}
    errors: list[str] = []
    skipped_files: dict[Path, Expectation] = {}
    found = collect_properties(
        [parse_target(text) for text in options.targets],
        Path.cwd(),
        on_error=lambda error: errors.append(error_as_text(error)),
        skipped=skipped_files,
    )
    if skipped_files and not found:
        reasons = "; ".join(f"{file} is {mark}" for file, mark in skipped_files.items())
        raise UsageError("\n".join([f"nothing was checked: {reasons}", *errors]))
    expected = expectations(found, Path.cwd())
    skipped = [prop for prop, each in expected.items() if each.is_skipped]
    wanted = [prop for _, prop in found if prop not in skipped]
    chosen = PolicyOptions.of(options)
    chosen.check_used([prop.scenario.bounds.by for prop in wanted])
    groups = group_by_policy(wanted, chosen.applied)
    check_shared(options, len(groups))
    homes = {prop: path for path, prop in found}
    folder = options.save or Path(TRACE_FOLDER)
    screen = Screen.of(console, is_quiet=not options.verbose)
    reporter = Reporter(screen, folder, options.verbose, options.full)
    results = CheckResults(options, reporter, homes, expected, errors, chosen)
    runner = results.runner
    runner.long = long
    for number, (scenario, group, policy) in enumerate(groups):
        path = homes[group[0]]
        search = Search(
            scenario.collecting_errors(),
            group,
            policy,
            limits,
            home=import_file(path, Path.cwd()),
            then=scenario.bounds.by if loses_faults(scenario.bounds.by, policy) else None,
            budget=chosen.default_budget,
            is_strict=options.strict,
        )
        results.searches.append(ScenarioSearch(search, number, path))
    notes = (each.policy_note(is_long=long is not None) for each in results.searches)
    reporter.write(dict.fromkeys(plain(note) for note in notes if note))
    if long is not None and not long.job:
        reporter.write([f"seed: {long.seed}"])
    if long is not None:
        from happysim.front.commands.check_findings import CheckFindings  # noqa: PLC0415 - as above

        results.findings = CheckFindings(options, reporter, results.searches, results.saved_runs)
    with closing(runner):
        results.try_first_steps()
        queue = with_openings_first(results.searches)
        runner.run(queue)
        runner.run_jobs(queue)
    if options.exitfirst and not runner.is_interrupted:
        for each in results.searches:
            each.skip()
    return CheckSummary(results).conclude(skipped, skipped_files)
