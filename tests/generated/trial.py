"""One model in one folder: runs commands on it, under the laws that hold for every command."""

from __future__ import annotations

import re
import shlex
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.generated import commands
from tests.generated.model import Model
from tests.generated.write import source

# The default budget of each search, in seconds of counted work.
BUDGET = "0.05"
# A command is cut short after this CPU time.
_CPU_SECONDS = 8
# A command with a time limit of at most a second has ignored it after this CPU time.
_CPU_SECONDS_WITH_LIMIT = 20
# Rejections that the manual announces. They are right only before anything is found.
_DOCUMENTED = re.compile("reduce=True|the initial states of a scenario must")
# The documented error of `isolated`, which only a run can show.
_ALTERED_ANSWER = "was not answered with its operations"
# The documented error of a simulation whose counterexample its assumption rules out.
_RULED_OUT = "cannot obey assuming=, and found a violation"
_CRASHED = re.compile(r"Traceback \(most|bug in happysim|(?i:internal ?error)")
_GAVE_UP = re.compile(r"(?m)^.*(?:not (?:be )?(?:drawn|saved)|run was discarded|did not replay).*")
_INTERNAL_NAME = re.compile(
    r".{0,80}(?:\b(?:awaiting|call_numbers|Answer|NodeCall|Failure)\b|\((?:answer|remote)\)).*"
)
# A strategy with runs has ended without saying that it made any, and no limit has ended it.
_NO_RUNS = "no violation was found; not proved, because a handler reads its clock)"

Result = dict[str, Any]


@dataclass(frozen=True)
class Breach:
    law: str
    stage: str
    detail: str

    @property
    def signature(self) -> str:
        """A text that most breaches with one cause share."""
        detail = re.sub(r"\S+\.trace|my_\w+|\d+|\b[abc]\b|never .*", "_", self.detail)
        return f"{self.law}: {detail[:60]}"

    def __str__(self) -> str:
        return f"{self.law} [{self.stage}] {self.detail}"


@dataclass(frozen=True)
class Call:
    stage: str
    command: str
    cpu_seconds: float
    is_cut_short: bool


def finding(result: Result) -> str:
    """Return "found" for a run, "proved" if there is none, "raised", or "open"."""
    kind = (result["verdict"] or {}).get("kind")
    if result["status"] == "error" or kind not in ("holds", "broken"):
        return "open"
    if kind == "broken" and " raised " in result["text"]:
        return "raised"
    with_run = "holds" if result["name"] == "my_reachable" else "broken"
    return "found" if kind == with_run else "proved"


def has_run(result: Result) -> bool:
    return finding(result) in ("found", "raised")


