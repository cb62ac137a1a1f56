"""A replay obeys the `assuming` of its scenario."""

from __future__ import annotations


def test_a_saved_trace_that_a_new_assumption_rules_out_passes_after_an_update(project) -> None:
    prop = "\nstays_low = always(counting)(lambda world: world['a'].n < 2)\n"
    project.count("model.py", prop)
    assert project.run("check", "model.py").code == 1
    (trace,) = project.root.rglob("*.trace")
    project.count("model.py", "\nbounded(assuming=lambda w: w['a'].n < 2)(counting)" + prop)
    said = project.run("replay", str(trace))
    assert said.code == 3
    assert "ruled out by assuming=: act a go" in said.flat
    assert project.run("shrink", "--update", str(trace)).code == 0
    assert project.run("replay", str(trace)).code == 0


def test_a_trace_replays_under_the_bounds_of_its_property(project):
    source = "\n@bounded(assuming=lambda w: w['a'].n < {})\n@always(counting)\n"
    source += "def small(world):\n    return world['a'].n < 2\n"
    project.count("model.py", source.format(3))
    assert project.run("check", "model.py").code == 1
    (trace,) = project.root.rglob("*.trace")
    assert project.run("replay", str(trace)).code == 1
    project.count("model.py", source.format("1 + 1"))
    said = project.run("replay", str(trace))
    assert (said.code, "the scenario has changed" in said.flat) == (3, True)
