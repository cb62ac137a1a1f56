"""The import rules of docs/design.md: which layers of the package may import which others."""

from __future__ import annotations

import ast
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

from tests.lint.sources import parse_parts_with

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = "happysim"

# The layers that make up a world. Each may import those after it.
BASE = ("content", "sandbox", "_files", "errors")
WORLDS = ("worlds", "step", "model", *BASE)
# Layer -> the layers that it may import, itself included. `kernel` is a leaf.
ARROWS = {
    "kernel": {"kernel"},
    "errors": set(),
    "_command_start": set(),
    "_files": {"errors"},
    "_alias": set(),
    "_lazy": {"content", "sandbox"},
    "_wrong_imports": {"content"},
    "sandbox": {"sandbox", "errors", "kernel"},
    "content": {*BASE, "kernel"},
    "model": {"model", *BASE},
    "step": {"step", "model", *BASE},
    "worlds": {*WORLDS},
    "spec": {"spec", *WORLDS, "kernel"},
    "cluster": {"cluster", *BASE, "kernel"},
    "search": {"search", "cluster", "spec", *WORLDS, "kernel"},
    "runner": {"runner", "search", "cluster", "spec", *WORLDS, "kernel"},
    "sim": {"sim", "cluster", "spec", *WORLDS},
    "trace": {"trace", "smt", "search", "sim", "spec", *WORLDS},
    "histories": {"histories", "spec", *WORLDS},
    "conformance": {"conformance", "histories", "trace", "search", "spec", *WORLDS},
    "smt": {"smt", "search", "spec", *WORLDS},
    "real": {"real", "sim", *WORLDS},
    "protocols": {"protocols", "model", "content", "errors"},
    "programs": {"programs", "model", *BASE},
    "external": {"external", "model", *BASE},
    "invariants": {"invariants", "spec", *WORLDS},
    "suites": {
        "suites",
        "kernel",
        "invariants",
        "programs",
        "protocols",
        "smt",
        "search",
        "sim",
        "spec",
        *WORLDS,
        "_lazy",
    },
    # The topic namespaces only re-export.
    "clients": {"model"},
    "faults": {"sim", "model"},
    "logs": {"conformance"},
    "networks": {"model"},
    "notes": {"spec", "model"},
    "proofs": {"search", "spec"},
    "strategies": {"front"},
    "steps": {"worlds"},
    "testing": {"front", "spec", "worlds", "content", "errors"},
    "objects": {"spec"},
    "rpc": {"programs"},
    "sans_io": {"model"},
    "specifications": {"spec", "content"},
    "front": {
        "front",
        "conformance",
        "histories",
        "programs",
        "trace",
        "smt",
        "runner",
        "search",
        "sim",
        "spec",
        *WORLDS,
        "kernel",
        "_lazy",
        "_command_start",
    },
}
# Inside these layers, each module or sub-package imports only those in earlier rows. A module that
# is listed apart from its sub-package, as `runs.sampler`, has that row instead.
ORDERS = {
    "sandbox": [
        "annotations error_marks function_marks installation itertools_state own_definitions "
        "panics place_names windows_handles",
        "class_cache clock_log cpython descriptors determinism elf_imports entropy_log forking "
        "imported_ahead log_text other_tools ownership poll_listeners today",
        "exits lazy_imports loaded_sources name_uses uninterrupted",
        "footprint",
        "older_threads",
        "patching waits",
        "intercept internal_errors",
        "debugger finalizers source_files sqlite_guard text_hashes",
        "log_files open_files",
        "real_files saved_values",
        "current_handler code_observer output reachable_code stacks",
        "direct_set_reads",
        "instruction_watch",
        "set_reads",
        "cap early_bindings",
        "watchdog",
        "logged_imports outside_reads rejecting_sandbox virtual_system",
        "value_summaries",
        "cached_results recorders standard_settings",
        "library_places",
        "named_places tripwire",
        "state_versions",
        "suspect_state",
        "hidden_state type_calls signals",
    ],
    "programs": [
        "comprehensions horizon library",
        "compiled_writes config errors fidelity frames packets pending_event",
        "scheduler uncaught dropped_coroutines",
        "heap internal_errors server_engine tasks",
        "between_callbacks caught_assertions clock driver_outside_program unseen_states",
        "threads timers",
        "additional_loop",
        "loop",
        "net",
        "http_clients shims",
        "libraries",
        "compiled_code_guard",
        "states",
        "observing",
        "servers",
        "schedulers",
        "program",
        "server",
    ],
    "search": [
        "half_made_updates",
        "constrained_crashes engines evaluation_journal outside_bound run_checker search_key "
        "state_limits unreachable_states "
        "liveness.monitor_state programs.strand_schedulers runs.call_cost stages.coverage "
        "stages.initial_states timing.differences timing.validation",
        "schedule convergence.check stages.option_notes",
        "property_checker",
        "checked_search checkpoint convergence",
        "vacuity",
        "runs",
        "by_field guided zones programs.live_walk programs.run_script",
        "exhaustive shrinking vacuity.sample vacuity.users_bound",
        "state_sets",
        "turn_loop",
        "runs.sampler",
        "interleaved",
        "liveness",
        "runs.random_runs timing.liveness timing.plans timing.steps",
        "strategies liveness.validation",
        "validation runs.mixed_runs",
        "programs interleaved.interleaving shrinking.other_failures",
        "verdict_run strategies.portfolio strategies.short",
        "half_made_verdicts timing",
        "jobs liveness.endless_actions runs.picked_runs",
        "stages",
        "explore",
        "check programs.until_raised stages.hangs "
        "shrinking.delta_debugger shrinking.shortest shrinking.shrink shrinking.untimed",
    ],
    "sim": [
        "lost_messages runtime timeout_check",
        "faults first_clocks run_coverage step_checker summary",
        "given_times nemesis",
        "controls declared_faults",
        "run_checks startup",
        "simulation",
        "loss_recording lasting_faults long_timers",
        "error_counterexample liveness replay",
        "overtime single_run",
        "run_series",
        "simulated_strategy",
        "scripted simulate missed_goals swarm",
        "adversary validation",
    ],
    "trace": [
        "changes message_origins needs",
        "file render",
        "divergence export shared_search timed whole_scenario_search",
        "equal_search explanation saved_failure saved_steps weaker_scenario",
        "bug_search minimize same_run",
        "replayed",
        "legacy_replays minimality moved_items needed_faults pass_doubts",
        "replay",
        "update",
    ],
    "histories": ["recording", "fields", "formats", "calls", "files", "check", "render"],
    "front": [
        "manual options reporting wrong_commands",
        "debugging discovery hypothesis_strategies policy_options web",
        "long_checks reproduction saved_runs",
        "known_failures",
        "findings saved_violations",
        "verification",
        "commands",
        "cli plugin",
        "pytest_plugin",
    ],
}
# Allowed lazy imports of a higher layer or module, for names that the higher one implements.
OFFERED = {
    ("happysim.front.commands.hosted_traces", "happysim.front.plugin.drawn_runs"),
    ("happysim.front.reporting.counterexamples", "happysim.front.debugging.step_notes"),
    ("happysim.front.reporting.explanations", "happysim.front.debugging.output_tap"),
    ("happysim.front.commands.hosted_traces", "happysim.front.plugin.property_host"),
    ("happysim.front.commands.hosted_traces", "happysim.front.plugin.verify_host"),
    ("happysim.front.commands.try_app.options", "happysim.front.commands.try_app.command"),
    (
        "happysim.programs.schedulers.search.control",
        "happysim.programs.schedulers.search.step_captions",
    ),
    ("happysim.model.node", "happysim.model.waiting.nodes"),
    ("happysim.spec.property", "happysim.spec.linearizable"),
    ("happysim.spec.determinism.scenario_sandbox", "happysim.programs.servers.scenario_guard"),
    ("happysim.suites.crdts.sample", "happysim.cluster.job_pool"),
    ("happysim.suites.crdts.suite", "happysim.front.hypothesis_strategies"),
    ("happysim.search.stages.beyond_bound", "happysim.search.shrinking.shrink"),
    ("happysim.search.check", "happysim.runner.python_check"),
    ("happysim.search.programs.adversarial", "happysim.sim.adversary.program_runs"),
    ("happysim.search.stages.endless_runs", "happysim.sim.missed_goals"),
    ("happysim.search.timing.searches", "happysim.sim.adversary.runs"),
    ("happysim.search.shrinking.shrink", "happysim.trace.timed.shrink"),
    ("happysim.search.validation", "happysim.sim.validation"),
    ("happysim.worlds.client_history.history", "happysim.histories.files"),
}
# The extensions, with their parts in other layers. All else is the core, which imports them only
# inside a function, once a scenario or a command needs them.
EXTENSIONS = (
    *("programs", "rpc", "suites.server_lock", "front.plugin.every_order"),
    *("front.commands.try_app", "front.commands.doctor"),
    *("histories", "front.commands.history", "front.web.history_page"),
    *("conformance", "logs", "front.commands.log"),
    *("real", "external"),
)
# These serve the traces of all pytest tests.
CORE_IN_EXTENSIONS = ("front.plugin.every_order.replay_host", "front.plugin.every_order.traces")
# Only `front` may import these: the test runner, command line, terminal and browser.
FRONT_ONLY = {
    "argparse",
    "click",
    "hypothesis",
    "pytest",
    "rich",
    "starlette",
    "uvicorn",
    "webbrowser",
}
# This part of rich only measures text.
TEXT_WIDTHS = "rich.cells"
# Optional, or slow to load: these may be imported where they are needed, inside a function.
OPTIONAL = {
    "cloudpickle",
    "distributed",
    "hypothesis",
    "matplotlib",
    "python_calamine",
    "rich",
    "z3",
    f"{PACKAGE}.front.web.explorer_server",
    f"{PACKAGE}.kernel._native",
}
# Parts that a small check does not need. A function may import them, but only along the arrows, and
# never one that runs inside a user's step, where the sandbox would see the import.
DEFERRED = tuple(
    f"{PACKAGE}.{each}."
    for each in (
        *("front.reporting.plain_console", "sim", "smt", "trace.timed"),
        "search.exhaustive.distributed",
        *("cluster.job_pool", "runner.long_check", "runner.running_jobs"),
        "front.plugin.long_session",
        "trace.explanation",
        *("cluster.dask_workers", "front.findings", "front.commands.check_findings"),
        *("search.stages.beyond_bound", "search.state_sets", "search.timing"),
        *("search.liveness.endless_actions", "search.stages.retried_writes"),
        "search.stages.history_doubts",
        "spec.wait_cycles",
        *("model.waiting", "worlds.real_steps", "front.reporting.growing_waits"),
        "spec.remote_operations",
    )
)
FUNCTIONS = ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda
REMEDY = (
    "Move the code, or what both sides need, into a layer that both may import; or let the caller "
    "pass it in. docs/design.md says what each layer is for."
)


