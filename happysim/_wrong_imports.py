"""What to write instead of a name or a module that the package does not have."""

from __future__ import annotations

import ast
import sys
from pathlib import Path
from pkgutil import iter_modules

from happysim.content.wrong_calls import setup_keywords
from happysim.content.wrong_names import advice, likely_names, with_advice

_PACKAGE = Path(__file__).parent
# The packages whose names users import, beside the modules at the top of the package.
_PUBLIC_PACKAGES = ("invariants", "suites", "protocols")
# What other tools have to import, and what a model writes instead.
_NOT_IMPORTED = {
    "field": "`from dataclasses import field`",
    "on_start": "the method on_start(self, host) of a node",
    "property": "`from happysim import always`",
    "scenario": "a plain function that returns World.of(...)",
    "timer": "host.set_timer, with @on.timer",
}


def missing_name(module: str, name: str, problem: str, is_import: bool) -> str:
    """Return `problem`, with what to write instead of the `name` that `module` does not have."""
    homes = _homes()
    own = [known for known in _exported(_file_of(module)) if known != name]
    if name not in homes and likely_names(name, own) and module != "happysim":
        homes = dict.fromkeys(own, module)
    form = "`from {} import {}`" if is_import else "{}.{}"
    known = {public: form.format(home, public) for public, home in homes.items()}
    # Other tools have functions or base classes for what a handler does with its host.
    methods = [method for method in dir(sys.modules["happysim"].Host) if method[0] != "_"]
    for method in methods:
        if homes.get(method) != "happysim":
            known[method] = f"host.{method}, in a handler"
    keywords = {keyword: text for keyword, text in setup_keywords().items() if "=" in text}
    known = keywords | known | _NOT_IMPORTED
    remedy = advice(name, known) or "`happysim guide` shows the names that a model needs"
    return f"{problem}; {remedy}"


def missing_module(module: str) -> str:
    """Return the error message for an import of `module`, which does not exist."""
    parent, _, name = module.rpartition(".")
    problem = f"No module named {module!r}"
    if parent != "happysim":
        siblings = [found.name for found in iter_modules(sys.modules[parent].__path__)]
        return with_advice(problem, name, siblings, f"{parent}.{{}}")
    modules = [*_top_modules(), *_PUBLIC_PACKAGES]
    remedy = "import the names from the package itself, as in `from happysim import Node, always`"
    if likely_names(name, modules):
        return f"{with_advice(problem, name, modules, 'happysim.{}')} If not, {remedy}"
    return f"{problem}; {remedy}"


def _homes() -> dict[str, str]:
    """Return the module from which to import each public name, without importing any."""
    protocols = [f"protocols.{found.name}" for found in iter_modules([_PACKAGE / "protocols"])]
    parts = [*_top_modules(), *_PUBLIC_PACKAGES, *protocols]
    homes: dict[str, str] = {}
    for module in ["happysim", *(f"happysim.{part}" for part in parts)]:
        for name in _exported(_file_of(module)):
            homes.setdefault(name, module)
    return homes


def _top_modules() -> list[str]:
    return sorted(path.stem for path in _PACKAGE.glob("[!_]*.py"))


def _file_of(module: str) -> Path:
    """Return the file that has the `__all__` of `module`, if any file does."""
    path = _PACKAGE.joinpath(*module.split(".")[1:])
    for name in ("__init__.pyi", "__init__.py"):
        if (path / name).exists():
            return path / name
    return path.with_suffix(".py")


def _exported(file: Path) -> list[str]:
    """Return the `__all__` of `file`, or no names if it has none."""
    source = file.read_text(encoding="utf-8") if file.exists() else ""
    if "__all__" not in source:
        return []
    for statement in ast.parse(source).body:
        if isinstance(statement, ast.Assign) and ast.unparse(statement.targets[0]) == "__all__":
            names: list[str] = ast.literal_eval(statement.value)
            return names
    return []
