"""What happysim must know about mocks, freezegun, time-machine and pyfakefs, without imports."""

from __future__ import annotations

import sys
from builtins import id
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any

PACKAGES = frozenset({"freezegun", "time_machine", "_time_machine", "pyfakefs"})
# By module: the functions that must find the original clocks and file functions. freezegun and
# pyfakefs look for them by identity, and time-machine writes to their C structures.
ENTRIES = {
    "freezegun.api": ("_freeze_time.start", "_freeze_time.stop"),
    "_time_machine": ("patch", "unpatch"),
    "pyfakefs.fake_filesystem_unittest": (
        "Patcher.setUp",
        "Patcher.start_patching",
        "Patcher.stop_patching",
    ),
}
# The base class of all mocks.
MOCK = "NonCallableMock"
_Swap = tuple[dict[str, Any], str, Any]


def namespace_of(module: ModuleType) -> dict[str, Any]:
    """Return the globals of `module`, without loading it if it is lazy."""
    return object.__getattribute__(module, "__dict__")  # type: ignore[no-any-return]


def is_mock(kind: type) -> bool:
    """Return whether `kind` is the class of a mock, of `unittest.mock` or of its backport."""
    return any(base.__name__ == MOCK for base in kind.__mro__)


def freezes() -> int:
    """Return how many calls of `freeze_time` are in effect."""
    return len(getattr(sys.modules.get("freezegun.api"), "freeze_factories", ()))


def is_time_faked() -> bool:
    """Return whether freezegun or time-machine is in effect."""
    machine, stacks = sys.modules.get("time_machine"), ("traveller_stack", "coordinates_stack")
    return freezes() > 0 or any(getattr(machine, each, None) for each in stacks)


def real_clocks() -> AbstractContextManager[None]:
    """Suspend freezegun, which would stop the time limits and hide a program's virtual clock."""
    return _swapped(_frozen_globals() if freezes() else ())


def _frozen_globals() -> Iterator[_Swap]:
    api = vars(sys.modules["freezegun.api"])
    if vars(sys.modules["time"])["time"] is api["real_time"]:
        return  # It is suspended already.
    reals = {id(api["FakeDate"]): api["real_date"], id(api["FakeDatetime"]): api["real_datetime"]}
    for name, fake in api.items():
        if name.startswith("fake_") and f"real{name[4:]}" in api:
            reals[id(fake)] = api[f"real{name[4:]}"]
    for name, module in list(sys.modules.items()):
        if issubclass(type(module), ModuleType) and name.partition(".")[0] not in PACKAGES:
            space = namespace_of(module)
            if not reals.keys().isdisjoint(map(id, space.values())):
                yield from [
                    (space, key, reals[id(e)]) for key, e in space.items() if id(e) in reals
                ]


def _file_patcher() -> Any:
    """Return pyfakefs's import hook, or None if pyfakefs is not in effect."""
    if "pyfakefs" not in sys.modules:
        return None
    return next((each for each in sys.meta_path if type(each).__name__ == "DynamicPatcher"), None)


def are_files_faked() -> bool:
    """Return whether pyfakefs is in effect. The pipes of worker processes fail under it."""
    return _file_patcher() is not None


@contextmanager
def real_modules() -> Iterator[None]:
    """Give happysim and its imports the real `os`, `io` and `pathlib` under pyfakefs.

    pyfakefs also unloads the modules that were imported under it, but not those of this block.
    """
    if (hook := _file_patcher()) is None:
        yield
        return
    swaps: list[_Swap] = [(sys.modules, name, real) for name, real in hook.sysmodules.items()]
    packages = {"happysim", *hook.sysmodules}
    for owner, *pair in getattr(hook.patcher._stubs, "stubs", ()):
        # The order of these two depends on the release.
        name, real = pair if isinstance(pair[0], str) else reversed(pair)
        if isinstance(owner, ModuleType) and owner.__name__.partition(".")[0] in packages:
            swaps.append((vars(owner), name, real))
    at = sys.meta_path.index(hook)
    del sys.meta_path[at]
    try:
        with _swapped(swaps):
            yield
    finally:
        sys.meta_path.insert(at, hook)


@contextmanager
def _swapped(swaps: Iterable[_Swap]) -> Iterator[None]:
    before = [(space, name, space.get(name), value) for space, name, value in [*swaps]]
    try:
        for space, name, _, value in before:
            space[name] = value
        yield
    finally:
        for space, name, fake, value in before:
            if space.get(name) is value:
                space[name] = fake


class RealImports:
    """An import hook that keeps happysim's modules from binding these tools' fakes for good."""

    def find_spec(self, name: str, path: Any = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith("happysim.") or not ((hook := _file_patcher()) or freezes()):
            return None
        getattr(hook, "_loaded_module_names", set()).discard(name)
        spec = PathFinder.find_spec(name, path)
        if spec is not None and spec.loader is not None:
            loader, execute = spec.loader, spec.loader.exec_module

            def exec_module(module: ModuleType) -> None:
                del vars(loader)["exec_module"]
                with real_modules(), real_clocks():
                    execute(module)

            vars(loader)["exec_module"] = exec_module
        return spec
