"""The names of tasks and threads, and the texts of their code locations."""

from __future__ import annotations

import pytest

from happysim.model.program_step import Actor, Role, Site
from happysim.model.raised import Line
from happysim.trace.render.actor_names import ActorNames, function_of
from tests.support.slices import library, own, task, thread

SOURCE = """\
plain()  # a comment
total = add(
    one,
    [two]
)
async with lock:
send(with_care)
"""
WORKER = task()


@pytest.fixture
def line(tmp_path):
    def line(number, function="work", file="app.py"):
        path = tmp_path / "shop" / file
        path.parent.mkdir(exist_ok=True)
        path.write_text(SOURCE)
        return Line(str(path), number, function, is_own=file == "app.py")

    return line


def text_of(site, **options):
    return ActorNames([], "...").site(site, WORKER, **options)


def test_tasks_of_one_name_and_program_are_numbered_by_creation():
    actors = [task(number=5), task(number=2), task("main.<locals>.poll", 3), task(program="q")]
    names = ActorNames([*actors, *actors], "...")
    assert [*map(names.peek, actors)] == ["work#2", "work#1", "poll", "work"]
    assert names.peek(task("late")) == "late"
    assert names.peek(task(name="named")) == "named"


def test_a_thread_has_the_name_of_its_program_if_it_is_alone():
    callback = Actor("q", 0, Role.CALLBACK, 1)
    actors = [thread(0), thread(1), thread(2, name="saver"), thread(0, "q"), callback]
    names = ActorNames(actors, "...")
    expected = ["the main thread", "thread 1", "thread saver", "q", "a callback"]
    assert [*map(names.actor, actors)] == expected


@pytest.mark.parametrize(
    ("actor", "first", "later"),
    [
        (task(), "work", "work"),
        (task(arguments="1"), "work(1)", "work"),
        (task(name="job"), "job (work)", "job"),
        (task(name="job", arguments="1"), "job (work: 1)", "job"),
    ],
)
def test_only_the_first_mention_of_a_task_has_its_details(actor, first, later):
    names = ActorNames([actor], "...")
    assert [names.peek(actor), names.actor(actor), names.actor(actor)] == [later, first, later]


@pytest.mark.parametrize(
    ("number", "is_leaving", "text"),
    [
        (1, False, "at `plain()`"),
        (2, False, "at `total = add(one, [two])`"),
        (3, False, "at `one,`"),
        (5, False, "at `total = add(one, [two])`"),
        (6, False, "at `async with lock`"),
        (6, True, "on leaving `async with lock`"),
        (7, True, "at `send(with_care)`"),
    ],
)
def test_a_line_is_quoted_with_all_that_its_brackets_hold(line, number, is_leaving, text):
    assert text_of(Site(line(number), is_leaving=is_leaving)) == f"{text} (app.py:{number})"


def test_a_function_is_named_unless_it_is_the_task_s_own(line):
    assert text_of(Site(line(1, "Shop.work")), has_source=False) == "(app.py:1)"
    assert text_of(Site(line(1, "helper"))) == "in helper at `plain()` (app.py:1)"
    assert text_of(Site(own(4))) == "(app.py:4)"
    assert text_of(Site()) == ""


@pytest.mark.parametrize(
    ("file", "place"), [("jobs.py", "jobs.py:6"), ("__init__.py", "shop/__init__.py:6")]
)
def test_the_lines_of_a_library_call_are_quoted_once(line, file, place):
    names = ActorNames([], "...")
    site = Site(line(1, "helper"), (line(6, "Job.save", file),), is_leaving=True)
    first = f"in Job.save at `async with lock` ({place}, from app.py:1: `plain()`)"
    assert [names.site(site, WORKER) for _ in range(2)] == [first, "in Job.save (app.py:1)"]


@pytest.mark.parametrize(
    ("functions", "text"),
    [
        ("A.a B.b C.c", "A.a > B.b > C.c"),
        ("A.a B.b C.c D.d", "A.a > ... > C.c > D.d"),
        ("A.a A.b A.c A.d B.b", "A.a > d > B.b"),
        ("_Call.__await__ B.b", "B.b"),
        ("_Call.__await__", "_Call.__await__"),
        ("Call.__await__ B.b", "Call.__await__ > B.b"),
        ("_Call.run B.b", "_Call.run > B.b"),
    ],
)
def test_a_deep_stack_keeps_its_outermost_and_innermost_classes(functions, text):
    assert text_of(Site(library=tuple(map(library, functions.split())))) == f"in {text}"


@pytest.mark.parametrize(
    ("frame", "name"),
    [
        (own(1, "main.<locals>.poll"), "poll"),
        (library("make.<locals>.Job.save"), "Job.save"),
        (library("save"), "store.save"),
        (library("save", "/nowhere/lib/_impl.py"), "lib.save"),
        (library("retry.<locals>.inner"), "store.retry.inner"),
        (library("_Job.run.<locals>.inner"), "_Job.run.inner"),
    ],
)
def test_a_library_function_is_named_with_its_class_or_module(frame, name):
    assert function_of(frame) == name
