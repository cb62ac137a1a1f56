"""A library's id differs between programs, and any other random value is shared and named."""

from __future__ import annotations

import asyncio
import importlib
import itertools
import os
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

from happysim import (
    Faults,
    World,
    always,
    bfs,
    check,
    explore,
    no_deadlock,
    program,
    run_programs,
    simulated,
)
from happysim.notes import NoteKind
from happysim.sandbox import entropy_log
from properties.support.sizes import sized

HEADER = "import base64, os, random, secrets, uuid\n"
NUMBERS = itertools.count()


def node(statement):
    return f"class Node:\n    def __init__(self, given=None):\n        {statement}\n"


@pytest.fixture
def imported(tmp_path, monkeypatch):
    """Import a scenario whose `main` returns `read`, with the installed module `library`."""
    installed = tmp_path / "site-packages"
    installed.mkdir()
    monkeypatch.syspath_prepend(installed)
    monkeypatch.syspath_prepend(tmp_path)
    names = [f"drawing_{each}_{next(NUMBERS)}" for each in ("library", "scenario")]

    def load(library, statements, read):
        (installed / f"{names[0]}.py").write_text(HEADER + library)
        main = f"async def main():\n    return {read}\n"
        source = f"{HEADER}import {names[0]} as library\n{statements}\n{main}"
        (tmp_path / f"{names[1]}.py").write_text(source)
        importlib.invalidate_caches()
        return importlib.import_module(names[1])

    yield load
    for name in names:
        sys.modules.pop(name, None)


def two_of(main):
    return World.of(program("a", main), program("b", main))


def results_differ(main, by=None):
    def differ(world):
        a, b = world["a"], world["b"]
        return not (a.is_done and b.is_done) or a.result != b.result

    return check(always(lambda: two_of(main))(differ), by=by or bfs())


def causes(verdict):
    return [each for each in verdict.notes if each.kind is NoteKind.WARNING]


OWN = {
    "attribute": (node("self.id = str(uuid.uuid4())"), "node.id"),
    "object": (node("self.mark = uuid.uuid4()"), "node.mark"),
    "timed": (node("self.id = uuid.uuid1(1).hex"), "node.id"),
    "default": (node("self.name = given or uuid.uuid4().hex"), "node.name"),
    "shortened": (node("self.name = f'worker-{uuid.uuid4().hex[:8]}'"), "node.name"),
    "encoded": (node("self._id = base64.b64encode(os.urandom(18))"), "node._id"),
    "copied": (node("self.id = secrets.token_hex(8); self.all = [(self.id, 1)]"), "node.all"),
    "process": (node("self.name = f'host.example:{os.getpid()}'"), "node.name"),
    "generator": (node("self.draws = random.Random()"), "node.draws.getrandbits(64)"),
    "global": ("ID = uuid.uuid4().hex\n" + node("self.me = ID"), "node.me"),
    "with a key": (node("self.id = uuid.uuid4(); self.key = f'lock:{self.id}'"), "node.key"),
    "dataclass": (
        "from dataclasses import *\n@dataclass\nclass Node:\n"
        "    id: uuid.UUID = field(default_factory=uuid.uuid4)\n",
        "node.id",
    ),
    "class": ("class Node:\n    id = uuid.uuid4().hex\n", "node.id"),
}


@pytest.mark.parametrize("how", sized(["attribute", "global"], OWN))
def test_an_id_of_a_library_differs_between_programs(imported, how):
    library, read = OWN[how]
    module = imported(library, "node = library.Node()", read)
    before = dict(vars(module.node))
    assert results_differ(module.main).holds
    assert vars(module.node) == before


def test_an_object_that_has_saved_the_process_id_sees_no_fork(imported):
    library = node("self.owner_pid, self.limit = os.getpid(), os.getpid()")
    library += "process = os.getpid(), 'host'\n"
    read = "node.owner_pid == library.process[0] == os.getpid(), node.limit"
    main = imported(library, "node = library.Node()", read).main
    assert run_programs(program("a", main)) == {"a": (True, os.getpid())}


def test_an_id_that_is_imported_by_name_differs(imported):
    module = imported("ID = uuid.uuid4().hex", "ID = library.ID", "ID")
    assert results_differ(module.main).holds


def test_the_copies_of_an_id_agree_and_keep_their_form(imported):
    library = node("self.id = uuid.uuid4(); self.keys = {f'q.{self.id}': self.id.bytes}")
    module = imported(library, "node = library.Node()", "node.id, dict(node.keys)")
    for each in run_programs(program("a", module.main), program("b", module.main)).values():
        drawn, keys = each
        assert drawn != module.node.id
        assert (drawn.version, keys) == (4, {f"q.{drawn}": drawn.bytes})


