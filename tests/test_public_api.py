"""The topic namespaces, the extension points, and module paths that are written as text."""

from __future__ import annotations

import ast
import asyncio
import importlib
import pkgutil
import re
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

import pytest

import happysim
from happysim import faults, networks, objects
from happysim.front.policy_options import load_policies
from happysim.spec.policy import POLICIES

PACKAGE = Path(happysim.__file__).parent


def topics() -> list[ModuleType]:
    """Return the modules beside `happysim` itself from which users import."""
    names = [path.stem for path in PACKAGE.glob("[!_]*.py") if path.stem != "errors"]
    names += ["invariants", "suites"]
    return [importlib.import_module(f"happysim.{name}") for name in names]


def test_the_top_level_has_all_names_of_a_topic_or_none() -> None:
    for topic in topics():
        shared = [
            name
            for name in topic.__all__
            if name in happysim.__all__ and getattr(topic, name) is getattr(happysim, name)
        ]
        assert shared in ([], topic.__all__), topic.__name__


def test_the_top_level_has_every_search_strategy() -> None:
    load_policies()
    ours = {name for name, make in POLICIES.items() if make.__module__.startswith("happysim.")}
    assert {"bfs", "state_sets"} <= ours <= {*happysim.__all__}


def test_the_reference_has_every_public_name(monkeypatch) -> None:
    monkeypatch.syspath_prepend(PACKAGE.parent / "docs")
    pages = importlib.import_module("reference_pages")
    listed = {(name, id(getattr(module, name))) for _, module, name in pages.listed_names()}
    missing = [
        f"{module.__name__}.{name}"
        for module in (happysim, *topics())
        for name in module.__all__
        if (name, id(getattr(module, name))) not in listed
    ]
    assert not missing
    assert {topic.__name__.removeprefix("happysim.") for topic in topics()} <= {*pages.MODULES}


@pytest.mark.parametrize(
    ("topic", "homes"),
    [
        (faults, ("sim.faults", "sim.nemesis")),
        (networks, ("model.link", "model.latency", "model.network", "model.topology")),
        (objects, ("spec.objects", "spec.queue_and_lock", "spec.nondeterministic")),
    ],
)
def test_a_topic_has_every_top_level_name_that_belongs_to_it(topic, homes) -> None:
    prefixes = tuple(f"happysim.{home}" for home in homes)
    modules = {
        name: getattr(getattr(happysim, name), "__module__", "") for name in happysim.__all__
    }
    assert {name for name, home in modules.items() if home.startswith(prefixes)} <= {*topic.__all__}


class Ticker(happysim.Node):
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @happysim.on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.set_timer("tick", seconds=1)


def ticking():
    return happysim.World.of(Ticker("n"))


def test_a_fault_can_be_written_with_public_names_alone() -> None:
    @dataclass(frozen=True)
    class Freeze(faults.Fault):
        def check(self, simulation: faults.FaultTarget) -> None:
            simulation.check_names(["n"], "Freeze")

        def drawn(self, simulation, random):
            return self

        def spares(self, simulation, names):
            return "n" not in names

        def begin(self, simulation: faults.FaultTarget):
            simulation.pause("n")
            return lambda: simulation.resume("n")

    run = happysim.simulate(ticking, faults=[faults.at(2.5, Freeze())], until=10)
    assert run.world["n"].ticks == 2


def test_a_policy_can_be_written_with_public_names_alone(monkeypatch) -> None:
    class Shallow(happysim.Policy):
        def explore(self, scenario, properties, bounds: happysim.Bounds, progress=None):
            return happysim.explore(scenario, *properties, by=happysim.bfs(), max_depth=3)

    def shallow():
        return Shallow()

    monkeypatch.setitem(POLICIES, "shallow", None)
    happysim.register_policy(shallow)
    prop = happysim.always(ticking)(lambda world: world["n"].ticks < 3)
    assert happysim.check(prop, by=POLICIES["shallow"]()).bounds == "depth 3"


@pytest.mark.parametrize("name", ["bfs", "dfs", "portfolio", "uniform"])
def test_a_policy_that_delegates_checks_monitors_too(name) -> None:
    inner = happysim.uniform(1) if name == "uniform" else getattr(happysim, name)()

    class Delegating(happysim.Policy):
        def explore(self, *given):
            return inner.explore(*given)

    @happysim.monitor(ticking)
    class Slow:
        def __call__(self, world, name):
            return world["n"].ticks < 2

    assert happysim.check(Slow, by=Delegating(), max_depth=5).broken


def test_results_and_exceptions_can_be_named() -> None:
    async def waits():
        await asyncio.Event().wait()

    with pytest.raises(happysim.Stuck):
        happysim.run_programs(happysim.program("main", waits))
    result = happysim.linearize(happysim.History(), objects.Register())
    assert type(result) is happysim.Linearization
    assert type(happysim.isolation([])) is happysim.Isolation


def paths_in_text(path: Path) -> list[str]:
    """Return the dotted paths of the package that a source file has in strings."""
    source = path.read_text(encoding="utf-8")
    if path.suffix == ".rs":
        return re.findall(r'"(happysim(?:\.\w+)+)"', source)
    # Few files have such a string, and parsing the others is slow.
    nodes = ast.walk(ast.parse(source)) if re.search(r"""["']happysim\.""", source) else ()
    texts = [each.value for each in nodes if isinstance(each, ast.Constant)]
    found = [each for each in map(str, texts) if re.fullmatch(r"happysim(\.\w+)+", each)]
    return found + [f"happysim.front.{each}" for each in re.findall(r'_loaded\("(.+?)"', source)]


def test_every_module_or_class_that_is_named_in_a_string_is_there() -> None:
    """Such a name is compared with `__module__`, so a stale one fails silently."""
    files = [*PACKAGE.rglob("*.py"), *PACKAGE.glob("kernel/native/src/**/*.rs")]
    names = {name for file in files for name in paths_in_text(file)}
    names -= {"happysim.kernel._native", "happysim.toml"}  # optional; a file
    assert len(names) > 20
    for name in sorted(names):
        found = pkgutil.resolve_name(name)
        home = f"{found.__module__}." if isinstance(found, type) else ""
        assert home + found.__name__ == name
