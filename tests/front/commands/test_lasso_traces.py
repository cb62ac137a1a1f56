"""Lassos through the command line: drawn, saved, replayed and shrunk."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks.planted import endless_retries
from happysim import check, show, shrink, uniform
from happysim.search.liveness.lassos import lasso_of
from happysim.search.schedule import follow
from properties.support.sizes import sized
from tests.models import livelocks
from tests.models.broken import livelocks as broken
from tests.search.liveness import test_timer_resets
from tests.support.project import Project
from tests.support.tables import slow_case

STATED = """
from happysim import action, uniform

class Climber(Node):
    count: int = 0

    @action()
    def climb(self, host):
        self.count += 1

overtaken = a_waiter_gets_the_lock.over(workers, queues=False)
outbidding = one_wins.over(proposers, gives_way=False)
stuck = eventually(transactions)(lambda world: False)

@bounded(by=uniform(1, steps=3))
def endless():
    return World.of(Climber("n"))

hot = eventually(endless)(lambda world: False)
"""


def saved(project: Project, name: str = "overtaken") -> str:
    project.write("p.py", Path(livelocks.__file__).read_text(encoding="utf-8") + STATED)
    return str(project.trace(f"p.py::{name}"))


def test_the_diagram_links_the_end_of_the_cycle_to_its_start() -> None:
    verdict = check(broken.answer_lost)
    bars = [line[:3] for line in show(verdict, width=100).splitlines()[3:9]]
    assert bars == ["  0", "  1", "  2", "╭►3", "│ 4", "╰─ "]
    assert ",>3" in show(verdict, ascii=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "header"),
    [
        ("overtaken", "cycle: 7"),
        ("outbidding", "cycle: 8"),
        ("stuck", "cycle: 0"),
        ("hot", "hot: 1000"),
    ],
)
def test_a_saved_lasso_replays_and_shrinks_to_itself(
    project: Project, name: str, header: str
) -> None:
    path = saved(project, name)
    assert f"\n{header}\n" in Path(path).read_text(encoding="utf-8")
    said = project.run("replay", path)
    assert (said.code, said.out.splitlines()[2][-11:]) == (1, "as recorded")
    assert f"saved: {path}" in project.run("shrink", path).out


def test_the_page_and_the_plot_show_the_cycle(project: Project) -> None:
    path = saved(project)
    for option, file, mark in (
        ("--html", "a.html", '"cycle": 7'),
        ("--plot", "a.svg", "repeats for"),
    ):
        assert project.run("show", path, option, file).code == 0
        assert mark in Path(file).read_text(encoding="utf-8")


@pytest.mark.parametrize(
    ("change", "code", "said"),
    [
        (("self.line and not self.queues", "False"), 0, "no longer violated"),
        (
            ('host.set_timer("again")\n\n    @on(Granted)', "self.ask(host)\n\n    @on(Granted)"),
            1,
            "diverged",
        ),
    ],
)
def test_a_replay_follows_the_code(
    project: Project, change: tuple[str, str], code: int, said: str
) -> None:
    path = saved(project)
    project.edit("p.py", change)
    replayed = project.run("replay", path)
    assert said in replayed.out
    assert replayed.code == code


@pytest.mark.parametrize(
    ("header", "said"),
    [
        ("cycle: 6", "these steps are not a cycle"),
        slow_case("cycle: 8", "from 0 to 7"),
        ("cycle: -1", "from 0 to 7"),
        slow_case("hot: 99999999", "from 1 to"),
        ("cycle: 7\nhot: 5", "remove one"),
    ],
)
def test_a_wrong_header_is_rejected(project: Project, header: str, said: str) -> None:
    path = saved(project)
    project.edit(path, ("cycle: 7", header))
    replayed = project.run("replay", path)
    assert replayed.code == 2
    assert said in replayed.err


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3)[:: sized(3, 1)])
def test_stem_and_cycle_shrink(seed: int) -> None:
    found = check(broken.token_lost, by=uniform(seed))
    twice = replace(
        found, schedule=found.schedule + found.schedule[-found.cycle :], cycle=2 * found.cycle
    )
    small = shrink(twice)
    # The token is passed and dropped; then each of three beats, which fairness demands.
    assert (len(small.schedule), small.cycle, small.minimal) == (5, 3, True)


def test_an_unfair_cycle_is_not_a_counterexample() -> None:
    found = check(broken.token_lost)
    with pytest.raises(ValueError, match="does not violate"):
        shrink(replace(found, cycle=1))
    world = found.of.scenario.worlds[""]
    assert lasso_of(follow(world, found.schedule), found.of).cycle == 3
    assert lasso_of(follow(world, found.schedule[:-1]), found.of) is None


def test_a_replay_notices_that_a_timer_is_no_longer_reset(project: Project) -> None:
    source = Path(test_timer_resets.__file__).read_text(encoding="utf-8")
    project.write("p.py", source)
    path = str(project.trace("p.py::stands"))
    assert "as recorded" in project.run("replay", path).out
    project.edit("p.py", ("if host.choose(self.renews)", "if not host.choose(self.renews)"))
    assert "no longer violated" in project.run("replay", path).out


def test_a_cycle_in_which_messages_pile_up_replays(project: Project) -> None:
    project.write("p.py", Path(endless_retries.__file__).read_text(encoding="utf-8"))
    said = project.run("replay", str(project.trace("p.py::answered"))).out
    assert "as recorded" in said
    assert "pile up" in said