@dataclass(frozen=True)
class Import:
    """One imported module, by absolute name. `is_call` says that `import_module` imports it."""

    module: str
    line: int
    in_function: bool
    typing_only: bool
    is_call: bool = False


def modules_of(root: Path) -> dict[str, Path]:
    """Return every module of the package under `root`, by absolute name."""
    files = {}
    for path in sorted((root / PACKAGE).rglob("*.py")):
        if "alias" in path.parts:
            continue  # another name of the façade
        parts = path.relative_to(root).with_suffix("").parts
        files[".".join(parts[:-1] if parts[-1] == "__init__" else parts)] = path
    return files


def imports_of(source: str, name: str, known: Collection[str], is_package: bool) -> list[Import]:
    """Return the imports of module `name`, at any depth.

    `from a import b` counts as `a.b` if that is one of the `known` modules, and otherwise as `a`.
    """
    found: list[Import] = []
    has_calls = "import_module" in source

    def visit(node: ast.AST, in_function: bool, typing_only: bool) -> None:
        if isinstance(node, ast.Import | ast.ImportFrom):
            for module in imported_modules(node, name, known, is_package):
                found.append(Import(module, node.lineno, in_function, typing_only))
        elif isinstance(node, ast.If) and ast.unparse(node.test).endswith("TYPE_CHECKING"):
            for child in node.body:
                visit(child, in_function, True)
            for child in node.orelse:
                visit(child, in_function, typing_only)
        elif module := module_in_call(node):
            found.append(Import(module, node.lineno, in_function, typing_only, is_call=True))
        else:
            inside = in_function or isinstance(node, FUNCTIONS)
            for child in ast.iter_child_nodes(node) if has_calls else blocks_in(node):
                visit(child, inside, typing_only)

    visit(parse_parts_with(re.compile("import"), source), False, False)
    return found


