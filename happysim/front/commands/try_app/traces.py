"""Saves a failed trial of `happysim try` as a trace, and rebuilds the trial from that.

The responses that a trial allows come from the app itself, so a replay runs the whole trial again.
It begins with the saved steps if a search found the failure, and else with the same random run.
"""

from __future__ import annotations

import argparse
import shlex
from pathlib import Path
from typing import Any

from happysim.content.plain_text import plain
from happysim.front.commands.try_app.options import add_arguments
from happysim.front.commands.try_app.trials import Kind, Trial
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.trace_commands import Origin
from happysim.programs.http_clients import Reference, Request
from happysim.trace.file.format import Step, Trace, TraceError
from happysim.trace.file.hosted import TRIAL, hosted_trace, property_name
from happysim.trace.file.source_check import file_of
from happysim.trace.file.storage import save

# The options whose values a trace stores.
_SAVED = ("before", "folder", "postgres", "redis", "slow", "overlaps", "preemptions", "allow")
# The options of which it stores only the names, because a header may be a secret and a setup runs
# code.
_NAMED = ("header", "setup")
# The source of an app's module has one of these words.
_OF_APPS = ("fastapi", "starlette", "asgi", "litestar", "quart")


def _parsed(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(exit_on_error=False)
    add_arguments(parser)
    return parser.parse_args(words)


def _words(options: dict[str, Any]) -> list[str]:
    pairs = [(k, e) for k, v in options.items() for e in (v if isinstance(v, list) else [v])]
    return [f"--{name}" if value is True else f"--{name}={value}" for name, value in pairs]


def _changed(options: argparse.Namespace, names: tuple[str, ...]) -> dict[str, Any]:
    given, defaults = vars(options), vars(_parsed(["app"]))
    return {name: given[name] for name in names if given[name] != defaults[name]}


def module_of(app: str) -> str:
    """Return the module in `app`, which is a module or a path, with or without `:NAME`."""
    return app.partition(":")[0].removesuffix(".py").replace("/", ".")


def _is_app_of_project(app: str) -> bool:
    """Return whether `app` is a module of this project whose source mentions ASGI.

    A trace may import only such a module, because it could otherwise run any script.
    """
    parts = module_of(app).split(".")
    file = file_of(Path.cwd(), module_of(app)) if all(map(str.isidentifier, parts)) else None
    source = "" if file is None else file.read_text(errors="replace").lower()
    return any(word in source for word in _OF_APPS)


def save_trial(trial: Trial, options: argparse.Namespace) -> tuple[Path | None, str]:
    """Save the trace of the failed `trial`. Return its file or None, and the lines to print."""
    assert trial.story is not None
    named = _changed(options, _NAMED)
    arguments = {"app": options.app, "options": _changed(options, _SAVED), "needs": tuple(named)}
    arguments["kind"] = trial.kind.name.lower()
    for name in ("scene", "focus", "later"):
        arguments[name] = tuple(map(_as_literal, getattr(trial, name)))
    name = property_name(module_of(options.app).rpartition(".")[2], _short_title(trial))
    try:
        if trial.counterexample is not None:
            arguments["overlaps"] = trial.searches
            trace = hosted_trace(trial.counterexample, name, TRIAL, arguments)
        else:
            pairs, reason = (*arguments.items(), ("run", trial.runs)), trial.story.reason
            reason = plain(" ".join(reason.split()))
            trace = Trace(name, TRIAL, pairs, "", reason, "", Step("world", "?"), ())
        path = save(trace, options.save)
    except TraceError as error:
        return None, f"not saved: {error}"
    command = Origin().replay_line(path)
    if named or not _is_app_of_project(options.app):
        command = f"replay: {_try_command(options.app, arguments['options'] | named, path)}"
    return path, f"saved: {short_path(path)}\n{command}"


def _short_title(trial: Trial) -> str:
    requests = dict.fromkeys(" ".join(each.resolved({})[:2]) for each in trial.focus)
    return f"{' '.join(requests):.40} {trial.kind.name}".lower()


def _try_command(app: str, options: dict[str, Any], path: Path) -> str:
    return shlex.join(["happysim", "try", app, *_words(options), "--replay", short_path(path)])


def _as_literal(request: Request) -> tuple[Any, ...]:
    return tuple(request._replace(references=tuple(map(tuple, request.references))))  # type: ignore[arg-type]


def _request(fields: tuple[Any, ...]) -> Request:
    made = Request(*fields)
    if not all(type(each) is str for each in (*made[:4], *made.headers)):
        raise TypeError(f"{fields!r:.60} is not a request")
    return made._replace(references=tuple(Reference(*each) for each in made.references))


def _damaged(trace: Trace, error: Exception) -> TraceError:
    return TraceError(
        f"{trace.where('scenario')}: the arguments do not describe a trial of `happysim try` "
        f"({type(error).__name__}: {error}); record the trace again"
    )


def trial_of(trace: Trace) -> Trial:
    """Rebuild the test of the app that `trace` records, ready to repeat its failing run."""
    if trace.scenario != TRIAL:
        raise TraceError(f"{trace.source} is not a trace of `happysim try`; use `happysim replay`")
    given = dict(trace.arguments)
    try:
        scene, focus, later = (tuple(map(_request, given[n])) for n in ("scene", "focus", "later"))
        trial = Trial(Kind[given["kind"].upper()], scene, focus, later)
        trial.runs, trial.searches = (abs(int(given.get(n, 0))) for n in ("run", "overlaps"))
        if len(focus) != 1 + trial.is_concurrent:
            raise ValueError(f"`focus` has {len(focus)} requests")
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise _damaged(trace, error) from None
    return trial


def options_of(trace: Trace) -> argparse.Namespace:
    """Return the options of `happysim try` that replay `trace`.

    Raises `TraceError` if the user has to supply some of them, or the app is not in this project.
    """
    given, path = dict(trace.arguments), Path(trace.source)
    try:
        app, saved = str(given["app"]), {k: v for k, v in given["options"].items() if k in _SAVED}
        needs = {name: "..." for name in _NAMED if name in given["needs"]}
        options = _parsed([*_words(saved), f"--replay={path}", "--", app])
    except (LookupError, TypeError, AttributeError, argparse.ArgumentError) as error:
        raise _damaged(trace, error) from None
    if needs or not _is_app_of_project(app):
        why = f"needs the {' and '.join(f'--{each}' for each in needs)} that it was saved with"
        raise TraceError(
            f"{path}: this trial {why if needs else 'is of no ASGI app in this folder'}; "
            f"run: {_try_command(app, saved | needs, path)}"
        )
    return options
