"""Counts the changes after which pytest would wrongly report a cached pass.

    python -m benchmarks.quality.stale_passes [FOLDER] [--mutants 200] [--changes 30]

The mutants are in lines that a short search has run, in the shipped protocols and in the designs
of FOLDER. Each one's key is compared with that of the original, in another process.

The other changes are made to one project, through data, settings, fixtures, patches and libraries.
Before each, an unchanged session of pytest must be cached, and the session after it must not be.
"""

from __future__ import annotations

import argparse
import importlib
import os
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import chain, zip_longest
from pathlib import Path
from string import Template
from types import FrameType
from typing import Any, NamedTuple

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from happysim import Property, explore, uniform
from happysim.front.commands.mutate.forking import Job, run_forked
from happysim.front.commands.mutate.loading import substitute
from happysim.front.commands.mutate.mutants import Mutant, mutants, shuffled
from happysim.front.plugin.ci import CI_VARIABLES
from happysim.search.search_key import CannotKey, key_of
from happysim.spec.declarations.discovery import stated_in

# A mutant may never return from its scenario.
CHILD_SECONDS = 20

# -- mutants -------------------------------------------------------------------------------------


class Trial(NamedTuple):
    module: str
    original_key: str
    file: Path
    mutant: Mutant


def in_child(work: Callable[..., Any], *arguments: object) -> Any:
    """Return `work(*arguments)` from a new process, or None if it has failed."""
    (outcome,) = run_forked(iter([Job(None, work, arguments, CHILD_SECONDS)]), 1)
    return outcome.result


def first_search(module: str) -> list[Property]:
    stated = [prop for _, prop in stated_in(importlib.import_module(module))]
    return [prop for prop in stated if prop.scenario == stated[0].scenario]


def key_in(module: str, file: Path | None = None, source: str = "") -> str:
    """Return the key of the first search of `module`, with `source` in `file`, or "" for none."""
    if file is not None:
        substitute(file, source)
    properties = first_search(module)
    try:
        return key_of(properties[0].scenario, properties).digest
    except CannotKey:
        return ""


def lines_run(module: str) -> dict[str, set[int]]:
    """Return the lines of `module` and of the protocols that a short search runs, by file."""
    properties = first_search(module)
    scenario = properties[0].scenario
    invariants = [prop for prop in properties if prop.sort.name == "ALWAYS"]
    places = (str(sys.modules[module].__file__), str(ROOT / "happysim" / "protocols"))
    lines: dict[str, set[int]] = {}

    def trace(frame: FrameType, event: str, _: object) -> Any:
        # The code that creates the initial states is not run by the search.
        if frame.f_code is scenario.function.__code__:
            building.append(event != "return")
            return trace
        if building[-1] or not frame.f_code.co_filename.startswith(places):
            return None
        if event == "line":
            lines.setdefault(frame.f_code.co_filename, set()).add(frame.f_lineno)
        return trace

    building = [False]
    sys.settrace(trace)
    _ = explore(scenario, *invariants, by=uniform(runs=10, seed=0), seconds=2)
    sys.settrace(None)
    return lines


def trials_of(module: str) -> Iterator[Trial]:
    """Yield the mutants of the code that the first search of `module` runs, in a random order."""
    key = in_child(key_in, module)
    if not key or in_child(key_in, module) != key:
        sys.exit(f"{module}: the unchanged search would not be cached")
    files = {}
    by_file = in_child(lines_run, module)
    if not by_file:
        sys.exit(f"{module}: a short search has failed, or has run none of its code")
    for path, lines in by_file.items():
        for mutant in mutants(Path(path).read_text(), assignments=True):
            if mutant.line in lines and not mutant.on_import:
                files[mutant] = Path(path)
    for mutant in shuffled(list(files), seed=0):
        yield Trial(module, key, files[mutant], mutant)


def stale_mutants(modules: list[str], count: int) -> int:
    """Try `count` mutants, from each of `modules` in turn. Return how many keep their key."""
    outcomes: Counter[str] = Counter()
    in_turn = chain.from_iterable(zip_longest(*map(trials_of, modules[:count])))
    for trial in filter(None, in_turn):
        source = trial.mutant.source(trial.file.read_text())
        key = in_child(key_in, trial.module, trial.file, source)
        if key == trial.original_key:
            outcomes["same"] += 1
            print(f"STALE {trial.module}: {trial.file.name}: {trial.mutant.name}")
        elif key:
            outcomes["other"] += 1
        elif key is not None:  # A mutant whose scenario raises does not count.
            outcomes["none"] += 1
        if outcomes.total() == count:
            break
    print(
        f"{outcomes.total()} mutants in {len(modules[:count])} searches: {outcomes['same']} keep "
        f"their key, {outcomes['other']} get another, and {outcomes['none']} get none"
    )
    return outcomes["same"]


# -- other changes -------------------------------------------------------------------------------

