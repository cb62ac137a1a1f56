"""A module that is first imported during a step behaves as if it had been imported before."""

from __future__ import annotations

import asyncio
import importlib
import importlib.util
import pickle
import pkgutil
import random
import select
import socket
import sys
from importlib.metadata import EntryPoint
from sys import modules
from types import ModuleType
from unittest import mock

import pytest

from happysim import World, check, no_deadlock, program, run_programs
from properties.support.sizes import sized
from tests.support.programs import assert_holds, outcomes_of, verdict_on
from tests.support.tables import slow_case

FILES = {
    "__init__": "plugins = []\n\ndef take():\n    from .late import take\n    return take()\n",
    "late": (
        "import itertools, time\nfrom . import plugins\n"
        "plugins.append('late')\nloaded_at = time.time()\ntaken, numbers = [], itertools.count()\n"
        "def take():\n    taken.append(next(numbers))\n    return (*taken, *plugins)\n"
    ),
    "subclassed": (
        "import sys, types\nfrom .late import take\n"
        "sys.modules[__name__].__class__ = type('Lazy', (types.ModuleType,), {})\n"
    ),
    "aliased": "from .late import take\n__name__ = 'late_shop.renamed'\n",
    "bound": "import socket\nname = (lambda real: lambda: real())(socket.gethostname)\n",
    "host": "import sys\nfrom .bound import name\nMODULE = type(sys)\n",
    "hooks": (
        "import io, pickle, sys\ndef install():\n    pickle.DEFAULT_PROTOCOL = 2\n"
        "    for name in ('stdout', 'excepthook'):\n        setattr(sys, name, io.StringIO())\n"
    ),
    "polls": "from select import epoll\n",
    "stamped": "import time\nat = time.time()\ndef age():\n    return time.time() - at\n",
    "quiet": "import io, sys\nsys.stdout = io.StringIO()\n",
    "broken": "raise ImportError('needs more')\n",
}


@pytest.fixture
def shop(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages" / "late_shop"
    folder.mkdir(parents=True)
    for name, text in FILES.items():
        (folder / f"{name}.py").write_text(text)
    monkeypatch.syspath_prepend(folder.parent)
    yield importlib.import_module("late_shop")
    for name in [each for each in sys.modules if each.startswith("late_shop")]:
        del sys.modules[name]


async def takes_twice(take):
    async def one():
        await asyncio.sleep(1)
        return take()

    return max(await asyncio.gather(one(), one()), key=len)


def by_computed_name(package="late_shop"):
    return importlib.import_module(f"{package}.late").take()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("is_loaded", "is_computed"),
    [(False, False), (True, True), *sized([], [(False, True), (True, False)])],
)
def test_a_late_module_is_isolated_and_its_effects_stay(shop, is_loaded, is_computed) -> None:
    if is_loaded:
        importlib.import_module("late_shop.late")
    take = by_computed_name if is_computed else shop.take
    assert outcomes_of(takes_twice, take) == {(0, 1, "late")}
    assert (shop.late.taken, shop.plugins) == ([], ["late"])


LOOKUPS = {
    "__import__": lambda name: __import__(name, fromlist=["take"]).take(),
    "__import__ of a package": lambda name: __import__(name).late.take(),
    "sys.modules": lambda name: sys.modules[name].take(),
    "sys.modules.get": lambda name: sys.modules.get(name).take(),
    "from sys import modules": lambda name: modules[name].take(),
    "resolve_name": lambda name: pkgutil.resolve_name(f"{name}:take")(),
    "pickle": lambda name: pickle.loads(f"c{name}\ntake\n.".encode())(),
    "entry point": lambda name: EntryPoint("job", f"{name}:take", "jobs").load()(),
}


@pytest.mark.slow
@pytest.mark.parametrize("how", [*LOOKUPS][:: sized(5, 1)])
def test_a_loaded_module_that_is_found_by_name_is_isolated(shop, how) -> None:
    importlib.import_module("late_shop.late")
    real_import, lookup = __import__, LOOKUPS[how]

    async def main(name):
        return await takes_twice(lambda: lookup(name))

    assert outcomes_of(main, "late_shop.late") == {(0, 1, "late")}
    assert shop.late.taken == []
    assert (__import__, type(sys)) == (real_import, type(pickle))


@pytest.mark.slow
def test_sys_modules_can_be_changed_in_a_run() -> None:
    async def main(name):
        with pytest.MonkeyPatch.context() as patch:
            assert isinstance(sys.modules, dict)
            assert name not in sys.modules
            patch.setitem(sys.modules, name, pickle)
            await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
            assert __import__(name) is sys.modules.copy()[name] is pickle

    assert_holds(verdict_on(program("a", main, "absent"), program("b", main, "absent")))


@pytest.mark.slow
def test_two_programs_share_one_import_and_nothing_else(shop) -> None:
    async def main():
        assert await takes_twice(shop.take) == (0, 1, "late")
        assert shop.late.taken == [0, 1]

    assert_holds(verdict_on(program("a", main), program("b", main)))


@pytest.mark.slow
def test_a_single_run_starts_again(shop) -> None:
    found = run_programs(*(program(name, takes_twice, shop.take) for name in "ab"))
    assert found == dict.fromkeys("ab", (0, 1, "late"))