def blocks_in(node: ast.AST) -> list[ast.AST]:
    """Return the children of `node` that can contain statements."""
    names = "body", "handlers", "orelse", "finalbody", "cases"
    return [child for name in names for child in getattr(node, name, ())]


def module_in_call(node: ast.AST) -> str:
    """Return the module of this package that `node` names if it calls `import_module`, or ""."""
    match node:
        case ast.Call(
            func=ast.Name("import_module") | ast.Attribute(attr="import_module"),
            args=[ast.Constant(str(module)), *_],
        ) if module.split(".")[0] == PACKAGE:
            return module
    return ""


def imported_modules(
    node: ast.Import | ast.ImportFrom, name: str, known: Collection[str], is_package: bool
) -> Iterator[str]:
    if isinstance(node, ast.Import):
        yield from (alias.name for alias in node.names)
        return
    base = node.module or ""
    if node.level:
        # One dot is the package that holds the module; each further dot is one folder up.
        up = node.level - 1 if is_package else node.level
        parts = name.split(".")
        base = ".".join(parts[: len(parts) - up] + ([node.module] if node.module else []))
    for alias in node.names:
        inner = f"{base}.{alias.name}"
        yield inner if inner in known or inner in OPTIONAL else base


def layer_of(module: str) -> str:
    """Return the layer of `module`. The façade is a layer of its own."""
    if module == PACKAGE:
        return "façade"
    folder = module.split(".")[1]
    return "front" if folder == "__main__" else folder