SHARED = {
    "uuid": ("", "ID = str(uuid.uuid4())", "ID"),
    "small number": ("", "ID = random.randint(1, 9)", "ID"),
    "letters": ("", "ID = ''.join(random.choices('abc', k=4))", "ID"),
    "process": ("", "ID = os.getpid()", "ID"),
    "generator": ("", "ID = random.Random()", "ID.getrandbits(64)"),
    "in a dict": ("", "ID = {'key': secrets.token_urlsafe()}", "ID"),
    "returned": ("def new(): return uuid.uuid4().hex", "ID = library.new()", "ID"),
    "given": (node("self.id = given or uuid.uuid4()"), "ID = library.Node(uuid.uuid4())", "ID.id"),
    "secret": (node("self.secret = uuid.uuid4().hex"), "ID = library.Node()", "ID.secret"),
    "no id": (node("self.material = os.urandom(32)"), "ID = library.Node()", "ID.material"),
    "copied": (node("self.id = uuid.uuid4()"), "ID = library.Node(); COPY = ID.id", "ID.id"),
}


@pytest.mark.parametrize("how", [*SHARED][:: sized(3, 1)])
def test_any_other_value_is_shared_and_named_with_its_line(imported, how):
    module = imported(*SHARED[how])
    verdict = results_differ(module.main)
    assert verdict.broken
    [cause] = causes(verdict)
    assert "`ID" in cause
    assert f"{module.__name__}.py, line 3" in cause


def test_a_simulated_violation_names_the_value_once(imported):
    verdict = results_differ(imported(*SHARED["uuid"]).main, simulated(runs=1, workers=1))
    assert [each.kind for each in verdict.notes if "`ID`" in each].count(NoteKind.WARNING) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "statements",
    [
        "UNUSED = uuid.uuid4(); ID = 1",
        "ID = random.Random(1).random()",
        "ID = '9d2c5e1a-7b3f-4c8d-a1e6-5f0b2d4c6e8a'",
    ],
)
def test_a_value_that_is_fixed_or_out_of_reach_is_not_named(imported, statements):
    verdict = results_differ(imported("", statements, "ID").main)
    assert verdict.broken
    assert not causes(verdict)


@pytest.mark.parametrize("copy", ["[server.id]", "library.Client(server.id)"])
def test_an_id_that_another_program_was_given_stays(imported, copy):
    library = node("self.id = uuid.uuid4().hex")
    library += "class Client(list):\n    def __init__(self, peer): self.append(peer)\n"
    module = imported(library, f"server = library.Node()\ncopy = {copy}", "server.id")

    async def client(peers):
        return peers[0]

    ran = run_programs(program("a", module.main), program("b", client, module.copy))
    assert ran["a"] == ran["b"]


def test_a_pass_with_a_shared_value_claims_no_unique_uuids(imported):
    main = imported("", "ID = uuid.uuid4()", "ID, uuid.uuid4()").main
    notes = explore(lambda: two_of(main), by=bfs()).notes
    assert any("`ID`" in each.brief for each in notes)
    assert not any("unique" in each + each.brief or each.is_caveat for each in notes)


def test_an_id_of_a_library_differs_after_a_restart(imported):
    main = imported(OWN["attribute"][0], "node = library.Node()", "node.id").main

    async def stays():
        path = Path("data/id")
        assert not path.exists() or path.read_text() != await main()
        path.parent.mkdir(exist_ok=True)
        path.write_text(await main())
        await asyncio.sleep(1)

    world = World.of(program("a", stays, folder="data"), faults=Faults(crashes=1, restarts=1))
    assert check(no_deadlock(world), by=bfs()).holds


@pytest.mark.slow
@pytest.mark.parametrize(
    "how",
    ["attribute", "object", "shortened", "global", "default"],
)
def test_an_id_whose_draw_was_not_logged_differs_or_is_named(imported, monkeypatch, how):
    monkeypatch.setattr(entropy_log, "log", lambda *args: None)
    library, read = OWN[how]
    verdict = results_differ(imported(library, "node = library.Node()", read).main)
    # The user may have given this one.
    assert causes(verdict) if how == "default" else verdict.holds


def test_a_value_from_the_body_of_a_test_is_named():
    owner = uuid.uuid4().hex

    async def main():
        return owner

    [cause] = causes(results_differ(main))
    assert "`owner` (test_drawn_values.py, line " in cause


@pytest.mark.slow
def test_the_ids_are_the_same_if_the_library_was_imported_before_happysim(imported, tmp_path):
    module = imported(OWN["attribute"][0], "node = library.Node()", "node.id")
    programs = program("a", module.main), program("b", module.main)
    expected = [*run_programs(*programs).values()]
    script = (
        f"from {module.__name__} import main\nfrom happysim import program, run_programs\n"
        "print([*run_programs(program('a', main), program('b', main)).values()])"
    )
    env = {
        **os.environ,
        "PYTHONPATH": os.pathsep.join([str(tmp_path), f"{tmp_path}/site-packages"]),
    }
    printed = subprocess.check_output([sys.executable, "-c", script], env=env, text=True)
    assert printed.strip() == str(expected)
    assert len(set(expected)) == 2
