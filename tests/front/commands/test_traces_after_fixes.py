"""A trace survives a fix that changes a message, and one bad trace hides no other."""

import json

import pytest

pytestmark = pytest.mark.usefixtures("short_replays")

MODEL = """
from happysim import Node, World, always, message, on, remote

@message
class Write:
    {fields}

class Store(Node):
    seen: int = 0
    values: list[int] = []

    @remote
    def write(self, host, {parameters}):
        if {is_new}:
            self.seen = value
            self.values.append(value)

    @on(Write)
    def store(self, host, sender, write):
        value = write.value
        if {is_new}:
            self.seen = value
            self.values.append(value)

class Writer(Node):
    def on_start(self, host):
        for value in (1, 2):
            host.send("store", {kind}({arguments}))

def pair():
    return World.of(Store("store"), Writer("writer"))

@always(pair)
def in_order(world):
    return world["store"].values == sorted(world["store"].values)
"""
VALUES = {"token": "7", "value": "value", "version": "10 * value"}


def model(parameters="token, value", kind="Store.write", is_fixed=False):
    names = parameters.split(", ")
    return MODEL.format(
        fields="; ".join(f"{name}: int" for name in names),
        parameters=parameters,
        is_new="value > self.seen" if is_fixed else "True",
        kind=kind,
        arguments=", ".join(VALUES[name] for name in names),
    )


@pytest.mark.parametrize("kind", ["Store.write", "Write"])
@pytest.mark.parametrize(
    "parameters", ["value, version", "token, value, version", "value", "value, token"]
)
def test_a_trace_passes_after_the_fix_and_fails_if_the_bug_returns(project, kind, parameters):
    project.write("model.py", model(kind=kind))
    project.trace("model.py")
    for words in ("replay", "traces"), ("shrink", "--update", "traces"):
        project.write("model.py", model(parameters, kind, is_fixed=True))
        assert project.run(*words).code == 0
        assert project.run("replay", "traces").code == 0
        project.write("model.py", model(parameters, kind))
        said = project.run("replay", "traces")
        assert said.code == 1
        assert "near the saved" in said.flat or "as recorded" in said.flat


@pytest.fixture
def folder(project):
    """Save a trace that fails, after four that are errors."""
    project.write("model.py", model())
    text = project.trace("model.py").read_text()
    project.write("exits.py", model() + "raise SystemExit(0)")
    project.write("traces/a/damaged.trace", text[:150])
    project.write("traces/a/exits.trace", text.replace("model:", "exits:"))
    project.write("traces/a/gone.trace", text.replace(":in_order", ":gone"))
    project.write(
        "traces/a/long.trace", text.replace("found:", f"test: '{'x' * 999}.py::t'\nfound:")
    )


@pytest.mark.usefixtures("folder")
def test_each_trace_gets_its_result(project):
    said = project.run("replay", "traces")
    assert said.code == 1
    assert "0 passed, 1 failed, 0 inconclusive; 4 errors" in said.out
    results = json.loads(project.run("replay", "traces", "--json").out)["results"]
    assert [result["status"] for result in results] == ["error"] * 4 + ["failed"]


@pytest.mark.usefixtures("folder")
def test_an_error_is_no_pass(project):
    project.write("model.py", model(is_fixed=True))
    said = project.run("replay", "traces")
    assert said.code == 2
    assert "1 passed, 0 failed, 0 inconclusive; 4 errors" in said.out


@pytest.mark.usefixtures("folder")
def test_an_update_and_a_check_go_on_after_errors(project):
    assert "0 of 5 traces updated; 4 errors" in project.run("shrink", "--update", "traces").out
    assert project.run("check", "model.py").code == 1
