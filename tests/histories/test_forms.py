"""Sample files outside the repository give the same calls in every format."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from benchmarks.models.histories import RECORDED
from happysim.front.cli import main
from happysim.histories.files import read_history
from tests.support.tables import slow_case

pytestmark = pytest.mark.skipif(RECORDED is None, reason="no folder shared beside this project")


def saved(text: str) -> list[bytes]:
    ends = [text.replace("\n", end) for end in ("\r\n", "\r", "\n\n", " \n", "\r\r\n")]
    edges = [text.rstrip("\n"), f"\n\n{text}", f"{text}\n\n"]
    encoded = [text.encode(each) for each in ("utf-8-sig", "utf-16", "utf-32")]
    return [*map(str.encode, ends + edges), *encoded, gzip.compress(text.encode())]


@pytest.mark.parametrize(
    "name", [slow_case("kv.txt"), slow_case("log.log"), "ops.csv", slow_case("ops.jsonl")]
)
def test_a_form_is_read_the_same_in_twelve_other_ways(name: str, tmp_path: Path) -> None:
    assert RECORDED is not None
    sample = RECORDED.parents[1] / "cases/histories/forms" / name
    for data in saved(sample.read_text()):
        (tmp_path / name).write_bytes(data)
        assert read_history(tmp_path / name).calls == read_history(sample).calls, data


def test_recorded_transactions_on_registers_are_linearizable() -> None:
    path = f"{RECORDED}/knossos/multi-register/good/multi-register.edn"
    assert main(["history", "check", path, "--model", "registers", "--initial", "0"]) == 0
