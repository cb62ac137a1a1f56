"""A child that misbehaves gives a clear error, and no child outlives its check."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from happysim import ExternalError, ScenarioError, World, check, external, simulate
from happysim.external.json_lines import Misbehaved, parse
from properties.support.sizes import sized
from tests.external.support import alone, is_quiet
from tests.support.tables import slow_case

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux can adopt daemons")


@pytest.mark.parametrize(
    ("code", "text"),
    [
        ("sys.exit(3)", "exited with code 3"),
        slow_case("os.kill(os.getpid(), 9)", "exited with code 137 (SIGKILL)"),
        slow_case("print('hello', flush=True); time.sleep(600)", "not a JSON object: 'hello'"),
        slow_case("while True: os.write(1, b'x' * 65536)", "flooded stdout: over 16 MiB"),
        slow_case("while True: os.write(1, b'\\n' * 65536)", "flooded stdout: 10,000 lines"),
        slow_case("while True: os.write(2, b'about to misbehave' * 9999)", "flooded stderr"),
        ("say(dest='nobody', body=1)", "to 'nobody', but this world only has n"),
        slow_case("os.write(1, b'{\"done\":true}\\nmore\\n')", "after the end of its reply"),
    ],
)
def test_an_error_has_the_trace_and_stderr(code: str, text: str) -> None:
    with pytest.raises(ExternalError) as caught:
        check(is_quiet.over(alone, arguments=("faulty", code)))
    message = str(caught.value)
    assert text in message.splitlines()[0]
    assert '{"do":"timer","name":"first"}\n    {"do":"timer","name":"second"}\n' in message
    assert "about to misbehave" in message.partition("the end of its stderr:")[2]
    assert message.endswith("the steps that led to it:\n    fire n first\n    fire n second")


def test_a_child_that_hangs_times_out() -> None:
    with pytest.raises(ExternalError, match=r'(?s)within 0.1 s.*timeout=.*"do":"start"'):
        World.of(external("n", "sleep 600", timeout=0.1))


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (b"[1]", "not a JSON object"),
        (b"\xff", "not a JSON object"),
        (b'{"disk": NaN}', "not a JSON object"),
        (b'{"disk": ' + b"[" * 200 + b"]" * 200 + b"}", "nested over 100 deep"),
        (b'{"disk": ' + b"[" * 100_000, "nested over 100 deep"),
        (b"{}", "needs one of the fields"),
        (b'{"done": false}', '"done" must be true'),
        (b'{"done": true, "timer": {}}', "has no field 'timer'"),
        (b'{"done": true, "view": 1}', '"view" must be an object'),
        (b'{"done": true, "timers": {"t": -1}}', '"timers" must be'),
        (b'{"done": true, "timers": {"a b": 1}}', '"timers" must be'),
        (b'{"done": true, "reset": ["t"]}', 'is not in "timers"'),
        (b'{"done": true, "version": 2}', '"version" must be 1'),
        (b'{"dest": "a"}', 'needs a "body"'),
        (b'{"ask": "choice", "options": []}', "a nonempty list"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_invalid_line_is_explained(line: bytes, text: str) -> None:
    with pytest.raises(Misbehaved, match=text):
        parse(line)


@pytest.mark.parametrize("command", [[], 5, ["a", 5], "'open"])
def test_an_invalid_command_is_rejected(command: Any) -> None:
    with pytest.raises(ScenarioError, match="give the command as a list of strings"):
        external("n", command)


def test_a_missing_command_is_named(tmp_path: Path) -> None:
    with pytest.raises(ExternalError, match="absent' was not found"):
        external("n", [tmp_path / "absent"])


def survivors(pids: Path) -> list[str]:
    listed = pids.read_text().split()
    assert listed
    return [each for each in listed if Path("/proc", each).exists()]


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@on_linux
@pytest.mark.parametrize("run", [check, lambda prop: simulate(prop.scenario)])
def test_no_descendant_outlives_a_check(run: Callable[..., object], tmp_path: Path) -> None:
    run(is_quiet.over(alone, arguments=("parent", str(tmp_path / "pids"), "end")))
    assert survivors(tmp_path / "pids") == []


@pytest.mark.slow
@on_linux
@pytest.mark.parametrize("ending", sized(["SIGKILL"], ["SIGKILL", "SIGINT"]))
def test_no_descendant_outlives_a_killed_checker(ending: str, tmp_path: Path) -> None:
    pids = tmp_path / "pids"
    code = (
        "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
        "from happysim import World, external\n"
        f"World.of(external('n', {[sys.executable, str(Path(__file__).with_name('nodes.py'))]}"
        f" + ['parent', {str(pids)!r}, 'hang'], timeout=600)).choices()"
    )
    with subprocess.Popen([sys.executable, "-c", code], stderr=subprocess.DEVNULL) as checker:
        try:
            wait_until(lambda: pids.exists() and pids.read_text().endswith("\n"))
            assert len(survivors(pids)) == 3
        finally:
            os.kill(checker.pid, signal.Signals[ending])
    wait_until(lambda: not survivors(pids))
