"""`SearchKey`, and the roots from which it is computed."""

from __future__ import annotations

import os
import sys
import time
import warnings
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePath
from typing import Any

from happysim.content.describe import digest
from happysim.kernel.switch import kernel
from happysim.sandbox import other_tools
from happysim.sandbox.intercept import patched
from happysim.sandbox.outside_reads import package_part
from happysim.sandbox.ownership import Owner
from happysim.sandbox.patching import PATCHES
from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.search_key import code_files, installed
from happysim.search.search_key.code_walk import CodeWalk
from happysim.search.search_key.object_state import Unordered, scenario_settings
from happysim.search.search_key.outside_data import CannotKey, may_read
from happysim.search.search_key.value_walk import shown_name
from happysim.spec.determinism.hidden_state import ownership_of
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite

_OPTIONS = "an option"


@dataclass(frozen=True)
class SearchKey:
    """The digests of the `parts` of a search, by name. It has no values, which may be secrets.

    `files` are the user's files among those parts. They are not saved.
    """

    parts: Mapping[str, str]
    files: tuple[str, ...] = field(default=(), compare=False)

    @property
    def digest(self) -> str:
        """One digest of all parts."""
        return digest(ascii(sorted(self.parts.items())))

    def with_options(self, text: str) -> SearchKey:
        """Return the key of the same code for a search whose options are `text`."""
        return SearchKey({**self.parts, _OPTIONS: digest(text)}, self.files)

    def to_json(self) -> dict[str, Any]:
        """Return the key as plain JSON values."""
        return {"digest": self.digest, "parts": dict(self.parts)}

    @classmethod
    def from_json(cls, data: object) -> SearchKey:
        """Return the key for which `to_json` gave `data`. Raises `ValueError` if it is damaged."""
        if isinstance(data, dict) and isinstance(data.get("parts"), dict):
            key = cls(data["parts"])
            if key.digest == data.get("digest"):
                return key
        raise ValueError("the key of the search is damaged")

    def change_since(self, earlier: SearchKey) -> str:
        """Return a phrase that names a difference from `earlier`, or "" if there is none."""
        changed = [name for name in self.parts if self.parts[name] != earlier.parts.get(name)]
        # A part usually comes or goes because another one has changed.
        names = [name for name in changed if name in earlier.parts]
        names += changed
        names += [name for name in earlier.parts if name not in self.parts]
        if not names:
            return ""
        return f"{shown_name(names[0])} has changed"


def key_of(scenario: Scenario, properties: Iterable[Property], *options: object) -> SearchKey:
    """Return the key of a search of `scenario` for `properties`, with any further `options`.

    Raises:
        CannotKey: If the search may depend on anything that cannot be keyed. An error of the
            scenario's function is raised as it is.
    """
    if other_tools.are_files_faked():
        raise CannotKey("pyfakefs hides the files of the code")
    with patched():
        scenario.worlds  # noqa: B018 - it may set globals, so it runs before they are read
    if scenario.is_drawn:
        raise CannotKey("the scenario is random")
    stated = tuple(properties)
    try:
        with PATCHES.lifted():
            while True:
                modules_before = len(sys.modules)
                walk = _walked(scenario, stated, options)
                # An import may have added to a registry that the walk had read already.
                if len(sys.modules) == modules_before:
                    break
            files = _add_files(walk)
    except CannotKey:
        raise
    except Exception as error:  # The walk runs hooks of unknown classes, such as lazy proxies.
        raise CannotKey(f"reading its code and data raised {type(error).__name__}") from error
    return SearchKey(walk.values.digests, files)


def _walked(scenario: Scenario, properties: Sequence[Property], options: object) -> CodeWalk:
    walk = CodeWalk(ownership_of(scenario, scenario.tables, properties))
    walk.add("Python", (sys.version, sys.platform, sys.flags.optimize, sys.flags.bytes_warning))
    walk.add("happysim", installed.files_digest("happysim"))
    walk.add("the kernel", kernel().name)
    walk.add("the scenario", scenario.worlds)
    patches = installed.SHARED_SCANS.result(installed.patches_of_happysim)
    for name, patch in sorted(patches.items()):
        walk.add(name, patch)
    walk.add("a setting of the scenario", scenario_settings(scenario))
    for name, value in scenario.arguments:
        # A temporary folder has a new name in each session. What was read there is in the states.
        if _is_path(value) and not is_of_suite(scenario):
            walk.add(f"the argument {name}", "a path")
        else:
            walk.add(f"the argument {name}", value)
    walk.add("a property", properties)
    walk.add(_OPTIONS, options)
    walk.finish()
    walk.add("the scenario's function", _scenario_code(scenario, walk))
    _add_settings(walk)
    walk.finish()
    return walk