class Trial:
    """Each variant of the model has a subfolder, its *place*. `log.txt` has all commands."""

    def __init__(self, model: Model, folder: Path) -> None:
        self.model = model
        self.folder = folder
        self.stage = "check"
        self.breaches: list[Breach] = []
        self.calls: list[Call] = []
        self.has_skipped_stages = False
        # By place, and then by the name of the property.
        self.results: dict[str, dict[str, Result]] = {}
        shutil.rmtree(folder, ignore_errors=True)

    @property
    def cpu_seconds(self) -> float:
        return sum(call.cpu_seconds for call in self.calls)

    def breach(self, law: str, detail: str) -> None:
        self.breaches.append(Breach(law, self.stage, detail.strip()[:400]))

    def findings(self, place: str) -> dict[str, str]:
        return {name: finding(result) for name, result in self.results.get(place, {}).items()}

    def put(self, place: str, model: Model, trace: str = "") -> None:
        """Write `model` to `place`, and copy `trace` there from the first check."""
        folder = self.folder / place
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "model.py").write_text(source(model), encoding="utf-8")
        # It hides the settings of any project around the folder.
        (folder / "pytest.ini").write_text("[pytest]\n", encoding="utf-8")
        if trace:
            (folder / trace).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.folder / "own" / trace, folder / trace)

    def traces(self, place: str) -> list[str]:
        folder = self.folder / place
        return sorted(str(path.relative_to(folder)) for path in folder.glob("traces/*/*.trace"))

    def call(self, place: str, *words: str, kernel: str = "") -> commands.Outcome | None:
        """Run a command in `place`. Return None if it gives no answer."""
        kernel = kernel or self.model.kernel
        has_limit = "--seconds" in words or "--for" in words
        seconds = _CPU_SECONDS_WITH_LIMIT if has_limit else _CPU_SECONDS
        done = commands.run(self.folder / place, words, kernel, seconds)
        self.calls.append(Call(self.stage, words[0], round(done.cpu_seconds, 3), done.is_cut_short))
        text = done.err if "--json" in words or "--format" in words else done.out + done.err
        with (self.folder / "log.txt").open("a", encoding="utf-8") as log:
            log.write(f"$ [{place}, {kernel}] {shlex.join(words)} -> {done.code}\n{text}\n")
        has_waits = isinstance(self.model, Model) and self.model.has("waits")
        if has_waits and (name := _INTERNAL_NAME.search(done.out + done.err)):
            self.breach("own-names", name[0])
        if done.is_cut_short:
            if has_limit:
                self.breach("obeys-limit", f"it still ran after {seconds} CPU seconds")
            return None
        return done if self._has_answered(words[0], done.code, text) else None

    def _has_answered(self, command: str, code: int, text: str) -> bool:
        if command == "pytest":
            errors = re.findall(r"(?m)^(?:E +|FAILED .* - )(happysim\.[\w.]+: .*)", text)
        else:
            errors = re.findall(r"(?m)^happysim: (.*)", text)
        error = errors[0] if errors else text.strip().rpartition("\n")[2]
        if _CRASHED.search(text) or code not in (0, 1, 2, 3):
            exceptions = re.findall(r"(?m)^[\w.]+Error\b.*", text)
            self.breach("no-crash", exceptions[-1] if exceptions else f"{code}: {error}")
            return False
        if code != 2 and not errors:
            if gave_up := _GAVE_UP.search(text):
                self.breach("finishes", gave_up[0])
            return True
        if self.model.byzantine and _ALTERED_ANSWER in error:
            return False
        if "assuming" in self.model.bounds and _RULED_OUT in error:
            return False
        if command not in ("check", "pytest") or "shrinking the counterexample" in text:
            self.breach("rejects-early", error)
        elif not _DOCUMENTED.search(error):
            self.breach("accepts-legal", error)
        return False

    def check(self, place: str, model: Model, *options: str) -> bool:
        """Check `model`, which also shrinks, draws and saves. Return whether it has answered."""
        self.put(place, model)
        words = ["check", "model.py", "--json", "-v", "--save", "traces", "--budget", BUDGET]
        has_tables = not model.strategy.startswith(("smt", "state_sets"))
        if model.has("coverage") and has_tables and "--for" not in options:
            words.append("--coverage")
        done = self.call(place, *words, *options, kernel=model.kernel)
        if done is None:
            return False
        self.results[place] = {result["name"]: result for result in done.results}
        for result in done.results:
            if has_run(result) and not result["trace"]:
                self.breach("finishes", f"no trace for {result['text']}")
            if _NO_RUNS in result["text"] and result["name"] != "my_recovers":
                self.breach("makes-runs", result["text"])
            if result["status"] == "failed" and done.code != 1:
                self.breach("status-agrees", f"the exit code is {done.code} after a failure")
        self._check_statuses(model, self.results[place])
        return True

    def _check_statuses(self, model: Model, results: dict[str, Result]) -> None:
        has_raised = any(finding(result) == "raised" for result in results.values())
        for claim in model.claims:
            result = results.get(claim.name)
            if result is None:
                self.breach("status-agrees", f"{claim.name} has no result")
            elif finding(result) != "open" and not has_raised:
                wants_run = claim.must_break or claim.kind == "reachable"
                if (result["status"] == "failed") != (has_run(result) != wants_run):
                    self.breach("status-agrees", f"{result['status']}: {result['text']}")
