"""benchmarks/speed/tlc.py counts only a violation of an entry's invariant as a bug found."""

from math import inf
from pathlib import Path

import pytest

from benchmarks.harness.tlc_bugs import entries, seconds_of_happysim
from tests.support.project import COUNTER

ENDLESS = COUNTER.replace("self.n < 3", "True")


def entry(folder: Path, model: str, invariant: str) -> Path:
    folder.mkdir(exist_ok=True)
    bug = f"bug = always(counting)(lambda world: {invariant})\n"
    (folder / "port.py").write_text(model + bug, encoding="utf-8")
    return folder


def test_entries_are_chosen_by_name(tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match=r"each is a folder with a port\.py"):
        entries(tmp_path, [])
    first, second = (entry(tmp_path.resolve() / name, COUNTER, "True") for name in "ab")
    assert entries(tmp_path, []) == [first, second]
    assert entries(tmp_path, ["b"]) == [second]
    with pytest.raises(SystemExit, match="has no entry c; it has a, b"):
        entries(tmp_path, ["c"])


@pytest.mark.slow
def test_a_violation_has_a_time_and_a_search_that_reaches_the_limit_has_none(tmp_path) -> None:
    assert seconds_of_happysim(entry(tmp_path / "a", COUNTER, "world['a'].n < 2"), 1, 60) < inf
    assert (
        seconds_of_happysim(entry(tmp_path / "b", ENDLESS, "world['a'].n ** 2 != 2"), 1, 2) == inf
    )


@pytest.mark.slow
@pytest.mark.parametrize("model", [COUNTER, COUNTER.replace("+= 1", "//= 0")], ids=["ok", "raises"])
def test_a_port_that_does_not_violate_its_invariant_is_an_error(tmp_path, model: str) -> None:
    with pytest.raises(SystemExit, match="ended without a violation"):
        seconds_of_happysim(entry(tmp_path, model, "True"), 1, 60)