def broken_rules(name: str, imports: list[Import]) -> list[str]:
    """Return the line, import and rule of each violation among the imports of module `name`."""
    layer = layer_of(name)
    if layer != "façade" and layer not in ARROWS:
        return [f"1: {name} is in no layer; rule: the layers are {', '.join(ARROWS)}"]
    broken = []
    for found in imports:
        if found.in_function and (name, found.module) in OFFERED:
            continue
        inside = found.module.split(".")[0] == PACKAGE
        target = layer_of(found.module) if inside else found.module
        arrow = f"{found.line}: {layer} -> {target} ({found.module})"
        if inside and layer != "façade" and target not in ARROWS[layer]:
            allowed = ", ".join(sorted(ARROWS[layer]))
            broken.append(f"{arrow}; rule: {layer} may import {allowed}")
        is_front_end = found.module.split(".")[0] in FRONT_ONLY and found.module != TEXT_WIDTHS
        if layer != "front" and is_front_end:
            broken.append(f"{arrow}; rule: only front may import it")
        if found.in_function and not (is_deferred(found) or is_optional(found.module)):
            broken.append(f"{arrow}; rule: imports stand at the top of the file, not in a function")
    return broken


def against_the_order(name: str, imports: list[Import]) -> list[str]:
    """Return the imports of module `name` that go the wrong way inside its own layer."""
    _, layer, part, *_ = *name.split("."), "", ""
    if layer not in ORDERS or not part:
        return []
    rank = {each: row for row, parts in enumerate(ORDERS[layer]) for each in parts.split()}
    if part not in rank:
        return [f"1: {name} has no place in its layer; add {part} to ORDERS[{layer!r}]"]
    inside = [each for each in imports if each.module.startswith(f"{PACKAGE}.{layer}.")]
    inside = [each for each in inside if not (each.in_function and (name, each.module) in OFFERED)]
    place = place_of(name, rank)
    broken = []
    for found in inside:
        target = place_of(found.module, rank)
        # Modules of one sub-package may share a row.
        last_row = rank[place] if target.split(".")[0] == part else rank[place] - 1
        if rank.get(target, -1) > last_row:
            rule = f"{place} may import only earlier rows of ORDERS"
            broken.append(f"{found.line}: {place} -> {target}; rule: {rule}")
    return broken


def place_of(module: str, listed: Collection[str]) -> str:
    """Return the name by which `module` is `listed` in the order of its layer."""
    inner = module.split(".")[2:]
    own = ".".join(inner)
    return own if own in listed else inner[0]


def extensions_in_the_core(name: str, imports: list[Import]) -> list[str]:
    """Return the imports of extensions that run whenever module `name` of the core is loaded."""
    return [
        f"{each.line}: {each.module}; rule: the core imports an extension only when it is needed"
        for each in imports
        if is_extension(each.module)
        and not (is_extension(name) or each.in_function or each.typing_only)
    ]


def is_extension(module: str) -> bool:
    inner = module.removeprefix(f"{PACKAGE}.")
    is_inside = any(f"{inner}.".startswith(f"{each}.") for each in EXTENSIONS)
    return inner != module and is_inside and inner not in CORE_IN_EXTENSIONS


def is_deferred(found: Import) -> bool:
    return found.is_call or f"{found.module}.".startswith(DEFERRED)


def is_optional(module: str) -> bool:
    return any(module == name or module.startswith(f"{name}.") for name in OPTIONAL)


