"""State that libraries such as Django and Alembic create on import or load later is isolated."""

import _thread
import functools
import importlib.util
import threading
import time

import pytest

from happysim import ProgramError, World, check, program, quiescent, run_programs

local = threading.local()
local.owner = _thread.get_ident()


def test_both_spellings_of_get_ident_give_the_thread_that_owns_the_locals():
    def idents():
        found = []
        other = threading.Thread(target=lambda: found.append(_thread.get_ident()))
        other.start()
        other.join()
        return local.owner == _thread.get_ident() == threading.get_ident(), found == [other.ident]

    assert run_programs(program("main", idents))["main"] == (True, True)


def test_both_spellings_of_get_native_id_agree():
    def agree():
        return _thread.get_native_id() == threading.get_native_id()

    assert run_programs(program("main", agree))["main"]


@pytest.mark.slow
def test_a_thread_can_import_a_package_that_imports_itself(tmp_path, monkeypatch):
    (folder := tmp_path / "circular_package").mkdir()
    (folder / "__init__.py").write_text("import circular_package.part")
    (folder / "part.py").write_text("import circular_package\nvalue = 3")
    monkeypatch.syspath_prepend(tmp_path)

    def imports():
        return importlib.import_module(folder.name).part.value

    assert run_programs(program("main", imports))["main"] == 3


def test_a_file_that_a_program_executes_is_part_of_its_run(tmp_path):
    (path := tmp_path / "env.py").write_text("import time\ntime.sleep(5)\nat = time.monotonic()")

    def executes():
        began, spec = time.monotonic(), importlib.util.spec_from_file_location("env", path)
        module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        return round(module.at - began)

    @quiescent(lambda: World.of(program("main", executes)))
    def has_slept(world):
        return world["main"].result == 5

    assert check(has_slept).holds


LIBRARY = """
import functools

class Field:
    @classmethod
    def lookups(cls):
        return max(each(cls) for each in cls.counters)
    counters = frozenset({functools.cache(lambda cls: len(cls.__name__))})
"""


def test_a_cache_that_cannot_be_copied_is_shared_if_a_library_owns_it(tmp_path, monkeypatch):
    (folder := tmp_path / "site-packages").mkdir()
    (folder / "fields_library.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(folder)
    field = importlib.import_module("fields_library").Field

    @quiescent(lambda: World.of(program("main", lambda: field.lookups())))  # noqa: PLW0108
    def is_right(world):
        return world["main"].result == 5

    verdict = check(is_right)
    assert verdict.holds
    assert any("caches of fields_library" in each for each in verdict.notes)


class Own:
    pools = frozenset({functools.cache(lambda: [])})  # noqa: PIE807


def test_the_users_own_is_rejected():
    with pytest.raises(ProgramError, match="cannot be isolated"):
        run_programs(program("main", lambda: [each() for each in Own.pools]))
