"""doctor says which kernel runs, what is missing, and how to get it."""

from __future__ import annotations

import sys
from importlib.util import find_spec

import pytest

from happysim.front.cli import main
from happysim.front.commands import doctor
from happysim.kernel import switch
from happysim.sandbox.installation import install_command, rebuild_command
from tests.support.project import LOCK, Project


def lines(capsys: pytest.CaptureFixture[str]) -> dict[str, str]:
    output = [line.split("  ", 1) for line in capsys.readouterr().out.splitlines()]
    return {what.strip(): found.strip() for what, found in output if what.strip()}


@pytest.mark.slow
def test_a_healthy_installation_lists_its_components(capsys: pytest.CaptureFixture[str]) -> None:
    built = find_spec("happysim.kernel._native") is not None
    assert main(["doctor"]) == (0 if built else 2)
    output = lines(capsys)
    assert {"happysim", "Python", "kernel", "processors", "memory", "z3-solver"} <= set(output)
    assert built == output["kernel"].startswith("native")


def test_a_kernel_that_was_asked_for_is_named(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(switch.VARIABLE, "reference")
    main(["doctor"])
    assert lines(capsys)["kernel"].startswith("reference, because HAPPYSIM_KERNEL=reference")
    monkeypatch.setenv(switch.VARIABLE, "fast")
    assert main(["doctor"]) == 2
    assert "fast is not a kernel" in lines(capsys)["kernel"]


def test_a_command_names_an_unknown_kernel_without_a_traceback(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    project.write("lock.py", LOCK)
    monkeypatch.setenv(switch.VARIABLE, "fast")
    said = project.run("check", "lock.py", "--workers", "1")
    assert said.code == 2
    assert "fast is not a kernel" in said.out + said.err
    assert "Traceback" not in said.out + said.err


def test_a_missing_component_comes_with_installation_advice(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(switch.VARIABLE, raising=False)
    monkeypatch.setattr(doctor, "native", lambda: (None, "the native kernel is not built"))
    monkeypatch.setattr(doctor, "version_of", lambda package: "" if package == "rich" else "1.0")
    assert main(["doctor"]) == 2
    output = capsys.readouterr().out
    assert "the native kernel is not built" in output
    assert "to do: searches are about 5 times slower; install Rust" in output
    assert rebuild_command() in output
    assert install_command("rich") in output
    assert install_command("z3-solver") not in output


def test_a_package_that_fails_to_load_is_a_problem(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "z3", None)
    text, is_well = doctor.report()
    assert "but it fails to load: ModuleNotFoundError" in text
    assert not is_well


def test_an_untested_python_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "not tested" not in doctor._python().found
    monkeypatch.setattr("sysconfig.get_config_var", lambda name: name == "Py_GIL_DISABLED")
    assert "not tested on free-threaded builds" in doctor._python().found
    monkeypatch.setattr(doctor, "NEWEST_PYTHON", (3, 10))
    assert "not tested on this version" in doctor._python().found