# Each `$name` is 1 at first, and becomes 2 in the change of that name.
PROJECT = {
    "faults.toml": "drops = $faults_from_settings",
    "step.txt": "$file_read_at_import",
    "table.json": '{"steps": [{"size": $nested_json}]}',
    "start.txt": "$file_read_by_scenario",
    "late.py": "STEP = $module_imported_by_handler",
    "environment": "AT_IMPORT=$variable_at_import AT_CALL=$variable_at_call",
    "pytest.ini": """
[pytest]
pythonpath = . site-packages
addopts = --happysim-budget 0.$budget --step $command_line_option
filterwarnings = error:number $warning_filter
""",
    "site-packages/steps/size.txt": "$library_data",
    "site-packages/steps_base.py": "def base(): return $dependency_of_library",
    "site-packages/steps/__init__.py": """
import pathlib, steps_base
SIZE = int(pathlib.Path(__file__).with_name("size.txt").read_text())
LIMIT = 0
_options = {}

def configure(**options): _options.update(options)
def _inner(): return 0
def step(): return $library_code + SIZE + LIMIT + _options["size"] + _inner() + steps_base.base()
""",
    "conftest.py": """
import builtins, decimal, math
from unittest import mock
import counter, happysim, pytest, steps

def pytest_addoption(parser):
    parser.addoption("--step", type=int)

@pytest.fixture
def limit():
    return -$fixture_in_property

@pytest.fixture
def first():
    return $fixture_in_scenario

@pytest.fixture(autouse=True)
def settings(monkeypatch, request):
    monkeypatch.setattr(counter, "OPTION", request.config.getoption("step"))
    monkeypatch.setattr(counter, "PATCHED", $patched_global)
    monkeypatch.setattr(counter.Settings, "shared", $patched_class_attribute)
    monkeypatch.setattr(counter.Counter, "extra", lambda self: $patched_method)
    monkeypatch.setattr(counter.sized, "__defaults__", ($patched_default,))
    monkeypatch.setattr(counter, "MOCKED", mock.Mock(size=$mock_attribute))
    monkeypatch.setitem(counter.REGISTRY, "step", lambda: $registry_entry)
    monkeypatch.setattr(steps, "LIMIT", $patched_library_constant)
    monkeypatch.setattr(steps, "_inner", lambda: $patched_library_function)
    monkeypatch.setattr(math, "tau", $patched_python_constant)
    monkeypatch.setattr(builtins, "oct", lambda number: $patched_builtin)
    monkeypatch.setattr(happysim.Host, "broadcast", lambda *_: $patched_happysim)
    steps.configure(size=$library_setting)
    counter.settings().own = $cached_settings_object
    counter.CONTEXT.set($context_variable)
    with decimal.localcontext(prec=1$decimal_context):
        yield
""",
    "counter.py": """
import contextvars, decimal, functools, json, math, os, pathlib
import steps
from happysim import Node, action

FROM_FILE = int(pathlib.Path("step.txt").read_text())
TABLE = json.loads(pathlib.Path("table.json").read_text())
FROM_ENVIRONMENT = int(os.environ["AT_IMPORT"])
CONTEXT = contextvars.ContextVar("step")
OPTION = PATCHED = MOCKED = None
REGISTRY = {}

class Settings:
    shared = 0

@functools.cache
def settings(): return Settings()
def sized(size=0): return size

class Counter(Node):
    count: int = 0

    def extra(self): return 0

    @action(when=lambda self: self.count < 200)
    def add(self, host):
        import late
        self.count += FROM_FILE + TABLE["steps"][0]["size"] + late.STEP + steps.step()
        self.count += FROM_ENVIRONMENT + int(os.getenv("AT_CALL")) + OPTION + PATCHED + MOCKED.size
        self.count += settings().shared + settings().own + self.extra() + sized() + CONTEXT.get()
        self.count += REGISTRY["step"]() + math.tau + oct(0) + host.broadcast(None)
        self.count += len(str(decimal.Decimal(1) / 3))
""",
    "test_counter.py": """
import pathlib, tomllib
from counter import Counter
from happysim import Faults, World, always
from happysim.testing import verify

def pair(first):
    second = int(pathlib.Path("start.txt").read_text())
    faults = Faults(**tomllib.loads(pathlib.Path("faults.toml").read_text()))
    return World.of(Counter("a", count=first), Counter("b", count=second), faults=faults)

def test_counts(first, limit):
    @always(pair, first=first)
    def above_limit(world):
        return world["a"].count > limit
    verify(above_limit)
""",
}


def is_cached(folder: Path, values: dict[str, int]) -> bool:
    """Bring the project in `folder` up to `values`, and return whether pytest reuses its pass."""
    for name, template in PROJECT.items():
        file = folder / name
        text = Template(template).substitute(values)
        if not file.exists() or file.read_text() != text:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
    environment = {name: value for name, value in os.environ.items() if name not in CI_VARIABLES}
    environment.update(pair.split("=") for pair in (folder / "environment").read_text().split())
    command = [sys.executable, "-B", "-m", "pytest", "-q", "test_counter.py"]
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    if done.returncode:
        sys.exit(done.stdout + done.stderr)
    return "cached" in done.stdout


def stale_changes(count: int) -> int:
    """Make the first `count` changes to the project. Return how many get a cached pass."""
    values = dict.fromkeys(Template("\n".join(PROJECT.values())).get_identifiers(), 1)
    changes = list(values)[:count]
    stale = 0
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        is_cached(folder, values)
        for change in changes:
            if not is_cached(folder, values):
                sys.exit(f"before {change}: the unchanged session is not cached")
            values[change] = 2
            if is_cached(folder, values):
                stale += 1
                print(f"STALE {change}")
    print(f"{len(changes)} other changes: {stale} get a cached pass")
    return stale


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path, help="of files with nodes and properties")
    parser.add_argument("--mutants", type=int, default=200)
    parser.add_argument("--changes", type=int, default=30)
    options = parse(parser, small="--mutants 1 --changes 1")

    modules = []
    if options.folder:
        sys.path.insert(0, str(options.folder.resolve()))
        files = sorted(options.folder.glob("*.py"))
        modules = [file.stem for file in files if "World.of(" in file.read_text()]
        if not modules:
            parser.error(f"{options.folder} has no Python file with a scenario")
    for file in sorted(ROOT.glob("properties/*/safety.py")):
        modules.append(f"properties.{file.parent.name}.safety")

    stale = 0
    if options.mutants:
        stale += stale_mutants(modules, options.mutants)
    if options.changes:
        stale += stale_changes(options.changes)
    return int(stale > 0)


if __name__ == "__main__":
    sys.exit(main())
