"""Values are shown as their author wrote them, and a trace spells them in ASCII."""

import json
import re

import pytest

from happysim import check

MODEL = """
from happysim import Node, World, action, always, message, on

@message
class Vote:
    city: str

class Voter(Node):
    voted_for: str = ""
    seen: dict[str, str] = {}

    @action(over=["Москва"], when=lambda self: not self.voted_for)
    def vote(self, host, city):
        self.voted_for = city + "\\u202e"
        host.send(host.peers[0], Vote(host.choose([city, "Киев"])))
        host.set_timer("again", city, seconds=1)

    @on.timer("again")
    def again(self, host, city):
        pass

    @on(Vote)
    def count(self, host, sender, vote):
        self.seen[vote.city] = vote.city * 40

def town():
    return World.of(Voter("東京"), Voter("e\\u0301"))

@always(town)
def nobody_votes(world):
    assert world["東京"].seen == {}
"""


@pytest.fixture
def trace(project):
    project.write("town.py", MODEL)
    return project.trace("town.py")


@pytest.mark.parametrize("words", ["show", "show --table", "replay", "shrink"])
def test_a_command_shows_letters_and_escapes_what_is_invisible(project, trace, words):
    said = project.run(*words.split(), str(trace)).out
    assert r"'Москва\u202e'" in said
    assert r"\u04" not in said


def test_a_check_shows_letters_and_saves_escapes(project, trace):
    assert r"\u04" not in project.run("check", "town.py").out
    assert "Москва" not in trace.read_text(encoding="utf-8")


@pytest.mark.parametrize("words", ["check town.py", "replay traces"])
def test_json_has_letters_in_reasons_and_changed_values(project, trace, words):
    [result] = json.loads(project.run(*words.split(), "--json").out)["results"]
    texts = [result["text"], result["verdict"]["reason"]]
    for step in result["run"]["steps"]:
        texts += [change["after"] for change in step["changes"]]
    assert "Москва" in "".join(texts)
    assert r"\u04" not in "".join(texts)


def test_the_text_of_a_verdict_has_letters(project):
    project.write("town.py", MODEL)
    with project.imported("town.py") as town:
        assert "Москва" in str(check(town.nobody_votes))


def test_a_diff_shows_letters(project, trace):
    lines = trace.read_text(encoding="utf-8").splitlines()
    first_step = next(at for at, line in enumerate(lines) if line.startswith("act "))
    project.write("empty.trace", "\n".join([*lines[:first_step], "end"]))
    project.edit("town.py", ('assert world["東京"].seen == {}', "return True"))
    said = project.run("diff", str(trace), "empty.trace").out
    assert "vote('Москва')" in said
    assert r"\u04" not in said


def test_the_data_of_a_page_has_letters(project, trace):
    project.run("show", str(trace), "--html", "run.html")
    page = (project.root / "run.html").read_text(encoding="utf-8")
    data, _ = json.JSONDecoder().raw_decode(page, re.search(r'\{"title":', page).start())
    text = json.dumps(data, ensure_ascii=False)
    assert "Москва" in text
    assert r"\u04" not in text


def test_a_step_may_be_named_as_it_is_shown(project):
    project.write("town.py", MODEL)
    with project.imported("town.py") as town:
        world = town.town().follow("act 東京 vote('Москва') choosing 'Киев'")
        assert world["東京"].voted_for.startswith("Москва")
