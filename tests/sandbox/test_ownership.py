"""A package gets the same verdicts and reports from a source folder and from site-packages."""

from __future__ import annotations

import importlib
import sys
import sysconfig
import textwrap

import pytest

from happysim import DeterminismError, World, always, check, explore, program, shrink
from happysim.cluster.shipping import _own_sources
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from properties.support.sizes import sized
from tests.support.programs import verdict_on

FOLDERS = ["site-packages", "dist-packages", "team-packages", "src"]


@pytest.fixture(params=sized(["site-packages", "team-packages"], FOLDERS))
def package(request, tmp_path, monkeypatch):
    """Return a function that writes and imports a package in one kind of folder."""
    root, written = tmp_path / request.param, []
    root.mkdir()
    monkeypatch.syspath_prepend(root)

    def write(name, /, **modules):
        (root / name).mkdir()
        for module, source in {"__init__": "", **modules}.items():
            (root / name / f"{module}.py").write_text(textwrap.dedent(source))
        written.append(name)
        importlib.invalidate_caches()
        return [importlib.import_module(f"{name}.{module}") for module in modules][-1]

    write.is_installed = request.param in ("site-packages", "dist-packages")
    yield write
    for name in [each for each in sys.modules if each.partition(".")[0] in written]:
        del sys.modules[name]


REGISTRY = """
    OWNERS = []
    def claim(name):
        OWNERS.append(name)
        return OWNERS[0] == name
"""
WORKER = """
    from happysim import Node, action
    from {} import registry
    class Worker(Node):
        tried: bool = False
        owns: bool = False
        @action(when=lambda self: not self.tried)
        def work(self, host):
            self.tried, self.owns = True, registry.claim(self.name)
"""


def b_never_owns(nodes):
    world = World.of(nodes.Worker("a"), nodes.Worker("b"))
    return always(world)(lambda world: not world["b"].owns)


def test_hidden_state_in_the_package_of_a_node_is_rejected(package) -> None:
    nodes = package("claims", registry=REGISTRY, nodes=WORKER.format("claims"))
    with pytest.raises(DeterminismError, match="`OWNERS` of claims"):
        check(b_never_owns(nodes))


def test_hidden_state_in_the_package_of_a_property_is_rejected(package) -> None:
    rules = package("rules", registry=REGISTRY, holds="def fine(world): return True")
    nodes = package("workers", nodes=WORKER.format("rules"))
    world = World.of(nodes.Worker("a"), nodes.Worker("b"))
    with pytest.raises(DeterminismError, match="`OWNERS` of rules"):
        check(always(world)(rules.fine))


def test_an_installed_library_may_keep_a_cache(package) -> None:
    cached = "SEEN = {}\ndef claim(name): return SEEN.setdefault(name, name == 'a')"
    package("caching", registry=cached)
    prop = b_never_owns(package("callers", nodes=WORKER.format("caching")))
    if package.is_installed:
        assert check(prop).holds
    else:
        with pytest.raises(DeterminismError, match="`SEEN`"):
            check(prop)


@pytest.mark.slow
def test_coverage_includes_the_helpers_of_a_node(package) -> None:
    helper = "def claim(name):\n    if name == 'z':\n        return True\n    return False"
    prop = b_never_owns(package("covered", registry=helper, nodes=WORKER.format("covered")))
    assert "name == 'z'" in str(explore(prop.scenario, prop, coverage=True).coverage)


def test_a_failure_is_located_in_the_package_of_a_program_and_not_in_a_library(package) -> None:
    package("waits", calls="async def fail(): raise ValueError('inside')")
    service = package(
        "service",
        main="""
        from waits import calls
        async def main():
            await calls.fail()
        """,
    )
    reason = shrink(verdict_on(program("main", service.main))).reason
    assert ("main.py, line 4" if package.is_installed else "calls.py, line 1") in reason


PATCHER = """
    import asyncio, string
    async def main():
        assert string.digits == "0123456789"
        string.digits = "patched"
        await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
"""


def test_a_program_s_patches_stay_in_its_run(package, monkeypatch) -> None:
    monkeypatch.setattr("string.digits", "0123456789")
    assert verdict_on(program("main", package("patcher", main=PATCHER).main)).holds
    assert importlib.import_module("string").digits == "0123456789"


APP = """
    from fastapi import FastAPI
    def make():
        app = FastAPI()
        app.get("/")(lambda: 1)
        return app
    app = make()
"""


def test_an_app_belongs_to_the_package_that_builds_it_and_not_to_its_framework(package) -> None:
    shop = package("shop", web=APP)
    for app in (shop.app, shop.make()):
        ownership = program("shop", app).happysim_config.ownership
        assert ownership.of_module("shop.web") is Owner.USER
        assert ownership.of_module("fastapi") is Owner.LIBRARY


def test_one_check_does_not_claim_a_package_for_the_next(package) -> None:
    service = package("earlier", main="async def main(): ...")
    assert verdict_on(program("main", service.main)).holds
    assert (Ownership().of_module("earlier") is Owner.LIBRARY) == package.is_installed


@pytest.mark.slow
def test_only_code_that_is_not_installed_is_sent_to_workers(package) -> None:
    package("shipped", model="")
    assert ("shipped.model" in _own_sources()) != package.is_installed


def test_an_error_shows_the_line_in_the_package(package) -> None:
    rules = package("raising", holds="def divides(world):\n    return 1 / 0")
    nodes = package("plain", registry="def claim(name): return False", n=WORKER.format("plain"))
    with pytest.raises(Exception, match="ZeroDivisionError") as caught:
        check(always(World.of(nodes.Worker("a")))(rules.divides))
    assert "holds.py:2" in error_as_text(caught.value)


@pytest.mark.slow
def test_site_packages_inside_the_standard_library_folder_is_not_the_standard_library() -> None:
    library = sysconfig.get_path("stdlib")
    assert owner_of_file(f"{library}/json/decoder.py") is Owner.PYTHON
    assert owner_of_file(f"{library}/site-packages/shop/app.py") is Owner.LIBRARY
    assert owner_of_file(f"{library}-project/app.py") is Owner.USER
