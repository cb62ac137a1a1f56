"""A Sphinx extension that writes `reference/` from docstrings, `--help` and the suites."""

from __future__ import annotations

import argparse
import ast
import importlib
import inspect
import os
import re
import shutil
import textwrap
from collections.abc import Iterable, Iterator
from enum import Enum
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING
from unittest import mock

import suite_pages

import happysim
from happysim.front.cli import parser
from happysim.logs import LogMapping
from happysim.search.engines import ENGINES, Engine

if TYPE_CHECKING:
    from sphinx.application import Sphinx

# Page title -> the modules whose public names it lists. The longest matching prefix wins.
TOPICS = {
    "Nodes and clients": "model content external",
    "States and histories": "worlds",
    "Networks": "model.network model.link model.latency model.topology model.tcp",
    "Faults": "model.choice model.faults model.byzantine model.disk "
    "sim.faults sim.nemesis sim.runtime",
    "Properties": "spec",
    "Sequential specifications": "spec.objects spec.queue_and_lock spec.nondeterministic",
    "Consistency checkers": "spec.linearizability spec.consistency spec.transactions histories",
    "Searching and verdicts": "search front trace testing "
    "spec.verdict spec.report spec.policy spec.bounded_proof",
    "Simulation": "sim",
    "Programs": "programs model.service_messages",
    "Proofs and timing": "smt",
    "Real deployments": "real",
    "Errors": "errors cluster",
}
PROTOCOLS = (
    "client cluster_client cluster requests roll_call status machine raft paxos multi_paxos "
    "flexible_paxos election lock primary_backup chain multi_leader crdt swim phi_accrual"
)
# Modules that are imported by their own path. Each gets a page.
MODULES = [
    "clients",
    "faults",
    "invariants",
    "logs",
    "networks",
    "notes",
    "objects",
    "proofs",
    "rpc",
    "sans_io",
    "specifications",
    "steps",
    "strategies",
    "suites",
    "testing",
    "smt.quorums",
    *(f"protocols.{name}" for name in PROTOCOLS.split()),
]
# Users receive these, and never construct them.
RECEIVED = (happysim.World, happysim.Host, happysim.Report, LogMapping)
# The fields of a record of at most this size, such as a message, need no description.
SMALL_RECORD = 4


def setup(app: Sphinx) -> None:
    """Register the extension."""
    app.connect("builder-inited", lambda app: write_pages(Path(app.srcdir) / "reference"))
    app.connect("autodoc-skip-member", is_internal)
    app.connect("autodoc-process-signature", without_engine_parameters)


def is_internal(app: Sphinx, kind: str, name: str, member: object, *rest: object) -> bool | None:
    """Hide the members that only the engine calls. None leaves the decision to autodoc."""
    return is_for_engine(name, member) or None


def is_for_engine(name: str, member: object) -> bool:
    """Return whether only the engine calls the `member` with this `name`."""
    docstring = inspect.getdoc(member) or ""
    return name.startswith("happysim_") or docstring.startswith("For the engine")


def without_engine_parameters(
    app: Sphinx, kind: str, name: str, member: object, *rest: object
) -> tuple[str, str] | None:
    """Hide the parameters of a class that only the engine passes. None changes nothing."""
    from sphinx.util.inspect import stringify_signature  # noqa: PLC0415 - tests lack Sphinx

    if not inspect.isclass(member) or (shown := shown_signature(member)) is None:
        return None
    if not shown.parameters:
        return "", ""
    return stringify_signature(shown, unqualified_typehints=True), ""


