"""The example's transport for gRPC stubs behaves like gRPC, or says that it does not."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

EXAMPLE = Path(__file__).parents[1] / "examples" / "grpc_stubs"
PROBES = Path(__file__).parent / "support" / "grpc_calls" / "probes.py"


def python(*arguments, folder=None, **variables):
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=os.environ | {"COLUMNS": "200", "NO_COLOR": "1", **variables},
        capture_output=True,
        encoding="utf-8",
        timeout=300,
        check=False,
    )
    return done.returncode, done.stdout, done.stderr


def probe(name, transport=EXAMPLE):
    code, output, errors = python(PROBES, name, PYTHONPATH=str(transport))
    assert code == 0, errors
    return json.loads(output)


@pytest.mark.slow
def test_results_and_statuses_are_those_of_real_grpc() -> None:
    real = probe("real")
    assert probe("emulated") == real
    for outcomes in real.values():
        assert outcomes["abort"] == "NOT_FOUND: no such key"
        assert (outcomes["late"], outcomes["stopped"]) == ("DEADLINE_EXCEEDED", "UNAVAILABLE")


@pytest.mark.slow
def test_a_diagram_shows_fields_and_statuses_and_the_users_lines(tmp_path) -> None:
    shutil.copytree(EXAMPLE, installed := tmp_path / "site-packages")
    text = " ".join(probe("diagram", installed).replace("│", "").split())
    assert "Run(action='echo', seconds=0.0)" in text
    assert (
        "Run returns (text='echo', granted=False, orders=[(action='echo', seconds=0.0)], "
        "colours={'a': RED, 'b': BLUE})"
    ) in text
    assert "UNKNOWN \"Unexpected <class 'ValueError'>: boom\"" in text
    assert "(probes.py:" in text
    assert "(channels.py:" not in text


@pytest.mark.slow
def test_a_lost_or_duplicated_message_is_a_broken_connection() -> None:
    is_handled_once, first_words = probe("faulty")
    assert is_handled_once
    assert first_words == ["UNAVAILABLE", "text:"]


@pytest.mark.slow
def test_what_is_not_covered_ends_the_check_even_if_it_is_caught() -> None:
    found = probe("uncovered")
    assert found.pop("caught") == found["stream"]
    for feature, text in found.items():
        assert text.startswith("ProgramError: grpc_transport does not cover ")
        assert feature in text


@pytest.mark.slow
def test_the_error_for_real_grpc_names_the_example() -> None:
    assert f"examples/{EXAMPLE.name}" in probe("rejected")


@pytest.mark.slow
def test_a_retry_deposits_twice_and_its_trace_replays(tmp_path) -> None:
    shutil.copytree(EXAMPLE, tmp_path / EXAMPLE.name)
    command = ["-m", "happysim", "check", "grpc_stubs/check_bank.py", "--show"]
    code, output, errors = python(*command, folder=tmp_path)
    assert code == 0, output + errors
    assert "Holds (exhaustive" in output
    assert output.count("Deposit(id='rent', amount=10)") == 2
    assert "__builtins__" not in output

    (trace,) = tmp_path.rglob("*.trace")
    _, output, errors = python("-m", "happysim", "replay", trace, folder=tmp_path)
    assert "as recorded" in output, output + errors
