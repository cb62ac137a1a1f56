"""Lists the properties that loaded modules declare, and notices when a test checks one."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

import pytest

from happysim.front.discovery.marks import marks_of
from happysim.front.discovery.property_cases import missing_arguments
from happysim.sandbox.ownership import is_installed
from happysim.spec.declarations.discovery import held_by_objects, unnamed_in
from happysim.spec.declarations.records import USE_OBSERVERS, Records, declaring_modules
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import members_in


class _Awaited(NamedTuple):
    test_id: str
    prop: Property
    is_in_test_file: bool

    def is_checked_by(self, prop: Property) -> bool:
        """Return whether a check of `prop`, which has the same function, counts for this one."""
        # A property of a helper module, or one that lacks arguments, is there for its variants.
        if not self.is_in_test_file or _is_same(prop.scenario, self.prop.scenario):
            return True
        if prop.case_of is not None:
            return self.is_checked_by(prop.case_of)
        return bool(missing_arguments(self.prop.scenario))


def _is_same(one: Scenario, other: Scenario) -> bool:
    def identities(scenario: Scenario) -> dict[str, int]:
        return {name: id(value) for name, value in scenario.arguments}

    return one.function is other.function and identities(one) == identities(other)


class AwaitedProperties:
    """The properties that nothing has checked yet. Their ids are relative to the folder `root`."""

    def __init__(self, root: Path) -> None:
        self._root = root
        # By the identity of a property's function, which all its copies share.
        self._waiting: dict[int, list[_Awaited]] = {}
        self._checked: list[str] = []

    def add_modules(
        self, test_files: Container[Path], folders: Sequence[Path], skipped: Container[Path]
    ) -> None:
        """Add the properties of `test_files`, and of the loaded modules below `folders`."""
        for module, records in declaring_modules():
            if not (file := vars(module).get("__file__")):
                continue
            path = Path(file).resolve()
            is_below = any(folder in path.parents for folder in folders) and not is_installed(file)
            if path in skipped or not (path in test_files or is_below):
                continue
            shown = path.relative_to(self._root) if self._root in path.parents else path
            for name, prop in _declared_in(module, records):
                alike = self._waiting.setdefault(id(prop.function), [])
                if not any(awaited.prop is prop for awaited in alike):
                    alike.append(_Awaited(f"{shown.as_posix()}::{name}", prop, path in test_files))

    def start(self, items: Iterable[pytest.Item]) -> None:
        """Drop the properties that are among the test `items`, and observe the others."""
        for item in items:
            if isinstance(prop := getattr(item, "prop", None), Property):
                self._note_use(prop)
        self._checked.clear()
        USE_OBSERVERS.append(self._note_use)

    def stop(self) -> None:
        """Stop observing."""
        USE_OBSERVERS.remove(self._note_use)

    def ids(self) -> dict[str, bool]:
        """Return the id of each property, and whether pytest has collected its file."""
        waiting = (awaited for alike in self._waiting.values() for awaited in alike)
        return {awaited.test_id: awaited.is_in_test_file for awaited in waiting}

    def take_checked(self) -> list[str]:
        """Return the ids of the properties that were checked since the last call."""
        checked = self._checked
        self._checked = []
        return checked

    def _note_use(self, prop: Property) -> None:
        for awaited in self._waiting.pop(id(prop.function), ()):
            if awaited.is_checked_by(prop):
                self._checked.append(awaited.test_id)
            else:
                self._waiting.setdefault(id(prop.function), []).append(awaited)


def _declared_in(module: ModuleType, records: Records) -> Iterator[tuple[str, Property]]:
    """Yield the public properties that `module` has created, and neither used nor opted out."""
    own = {record.declaration for record in records.made}
    for variable, value in list(vars(module).items()):
        if variable.startswith("_"):
            continue
        is_property = issubclass(type(value), Property)
        members = [(variable, value, None)] if is_property else members_in(variable, value)
        for name, prop, suite in members:
            declaration = prop.declaration if suite is None else suite.declaration
            if declaration is None or declaration not in own or declaration.is_used:
                continue
            if not _is_opted_out(prop, module, None):
                yield name, prop
    for unnamed in (*unnamed_in(module), *held_by_objects(module, records)):
        if not _is_opted_out(unnamed.prop, module, unnamed.holder):
            yield unnamed.name, unnamed.prop


def _is_opted_out(prop: Property, module: ModuleType, holder: type | None) -> bool:
    of_class = getattr(holder, "pytestmark", [])
    marks = [*marks_of(prop, module, "happysim")]
    marks += of_class if isinstance(of_class, list) else [of_class]
    return any(mark.name == "happysim" and mark.kwargs.get("collect") is False for mark in marks)