def _is_path(value: object) -> bool:
    if isinstance(value, str):
        return PurePath(value).is_absolute()
    return isinstance(value, os.PathLike)


def _scenario_code(scenario: Scenario, walk: CodeWalk) -> object:
    """Return the code that creates the initial states. The data that it reads is in those."""
    if any(module.startswith("happysim.sim.") for module in walk.modules):
        return scenario  # A swarm calls its function with other arguments.
    functions = ReachableCode([scenario.function]).functions
    written = [function for function in functions if function.__code__.co_filename[:1] != "<"]
    walk.modules.update(str(function.__globals__.get("__name__")) for function in written)
    return scenario.name, Unordered([function.__code__ for function in written])


def _add_settings(walk: CodeWalk) -> None:
    """Add the settings of the process that change what the standard library does."""
    walk.add("the time zone", (time.tzname, time.timezone))
    walk.add("a limit of Python", (sys.getrecursionlimit(), sys.get_int_max_str_digits()))
    if any(action == "error" for action, *_ in warnings.filters):
        filters = [
            (action, text, repr(kind), module, line)
            for action, text, kind, module, line in warnings.filters
        ]
        walk.add("a warning filter", filters)
    if "decimal" in walk.modules:
        walk.add("the decimal context", sys.modules["decimal"].getcontext())
    if "numpy" in walk.modules:
        walk.add("numpy's error handling", sys.modules["numpy"].geterr())
        walk.add("numpy's print options", sys.modules["numpy"].get_printoptions())
    if not walk.modules.isdisjoint(("attr", "attrs", "attr._make", "attr._config")):
        walk.add("the validators of attrs", sys.modules["attr"].validators.get_disabled())
    if "csv" in walk.modules:
        walk.add("a dialect of csv", _dialects(sys.modules["csv"]))
    if "locale" in walk.modules:
        walk.add("the locale", sys.modules["locale"].setlocale(sys.modules["locale"].LC_ALL))


def _dialects(csv: Any) -> list[object]:
    """Return the name and the options of each registered dialect."""
    found: list[object] = []
    for name in sorted(csv.list_dialects()):
        dialect = csv.get_dialect(name)
        options = [getattr(dialect, option) for option in dir(dialect) if option[0] != "_"]
        found.append((name, options))
    return found


def _add_files(walk: CodeWalk) -> tuple[str, ...]:
    """Add the files behind all that was reached, and return those of the user."""
    if walk.extensions:
        raise CannotKey(f"the compiled module {min(walk.extensions)} may have state of its own")
    reached = [module for module in walk.modules if not module.startswith("happysim.")]
    modules = sorted(code_files.with_imports(reached))
    own = {module: code_files.file_of(module) for module in modules if code_files.is_users(module)}
    for module, file in own.items():
        if code_files.is_extension(module) and may_read(file):
            raise CannotKey(f"the extension {module} may read outside data")
        walk.values.digests[f"the file of {module}"] = code_files.digest_of(file)
    setup = code_files.setup_files(own.values())
    digests = " ".join(map(code_files.digest_of, setup))
    walk.values.digests["a conftest.py or __init__.py"] = digest(digests)
    _add_libraries(walk, modules)
    return *own.values(), *setup


def _add_libraries(walk: CodeWalk, modules: Iterable[str]) -> None:
    libraries = [name for name in modules if installed.module_owner(name) is Owner.LIBRARY]
    packages = set(map(installed.package_name, libraries))
    for package in sorted(packages):
        walk.values.digests[package_part(package)] = installed.files_digest(package)
    if packages - {"pytest", "_pytest"}:  # Each rewritten `assert` reaches pytest.
        walk.values.digests["an installed package"] = digest(ascii(installed.distributions()))
