"""Takes a model through the commands, and checks laws that need no reference model.

no-crash          There is no traceback, internal error or unknown exit code.
own-names         No output has a name that the lowering of handlers that wait has made up.
accepts-legal     A check rejects only what the manual says that it rejects.
rejects-early     Nothing is rejected after a find, and no command rejects a saved trace.
makes-runs        A timed check does not give up its runs because a clock is read.
finishes          A find is drawn and saved, and happysim discards no run of its own.
status-agrees     A verdict passes or fails as its property demands, also under `must_break`.
obeys-limit       A check ends soon after `--seconds` or `--for`, and at `--max-worlds`.
by-hand           No property is proved that stepping by hand, or a timed run, violates.
strategies-agree  No strategy finds a run that another has proved absent.
same-model        Names, an unread field, the kernel, symmetry or another property change nothing.
more-runs         More faults, a weaker network, no timing or no bound turn no find into a proof.
workers-agree     Two workers give the same verdicts and runs as one.
replays           A trace fails as recorded on the other kernel, and a simulated one `--in-time`.
needs-replay      Each need of an explanation has a possible run without it, which passes.
obeys-assumption  Each state of a trace satisfies `assuming=`, also after an update.
harmless-edit     After an unread field is added, a trace has the same failure.
update-keeps      `shrink --update` leaves one trace, which fails as recorded.
replay-agrees     After a real edit, a replay and `bfs()` do not contradict each other.
pytest-agrees     pytest and the command agree, also with the cache and traces from before an edit.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from tests.generated.edits import edited
from tests.generated.model import FAIR_KINDS, PREFIX_KINDS, Model
from tests.generated.needs_law import check_needs
from tests.generated.trial import BUDGET, Trial, finding, has_run


def try_model(model: Model, folder: Path, cpu_seconds: float = math.inf) -> Trial:
    """Check `model` in `folder`, replay its traces, and run its stages until a law is broken.

    Only the stages "by_hand" and "assumption" begin once the commands have taken `cpu_seconds`.
    """
    trial = Trial(model, folder)
    has_answered = trial.check("own", model)
    if has_answered and model.strategy and set(trial.findings("own").values()) == {"open"}:
        trial.model = replace(model, strategy="")  # It may find what the other has missed.
        has_answered = trial.check("own", trial.model)
    if not has_answered:
        if trial.calls[-1].is_cut_short:  # It may be slow, but it must not hang.
            _limit(trial, "--seconds", "0.5")
        return trial
    _replay(trial, "own")
    check_needs(trial, "own")
    for stage, arguments in model.stages.items():
        if trial.breaches:
            break
        if trial.cpu_seconds > cpu_seconds and stage not in ("by_hand", "assumption"):
            trial.has_skipped_stages = True
            continue
        trial.stage = stage
        STAGES[stage](trial, *arguments)
    return trial


# -- verdicts ------------------------------------------------------------------------------------


def _includes(
    trial: Trial, law: str, wide: str, narrow: str, kinds: set[str] | None = None
) -> None:
    """Check the properties of `kinds`, given that the place `wide` has every run of `narrow`."""
    for name, seen in trial.findings(narrow).items():
        if kinds is not None and name.removeprefix("my_") not in kinds:
            continue
        if "goes beyond `within`" in str(trial.results[narrow][name]):  # No proof covers that run.
            continue
        if seen in ("found", "raised") and trial.findings(wide).get(name) == "proved":
            trial.breach(law, f"{name}: {wide} proved, {narrow} {seen}")


def _searched(trial: Trial) -> Model:
    """Return the model under `bfs()`, and see to it that the place "bfs" has its results."""
    model = replace(trial.model, strategy="bfs()")
    if model == trial.model:
        trial.results["bfs"] = trial.results["own"]
    if "bfs" not in trial.results:
        trial.results["bfs"] = {}
        trial.check("bfs", model)
    return model


def _by_hand(trial: Trial, prover: str, reads: str) -> None:
    model = trial.model
    proved = [name for name, seen in trial.findings("own").items() if seen == "proved"]
    if model.timing:  # Steps by hand ignore the timing, so only the untimed model is compared.
        faults = {name: value for name, value in model.faults.items() if "pause" not in name}
        model = replace(model, timing={}, faults=faults)
        proved = []
    if not proved:  # An exception or a clock would rule out every proof.
        handlers = {
            name: [
                statement for statement in body if not re.search("raise |now_seconds", statement)
            ]
            for name, body in model.handlers.items()
        }
        model = replace(model, handlers=handlers)
    _report_wrong_proofs(trial, model, prover, reads, *proved)


def _timed_proofs(trial: Trial) -> None:
    if not trial.model.mentions("now_seconds") and "max_depth" not in trial.model.bounds:
        _report_wrong_proofs(trial, trial.model, "timed", "None")


def _report_wrong_proofs(trial: Trial, model: Model, *words: str) -> None:
    trial.put(trial.stage, model)
    if done := trial.call(trial.stage, "by_hand", *words):
        for result in done.results:
            trial.breach("by-hand", result["text"])


def _strategies(trial: Trial, rival: str) -> None:
    models = {"own": trial.model, "bfs": _searched(trial)}
    models["rival"] = replace(trial.model, strategy=rival)
    trial.check("rival", models["rival"])
    _replay(trial, "bfs")
    _replay(trial, "rival")
    if "max_depth" in trial.model.bounds:  # Runs ignore it.
        return
    for narrow, model in models.items():
        # Such a simulation has more faults than the budgets, or ignores the bounds.
        if model.is_simulated and ("calm" in model.strategy or model.bounds):
            continue
        kinds = PREFIX_KINDS if model.is_simulated else None
        for wide in models:
            _includes(trial, "strategies-agree", wide, narrow, kinds)


def _same_model(trial: Trial, *edit: str) -> None:
    model = _searched(trial)
    if set(trial.findings("bfs").values()) - {"open"}:
        trial.check("same", edited(model, edit))
        _includes(trial, "same-model", "same", "bfs")
        _includes(trial, "same-model", "bfs", "same")


def _wider_model(trial: Trial, *edit: str) -> None:
    if not trial.model.kinds & PREFIX_KINDS:
        return
    model = _searched(trial)
    if "found" in trial.findings("bfs").values():
        trial.check("wider", edited(model, edit))
        _includes(trial, "more-runs", "wider", "bfs", PREFIX_KINDS)


def _narrower_model(trial: Trial, *edit: str) -> None:
    model = _searched(trial)
    if "proved" in trial.findings("bfs").values():
        trial.check("narrower", edited(model, edit))
        # A timing can keep a run from going on, which the other kinds would notice.
        kinds = PREFIX_KINDS | FAIR_KINDS if edit == ("timed",) else None
        _includes(trial, "more-runs", "bfs", "narrower", kinds)


def _workers(trial: Trial) -> None:
    if not trial.check("workers", trial.model, "--workers", "2"):
        return
    for name, alone in trial.results["own"].items():
        shared = trial.results["workers"].get(name)
        if not shared or finding(shared) != finding(alone) or shared["run"] != alone["run"]:
            trial.breach("workers-agree", f"{name} has another result with two workers")


def _limit(trial: Trial, option: str, value: str) -> None:
    options = [option, value]
    model = trial.model
    if option != "--for":
        model = model.with_feature("no_limit")
    else:
        options += ["--seed", "1"]
    if not trial.check("limited", model, *options):
        return
    _replay(trial, "limited")
    if "max_depth" not in model.bounds:
        _includes(trial, "strategies-agree", "limited", "own")
        _includes(trial, "strategies-agree", "own", "limited")
    # Under a timing, the count is the sum of several searches.
    if option == "--max-worlds" and model.strategy.startswith(("bfs", "dfs")) and not model.timing:
        for name, result in trial.results["limited"].items():
            states = result["counts"].get("states") or 0
            if states > int(value):
                trial.breach("obeys-limit", f"{name} has {states} states, of at most {value}")


def _graph(trial: Trial) -> None:
    model = trial.model
    if not model.timing and not model.is_simulated:
        trial.call("own", "graph", f"model.py::{model.claims[0].name}", "--max-states", "30")


# -- traces --------------------------------------------------------------------------------------


def _replay(trial: Trial, place: str, law: str = "replays", exactly: bool = True) -> None:
    """Check that each trace in `place` has its own failure, on the other kernel."""
    if not trial.traces(place):
        return
    done = trial.call(place, "replay", "traces", "--json", kernel=trial.model.other_kernel)
    for result in done.results if done else ():
        details = result["details"]
        is_same = has_run(result) and not details.get("other_failure")
        if not is_same or (exactly and not details["as_recorded"]):
            trial.breach(law, result["text"])


def _with_trace(stage: Callable[..., None]) -> Callable[..., None]:
    """Give `stage` the trace of the first property that has one, or skip it."""

    def run(trial: Trial, *arguments: str) -> None:
        traces = trial.traces("own")
        ordered = [path for claim in trial.model.claims for path in traces if claim.name in path]
        if traces:
            stage(trial, (ordered or traces)[0], *arguments)

    return run


def _exports(trial: Trial, trace: str) -> None:
    forms = ["--table", "--html run.html", "--format itf", "--format quint", "--format mermaid"]
    # A run that fails before its nodes have started has no object to export.
    text = (trial.folder / "own" / trace).read_text(encoding="utf-8")
    has_started = "(status) = new" not in text or "\nstart " in text
    if trial.model.has("connect") and has_started:
        forms.append("--format python")
    words = ["show", trace]
    for form in forms:
        words += ["&&", "show", trace, *form.split()]
    trial.call("own", *words)


def _in_time(trial: Trial, trace: str) -> None:
    if trial.model.is_simulated:
        done = trial.call("own", "replay", trace, "--in-time", "--json")
        if done and not has_run(done.results[0]):
            trial.breach("replays", done.results[0]["text"])


def _assumption(trial: Trial, trace: str, place: str = "own") -> None:
    if "assuming" not in trial.model.bounds or trial.model.is_simulated:
        return
    condition = trial.model.bounds["assuming"].removeprefix("lambda world: ")
    done = trial.call(place, "replay", trace, "--json", "--watch", condition)
    if done and "False" in str(done.results[0]["details"]["watches"]):
        trial.breach("obeys-assumption", done.results[0]["text"])


def _update(trial: Trial, place: str, target: str) -> None:
    if trial.call(place, "shrink", "--update", target):
        if len(trial.traces(place)) != 1:
            trial.breach("update-keeps", "it does not leave one trace")
        _replay(trial, place, "update-keeps")


def _harmless_edit(trial: Trial, trace: str, target: str) -> None:
    trial.put("edited", trial.model.with_feature("unread"), trace)
    _replay(trial, "edited", "harmless-edit", exactly=False)
    _update(trial, "edited", trace if target == "file" else "traces")
    for updated in trial.traces("edited"):
        _assumption(trial, updated, "edited")


def _fix(trial: Trial, trace: str, *edit: str) -> None:
    model = edited(trial.model, edit)
    trial.put("fixed", model, trace)
    done = trial.call("fixed", "replay", trace, "--json")
    if not done:
        return
    [result] = done.results
    claims = [claim for claim in model.claims if claim.name == result["name"]]
    if claims and not model.is_simulated and model.bounds.keys() <= {"assuming"}:
        trial.results["fixed"] = {result["name"]: result}
        trial.check("searched", replace(model, strategy="bfs()", claims=claims))
        _includes(trial, "replay-agrees", "searched", "fixed")
        _includes(trial, "replay-agrees", "fixed", "searched")
    details = result["details"]
    has_moved = not details["as_recorded"] and not details.get("other_failure")
    if finding(result) == "found" and has_moved:
        _update(trial, "fixed", trace)


# -- pytest --------------------------------------------------------------------------------------


def _run_pytest(trial: Trial, place: str, checked: str, *paths: str) -> None:
    """Run pytest in `place`, and compare it with the check of the same file in `checked`."""
    options = ["-q", "-rpf", "--assert=plain", f"--happysim-budget={BUDGET}"]
    done = trial.call(place, "pytest", "model.py", *paths, *options)
    if not done:
        return
    for name, result in trial.results.get(checked, {}).items():
        has_passed = re.search(rf"(?m)^PASSED \S*::{name}\b", done.out)
        has_failed = re.search(rf"(?m)^FAILED \S*{name}\b", done.out)
        if finding(result) == "open":
            continue
        if result["status"] == "failed" and has_passed:
            trial.breach("pytest-agrees", f"{name} passes only under pytest")
        if result["status"] == "passed" and has_failed:
            trial.breach("pytest-agrees", f"{name} fails only under pytest")


def _pytest(trial: Trial) -> None:
    _run_pytest(trial, "own", "own", *trial.traces("own"))


def _pytest_twice(trial: Trial, direction: str, *edit: str) -> None:
    """Run pytest before and after `edit`, or its undoing, with one cache and one `.happysim`."""
    changed = edited(trial.model, edit)
    if not trial.check("changed", changed):
        return
    versions = [("own", trial.model), ("changed", changed)]
    if direction == "undo":
        versions.reverse()
    for checked, model in versions:
        trial.put("project", model)
        _run_pytest(trial, "project", checked)


STAGES: dict[str, Callable[..., None]] = {
    "assumption": _with_trace(_assumption),
    "by_hand": _by_hand,
    "exports": _with_trace(_exports),
    "fix": _with_trace(_fix),
    "graph": _graph,
    "harmless_edit": _with_trace(_harmless_edit),
    "in_time": _with_trace(_in_time),
    "limit": _limit,
    "narrower_model": _narrower_model,
    "pytest": _pytest,
    "pytest_twice": _pytest_twice,
    "same_model": _same_model,
    "strategies": _strategies,
    "timed_proofs": _timed_proofs,
    "wider_model": _wider_model,
    "workers": _workers,
}
