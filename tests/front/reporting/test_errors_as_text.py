"""Formatting errors: the message, and the lines of the user's code that led to it."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim import PropertyError, always, check
from happysim.errors import HappysimError
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from tests.support.project import Project

STATED = """
import json

def helper(world):
    return inner(world)

def inner(world):
    {0}

@always(counting)
def p(world):
    return helper(world)

@always(lambda: helper(None))
def q(world):
    return True
"""


def text_of(project: Project, name: str, body: str) -> str:
    """Return the text of an error that is raised while a property is checked."""
    project.count("p.py", STATED.format(body))
    with project.imported("p.py") as module, pytest.raises(Exception) as raised:  # noqa: PT011
        check(getattr(module, name))
    return error_as_text(raised.value)


def test_a_happysim_error_shows_the_innermost_user_line(project: Project) -> None:
    assert text_of(project, "p", "return {}[7]") == (
        "property p raised KeyError: 7; a property returns True, False or a message that says what "
        "is wrong\n  at p.py:19, in inner\n      return {}[7]"
    )


@pytest.mark.parametrize("body", ["return {}[7]", "return json.loads('{')"])
def test_any_other_error_shows_all_user_lines_and_no_library_line(
    project: Project, body: str
) -> None:
    error, *lines = text_of(project, "q", body).splitlines()
    assert error.startswith(("KeyError: 7", "JSONDecodeError: Expecting property name"))
    assert lines == [
        "  at p.py:25, in <lambda>",
        "      @always(lambda: helper(None))",
        "  at p.py:16, in helper",
        "      return inner(world)",
        "  at p.py:19, in inner",
        f"      {body}",
    ]


def test_notes_are_shown_and_an_error_without_a_user_line_has_none() -> None:
    error = HappysimError("this is wrong")
    error.add_note("at choice 3 of 7")
    assert error_as_text(error) == "this is wrong\n  at choice 3 of 7"


def test_an_error_outside_user_code_is_shown_with_its_traceback() -> None:
    with pytest.raises(AttributeError) as raised:
        short_path(None)  # type: ignore[arg-type]
    assert error_as_text(raised.value).startswith("Traceback (most recent call last):\n")


def test_a_path_is_shown_as_short_as_it_can_be(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert short_path(tmp_path / "a" / "b.py") == "a/b.py"
    assert short_path(tmp_path.parent / "b.py") == str(tmp_path.parent / "b.py")
    assert short_path(Path("a/b.py")) == "a/b.py"


def test_an_attribute_of_none_gets_advice_on_nodes_that_are_not_up() -> None:
    prop = always(lambda: None)(lambda world: world.role)
    with pytest.raises(PropertyError, match="until it has started and while it is down"):
        prop.ask(prop.function, None)
    with pytest.raises(PropertyError, match="a property returns True, False or a message"):
        prop.ask(prop.function, 7)