def shown_signature(kind: type) -> inspect.Signature | None:
    """Return the signature of the class `kind` in the reference, or None if nothing is hidden.

    What the reference lists must keep working. So it lists an optional parameter only if a
    docstring describes it, or if `kind` is a small record.
    """
    if kind in RECEIVED:
        return inspect.Signature()
    try:
        parameters = inspect.signature(kind).parameters.values()
    except ValueError:  # It has the constructor of a built-in class.
        return None
    described = described_names(kind)
    is_small = len(parameters) <= SMALL_RECORD
    shown = []
    has_gap = False
    for parameter in parameters:
        is_optional = parameter.default is not parameter.empty
        is_for_users = is_small or not is_optional or parameter.name in described
        if parameter.name.startswith("_") or not is_for_users:
            has_gap = True
        elif has_gap and parameter.kind is parameter.POSITIONAL_OR_KEYWORD:
            # Its place in the shorter list is not its real one.
            shown.append(parameter.replace(kind=parameter.KEYWORD_ONLY))
        else:
            shown.append(parameter)
    return inspect.Signature(shown) if has_gap else None


def described_names(kind: type) -> set[str]:
    """Return the names that the docstrings of `kind` and its bases list, or have in backquotes."""
    ours = [base for base in kind.__mro__ if base.__module__.startswith("happysim.")]
    texts = [base.__doc__ or "" for base in ours]
    texts += [vars(base)["__init__"].__doc__ or "" for base in ours if "__init__" in vars(base)]
    text = "\n".join(texts)
    return {*re.findall(r"(?m)^\s*(\w+):", text), *re.findall(r"`\.?(\w+)", text)}


def write_pages(folder: Path) -> None:
    """Replace the contents of `folder` by the generated pages."""
    bodies = {title: [".. currentmodule:: happysim"] for title in TOPICS}
    for path in MODULES:
        bodies[f"happysim.{path}"] = [f".. automodule:: happysim.{path}", *links_to_top(path)]
    for title, module, name in listed_names():
        bodies[title].append(entry(module, name))
    files = {title: title.lower().replace(" ", "-").replace(".", "-") for title in bodies}
    contents = ".. toctree::\n   :maxdepth: 1\n\n" + "\n".join(f"   {f}" for f in files.values())
    pages = {files[title]: [heading(title), *body] for title, body in bodies.items()}
    pages["api"] = [heading("API reference"), contents]
    pages["commands"] = [heading("Command line"), *help_sections(parser())]
    pages["engines"] = [heading("Engines and their options"), *engine_table()]
    pages["suites"] = [heading("Invariants and scenarios of the suites"), suite_pages.INTRODUCTION]
    for name, tables in suite_pages.sections():
        pages["suites"] += heading(name, "-"), tables
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for name, parts in pages.items():
        (folder / f"{name}.rst").write_text("\n\n".join(parts) + "\n", encoding="utf-8")


def listed_names() -> Iterator[tuple[str, ModuleType, str]]:
    """Yield each name of the reference, after the title of its page and the module that has it."""
    listed: set[int] = set()
    for name, home in homes().items():
        if not home.startswith("protocols."):
            listed.add(id(getattr(happysim, name)))
            yield topic_of(home), happysim, name
    for path in MODULES:
        module = importlib.import_module(f"happysim.{path}")
        # Several protocols export the same classes. Each is listed on the first page only.
        names = [name for name in public_names(module) if id(getattr(module, name)) not in listed]
        listed.update(id(getattr(module, name)) for name in names)
        for name in names:
            yield module.__name__, module, name


def links_to_top(path: str) -> Iterator[str]:
    """Yield a paragraph on the names of the module `path` that are listed with the top level."""
    module = importlib.import_module(f"happysim.{path}")
    links = [
        f":obj:`~happysim.{name}`"
        for name in public_names(module)
        if getattr(happysim, name, None) is getattr(module, name)
    ]
    if links and not path.startswith("protocols."):
        yield f"It has these names, which ``happysim`` has too: {', '.join(links)}."


def homes() -> dict[str, str]:
    """Return the module, without `happysim.`, that each top-level name is imported from."""
    stub = ast.parse(Path(happysim.__file__).with_suffix(".pyi").read_text(encoding="utf-8"))
    return {
        alias.name: statement.module.removeprefix("happysim.")
        for statement in stub.body
        if isinstance(statement, ast.ImportFrom) and statement.module
        for alias in statement.names
    }