def find_cycle(imports: dict[str, list[Import]], typing_too: bool = False) -> list[str]:
    """Return a cycle of modules that import each other at load time, or an empty list.

    Imports inside functions or for the type checker do not run at load time. With `typing_too`,
    those for the type checker count anyway. A call of `import_module` always counts, as does an
    import of `DEFERRED`: they may defer a slow import, but not hide a cycle.
    """
    graph = {
        name: [
            found.module
            for found in sorted(list_, key=lambda found: found.module)
            if found.module in imports
            and (is_deferred(found) or not found.in_function)
            and (name, found.module) not in OFFERED
            and (typing_too or not found.typing_only)
        ]
        for name, list_ in sorted(imports.items())
    }
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        # graphlib walks from an imported module to its importer.
        return list(reversed(error.args[1]))
    return []


MODULES = modules_of(ROOT)


@cache
def imports_of_file(name: str, path: Path) -> list[Import]:
    source = path.read_text(encoding="utf-8")
    return imports_of(source, name, MODULES, is_package=path.name == "__init__.py")


@pytest.mark.parametrize("rule", [broken_rules, against_the_order, extensions_in_the_core])
def test_imports_follow_the_arrows(rule) -> None:
    broken = [
        f"{path.relative_to(ROOT).as_posix()}:{line}"
        for name, path in MODULES.items()
        for line in rule(name, imports_of_file(name, path))
    ]
    assert MODULES
    assert not broken, "\n".join([*broken, REMEDY])


def test_every_package_has_a_description() -> None:
    packages = [path for path in MODULES.values() if path.name == "__init__.py"]
    assert not [path for path in packages if not ast.get_docstring(ast.parse(path.read_bytes()))]


@pytest.mark.parametrize(
    ("name", "imported", "is_allowed"),
    [
        ("programs.shims.files", "programs.net.sockets", True),
        ("programs.net.sockets", "programs.net.tls", True),
        ("programs.net.sockets", "programs.shims.files", False),
        ("programs.heap.reachable", "programs.libraries.sqlalchemy", False),
        ("trace.render.diagram", "trace.file.format", False),
        ("search.stages.notes", "search.exhaustive.search", True),
        ("search.exhaustive.search", "search.stages.option_notes", True),
        ("search.exhaustive.search", "search.stages.notes", False),
        ("search.stages.option_notes", "search.stages.notes", False),
        ("sim.new_module", "sim.runtime.clock", False),
    ],
)
def test_the_order_inside_a_layer_is_enforced(name: str, imported: str, is_allowed: bool) -> None:
    imports = imports_of(f"import happysim.{imported}", f"happysim.{name}", (), is_package=False)
    assert (not against_the_order(f"happysim.{name}", imports)) == is_allowed


@pytest.mark.parametrize(
    ("name", "source", "is_allowed"),
    [
        ("front.cli", "import happysim.programs.server", False),
        ("front.cli", "import happysim.front.commands.log", False),
        ("front.cli", "x = import_module('happysim.histories')", False),
        ("front.cli", "def f():\n    import_module('happysim.histories')", True),
        ("front.commands.log", "import happysim.conformance", True),
    ],
)
def test_the_core_may_not_load_an_extension(name: str, source: str, is_allowed: bool) -> None:
    imports = imports_of(source, f"happysim.{name}", (), is_package=False)
    assert (not extensions_in_the_core(f"happysim.{name}", imports)) == is_allowed


def test_there_are_no_import_cycles() -> None:
    imports = {name: imports_of_file(name, path) for name, path in MODULES.items()}
    cycle = find_cycle(imports)
    remedy = "move what two of them need into a module that imports neither"
    assert not cycle, f"import cycle: {' -> '.join(cycle)}; {remedy}"


# These layers still have cycles among their type-checking imports.
KNOTTED = {"worlds", "protocols", "smt"}


@pytest.mark.parametrize("layer", sorted({*ARROWS} - KNOTTED))
def test_no_layer_has_an_import_cycle_even_for_type_checking(layer: str) -> None:
    """Type-checking imports count too. Break a cycle with a protocol that one module owns."""
    own = {name: path for name, path in MODULES.items() if layer_of(name) == layer}
    imports = {name: imports_of_file(name, path) for name, path in own.items()}
    cycle = find_cycle(imports, typing_too=True)
    remedy = "let one of them own a Protocol with what it needs of the other"
    assert not cycle, f"import cycle: {' -> '.join(cycle)}; {remedy}"


KNOWN = {
    "happysim",
    "happysim.content",
    "happysim.content.freeze",
    "happysim.sim",
    "happysim.sim.clock",
}