@pytest.mark.slow
def test_an_import_that_fails_raises_in_every_run(shop) -> None:
    async def main(name):
        await asyncio.sleep(1)
        try:
            importlib.import_module(name)
        except ImportError as error:
            return str(error)

    assert outcomes_of(main, "late_shop.broken") == {"needs more"}


def by_name_and_modules(name):
    """Look in `sys.modules` first, as plugin loaders do."""
    return sys.modules.get(name) or importlib.import_module(name)


@pytest.mark.parametrize("name", ["late", slow_case("subclassed"), slow_case("aliased")])
def test_a_module_that_a_loader_imports_is_isolated(shop, name) -> None:
    async def main(name):
        return await takes_twice(by_name_and_modules(name).take)

    assert outcomes_of(main, f"late_shop.{name}") == {(0, 1, "late")}
    assert (type(shop.late), shop.late.taken) == (type(pickle), [])


@pytest.mark.slow
def test_a_late_module_gets_the_shims_and_the_real_module_class(shop) -> None:
    def main(name):
        host = by_name_and_modules(name)
        return host.name(), host.MODULE is type(pickle)

    importlib.import_module("late_shop.bound")
    assert outcomes_of(main, "late_shop.host") == {("main", True)}


@pytest.mark.slow
def test_what_a_late_module_changes_in_python_is_undone(shop) -> None:
    async def main(name):
        before = sys.stdout, sys.excepthook, pickle.DEFAULT_PROTOCOL
        importlib.import_module(name).install()
        await asyncio.sleep(1)
        after = sys.stdout, sys.excepthook, pickle.DEFAULT_PROTOCOL
        return tuple(a is b for a, b in zip(before, after, strict=True))

    before = sys.stdout, sys.excepthook, pickle.DEFAULT_PROTOCOL
    assert outcomes_of(main, "late_shop.hooks") == {(False, False, False)}
    assert (sys.stdout, sys.excepthook, pickle.DEFAULT_PROTOCOL) == before


@pytest.mark.parametrize("is_computed", [False, slow_case(True)])
def test_a_stream_that_a_late_import_replaces_is_put_back(shop, is_computed) -> None:
    def by_statement(name):
        import late_shop.quiet  # noqa: F401, PLC0415

    def by_name(name):
        importlib.import_module(name)

    before = sys.stdout
    assert outcomes_of(by_name if is_computed else by_statement, "late_shop.quiet") == {None}
    assert sys.stdout is before


def test_the_target_of_a_lazy_proxy_is_not_created_outside_a_run() -> None:
    created = []

    class Lazy:
        @property
        def __dict__(self):
            created.append("target")
            return {}

    proxy = Lazy()
    proxy.uses = 0

    async def main():
        proxy.uses += 1
        return await takes_twice(lambda: (proxy.uses,))

    assert outcomes_of(main) == {(1,)}
    assert (created, proxy.uses) == ([], 0)


@pytest.mark.slow
@pytest.mark.parametrize("real_clocks", [None, True])
def test_a_first_step_keeps_its_choices_if_it_imports_a_clock_reading(shop, real_clocks) -> None:
    def main(package="late_shop"):
        random.choice("ab")
        importlib.import_module(f"{package}.stamped").age()

    def world():
        return World.of(program("main", main, real_clocks=real_clocks))

    assert check(no_deadlock(world)).holds


@pytest.mark.slow
@pytest.mark.skipif(not hasattr(select, "epoll"), reason="needs epoll")
def test_an_epoll_that_was_bound_at_import_is_emulated(shop) -> None:
    polls = importlib.import_module("late_shop.polls")
    polls.epoll = getattr(select.epoll, "__wrapped__", select.epoll)

    def main():
        one, other = socket.socketpair()
        with one, other, polls.epoll() as poller:
            poller.register(one, select.EPOLLIN)
            other.send(b"x")
            return poller.poll() == [(one.fileno(), select.EPOLLIN)]

    assert outcomes_of(main) == {True}


def from_path(path):
    spec = importlib.util.spec_from_file_location("made_settings", path)
    module = sys.modules["made_settings"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)


def by_hand(path):
    module = sys.modules["made_settings"] = ModuleType("made_settings")
    module.order = []


def as_mock(path):
    module = ModuleType("made_settings")
    module.order = []
    mock.patch.dict("sys.modules", made_settings=module).start()


def imported_again(path):
    importlib.import_module("made_settings")
    del sys.modules["made_settings"]
    importlib.import_module("made_settings")


@pytest.mark.parametrize(
    "make", [from_path, by_hand, slow_case(as_mock), slow_case(imported_again)]
)
def test_a_module_that_a_run_makes_is_part_of_its_state(make, tmp_path, monkeypatch):
    async def append(name):
        await asyncio.sleep(1)
        importlib.import_module("made_settings").order.append(name)

    async def main():
        make(tmp_path / "made_settings.py")
        await asyncio.gather(append("a"), append("b"))
        await asyncio.sleep(1)
        return tuple(sys.modules["made_settings"].order)

    (tmp_path / "made_settings.py").write_text("order = []\n")
    monkeypatch.syspath_prepend(tmp_path)
    try:
        assert outcomes_of(main) == {("a", "b"), ("b", "a")}
    finally:
        sys.modules.pop("made_settings", None)
