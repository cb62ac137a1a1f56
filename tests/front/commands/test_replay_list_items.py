"""The trace of a property in a list, a tuple or a loop never passes by replaying another item."""

import re
from dataclasses import replace

import pytest

from happysim.trace.file.format import dumps
from happysim.trace.file.storage import read
from tests.support.tables import combinations

MODEL = """
from happysim import Node, World, action, always
from happysim.invariants import monotonic

class Server(Node):
    term: int = 0
    commit: int = 0

    @action(when=lambda self: self.commit < 2)
    def step(self, host):
        self.commit, self.term = self.commit + 1, 1 - self.term

def one():
    return World.of(Server("a"))

def follows(field):
    def check(world):
        return getattr(world["a"], field) == world["a"].commit
    return always(one)(check)
"""
LOOP = """
for field in FIELDS:
    @always(one)
    def follows_commit(world, field=field):
        return getattr(world["a"], field) == world["a"].commit
"""
FORMS = {
    "list": "rising = [monotonic(one, field) for field in FIELDS]",
    "tuple": "rising = tuple(map(follows, FIELDS))",
    "dict": "rising = dict(enumerate(map(follows, FIELDS)))",
    "nested": "rising = [[follows(field)] for field in FIELDS]",
    "lambdas": "rising = [always(one)(check) for check in CHECKS]",
    "loop": LOOP,
}
FIX = "1 - self.term", "self.term + 1"


def write(project, form, fields):
    checks = ", ".join(f"lambda world: world['a'].{field} == world['a'].commit" for field in fields)
    code = FORMS[form].replace("FIELDS", repr(fields)).replace("CHECKS", f"[{checks}]")
    project.write("model.py", f"{MODEL}\n{code}\n")


def saved(project, form, is_old, fields=("term",)):
    write(project, form, fields)
    path = project.trace("model.py")
    if is_old:
        trace = read(path)
        setup = {part: digits for part, digits in trace.setup.items() if part != "item"}
        path.write_text(dumps(replace(trace, setup=setup)))
    return path


@pytest.mark.parametrize(("form", "is_old"), combinations(FORMS, [False, True]))
def test_a_trace_follows_its_item_and_passes_once_the_bug_is_fixed(project, form, is_old):
    saved(project, form, is_old, ("term", "commit"))
    write(project, form, ("commit", "term"))
    said = project.run("replay", "traces")
    assert (said.code, "as recorded" in said.flat) == (1, True), said
    project.edit("model.py", FIX)
    assert project.run("replay", "traces").code == 0


@pytest.mark.parametrize("is_old", [False, True])
def test_the_variable_of_a_loop_is_an_item_too(project, is_old):
    saved(project, "loop", is_old, ("commit", "term"))
    write(project, "loop", ("term", "commit"))
    assert project.run("replay", "traces").code == 1


@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize("form", ["list", "tuple", "lambdas"])
def test_the_trace_of_a_removed_item_is_an_error_with_a_remedy(project, form, is_old):
    path = saved(project, form, is_old)
    write(project, form, ("commit",))
    said = project.run("replay", "traces")
    assert said.code == 2, said
    digits = re.search(r"write `item (\S+)`", " ".join((said.out + said.err).split()))[1]
    trace = read(path)
    path.write_text(dumps(replace(trace, setup={**trace.setup, "item": digits})))
    assert project.run("replay", "traces").code == 0


def test_the_digest_of_an_item_keeps_its_meaning(project):
    # Users have saved these, so they must be the same in every release and on every Python.
    digests = []
    for form in "list", "lambdas":
        path = saved(project, form, is_old=False)
        digests.append(read(path).setup["item"])
        path.unlink()
    assert digests == ["b678-c353", "e1ff-c519"]