FREEZE = "happysim.content.freeze"
SIM = "content -> sim (happysim.sim"
CONTENT_RULE = "rule: content may import _files, content, errors, kernel, sandbox"
TOP_RULE = "rule: imports stand at the top of the file, not in a function"


@pytest.mark.parametrize(
    ("name", "source", "broken"),
    [
        pytest.param(FREEZE, "import json\nfrom happysim.kernel import switch", [], id="allowed"),
        pytest.param(FREEZE, "\nimport happysim.sim", [f"2: {SIM}); {CONTENT_RULE}"], id="import"),
        pytest.param(
            FREEZE,
            "from happysim.sim import clock",
            [f"1: {SIM}.clock); {CONTENT_RULE}"],
            id="from a package import a module",
        ),
        pytest.param(
            FREEZE,
            "from ..sim import Clock",
            [f"1: {SIM}); {CONTENT_RULE}"],
            id="relative in a module",
        ),
        pytest.param(
            "happysim.content",
            "from .. import sim",
            [f"1: {SIM}); {CONTENT_RULE}"],
            id="relative in a package",
        ),
        pytest.param(
            FREEZE,
            "if typing.TYPE_CHECKING:\n    from happysim.sim.clock import Clock",
            [f"2: {SIM}.clock); {CONTENT_RULE}"],
            id="for the type checker",
        ),
        pytest.param(
            FREEZE,
            "class A:\n def f(self):\n  try:\n   import json\n  finally: ...",
            [f"4: content -> json (json); {TOP_RULE}"],
            id="in a function",
        ),
        pytest.param(
            FREEZE,
            "def f():\n    return g(importlib.import_module('happysim.sim').Clock)",
            [f"2: {SIM}); {CONTENT_RULE}"],
            id="by import_module",
        ),
        pytest.param(
            "happysim.sim",
            "def f():\n    import_module('happysim.sim.clock')",
            [],
            id="an allowed import that import_module defers",
        ),
        pytest.param(
            "happysim.smt.runs.encoding",
            "def f():\n    import z3\n    from z3 import Solver\n    import z3.z3util",
            [],
            id="an optional dependency in a function",
        ),
        pytest.param(
            "happysim.kernel.switch",
            "def f():\n    from happysim.kernel import _native",
            [],
            id="the native crate in a function",
        ),
        pytest.param(
            "happysim.spec.property",
            "import os\nfrom rich.table import Table",
            ["2: spec -> rich.table (rich.table); rule: only front may import it"],
            id="a front end below front",
        ),
        pytest.param(
            "happysim.front.cli", "import argparse, rich.table", [], id="front ends in front"
        ),
        pytest.param(
            FREEZE,
            "from happysim import Node",
            [f"1: content -> façade (happysim); {CONTENT_RULE}"],
            id="a layer that imports the façade",
        ),
        pytest.param("happysim", "from happysim.sim import clock", [], id="the façade imports all"),
        pytest.param(
            "happysim.helpers.text",
            "",
            [f"1: happysim.helpers.text is in no layer; rule: the layers are {', '.join(ARROWS)}"],
            id="a folder that is no layer",
        ),
    ],
)
def test_each_rule_catches_its_violation(name: str, source: str, broken: list[str]) -> None:
    is_package = name in ("happysim", "happysim.content")
    assert broken_rules(name, imports_of(source, name, KNOWN, is_package)) == broken


FOR_TYPES = "if TYPE_CHECKING:\n    import a"


@pytest.mark.parametrize(
    ("b_source", "typing_too", "cycle"),
    [
        pytest.param("import a", False, ["a", "b", "a"], id="a ring"),
        pytest.param("import json", False, [], id="a line"),
        pytest.param(FOR_TYPES, False, [], id="a ring for the type checker alone"),
        pytest.param(FOR_TYPES, True, ["a", "b", "a"], id="such a ring where none may be"),
    ],
)
def test_an_import_cycle_is_found(b_source: str, typing_too: bool, cycle: list[str]) -> None:
    imports = {
        name: imports_of(source, name, {"a", "b"}, is_package=False)
        for name, source in {"a": "import b", "b": b_source}.items()
    }
    found = find_cycle(imports, typing_too)
    assert set(found) == set(cycle)
    assert len(found) == len(cycle)


def test_import_module_does_not_hide_a_cycle() -> None:
    sources = {
        "happysim.a": "import happysim.b",
        "happysim.b": "def f():\n    return import_module('happysim.a').g()",
    }
    imports = {name: imports_of(text, name, sources, False) for name, text in sources.items()}
    assert set(find_cycle(imports)) == set(sources)