def topic_of(home: str) -> str:
    """Return the title of the page for the module `home`."""
    matches = [
        (len(prefix), title)
        for title, prefixes in TOPICS.items()
        for prefix in prefixes.split()
        if f"{home}.".startswith(f"{prefix}.")
    ]
    if not matches:
        raise LookupError(f"no page lists happysim.{home}; add it to TOPICS in {__file__}")
    return max(matches)[1]


def public_names(module: ModuleType) -> list[str]:
    """Return `__all__`, or else what `module` defines, except for the protocols' helpers."""
    is_protocol = module.__name__.startswith("happysim.protocols.")
    return getattr(module, "__all__", None) or [
        name
        for name, value in vars(module).items()
        if not name.startswith("_") and getattr(value, "__module__", None) == module.__name__
        if not is_protocol or inspect.isclass(value) or name in happysim.__all__
    ]


def entry(module: ModuleType, name: str) -> str:
    """Return the autodoc directive for one name."""
    value = getattr(module, name)
    if inspect.isclass(value):
        if issubclass(value, happysim.Node) and value is not happysim.Node:
            return "\n\n   ".join([f".. autoclass:: {name}", *protocol_members(value)])
        options = "\n   :members:"
        # Their base classes have the methods that read a state, and those that wait.
        if value in (happysim.World, happysim.Host):
            options += "\n   :inherited-members:"
        return f".. autoclass:: {name}{options}"
    if inspect.isroutine(value):
        return f".. autofunction:: {name}"
    if type(value).__module__.startswith("happysim."):
        from sphinx.ext.napoleon import GoogleDocstring  # noqa: PLC0415 - tests lack Sphinx

        # An object such as `on` is documented by its class.
        return f".. data:: {name}\n\n" + textwrap.indent(
            str(GoogleDocstring(inspect.getdoc(value))), "   "
        )
    return f".. autodata:: {name}"


def protocol_members(node: type) -> Iterator[str]:
    """Yield the directives for the methods and properties that `node` has from its protocol."""
    members: dict[str, object] = {}
    for base in node.__mro__:
        if base.__module__.startswith("happysim.protocols."):
            members |= {name: getattr(node, name, None) for name in vars(base)}
    if members:
        yield ".. rubric:: Methods that a subclass may call or override"
    for name, member in members.items():
        if name.startswith("_") or is_for_engine(name, member):
            continue
        if isinstance(member, property):
            yield f".. autoproperty:: {name}"
        elif inspect.isroutine(member):
            yield f".. automethod:: {name}"


def help_sections(command: argparse.ArgumentParser) -> Iterator[str]:
    """Yield the help of `command` and of its subcommands."""
    with mock.patch.dict(os.environ, COLUMNS="90", NO_COLOR="1"):
        text = command.format_help()
    yield heading(command.prog, "-")
    yield ".. code-block:: text\n\n" + textwrap.indent(text, "   ")
    for action in command._actions:
        if isinstance(action, argparse._SubParsersAction):
            for subcommand in dict.fromkeys(action.choices.values()):
                yield from help_sections(subcommand)


def engine_table() -> Iterator[str]:
    """Yield the table of which engine checks a property, after its explanation."""

    def cell(members: Iterable[Enum | None]) -> str:
        return ", ".join(member.value for member in members if member is not None) or "any"

    def options(engine: Engine) -> str:
        names = [f"`{name}`" for name in engine.obeys]
        return ", ".join(["its arguments", *names] if engine.obeys_strategy else names)

    yield (
        "The first matching row checks a property. Each obeys `seed`, `seconds` and `memory_mib`. "
        "*Exhaustive* is `bfs`, `dfs` and `state_sets`, "
        "*random* is `uniform`, `pct` and `delays`, and "
        "*simulated* includes `swarm`."
    )
    rows = [
        [cell(row.families), cell([row.subject]), cell(row.kinds), row.name, options(row)]
        for row in ENGINES
    ]
    yield suite_pages.table(("Strategy", "Subject", "Property", "Engine", "Also obeys"), rows)


def heading(title: str, line: str = "=") -> str:
    """Return `title` as a heading."""
    return f"{title}\n{line * len(title)}"
