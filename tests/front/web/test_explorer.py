"""The explorer's backend: its views, its saved traces, and its access checks."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bounded,
    duplicating,
    eventually,
    message,
    on,
    reachable,
    unordered,
)
from happysim.errors import ScheduleError
from happysim.front.commands.explore import subject_of
from happysim.front.options import UsageError
from happysim.front.web.explorer_model import ExploreError, ExplorerModel, Subject, properties_over
from happysim.spec.scenario import scenario_of
from happysim.specifications import refines
from happysim.trace.file.storage import read
from happysim.trace.replay import replay
from tests.support.project import Project

ROOT = Path(__file__).parents[3]


@message
class Add:
    number: int


class Sum(Node):
    total: int = 0

    @on(Add)
    def add(self, host: Host, sender: str, request: Add) -> None:
        self.total += request.number
        assert self.total < 7, "no room"


class Giver(Node):
    def on_start(self, host: Host) -> None:
        for number in (1, 2, 4):
            host.send("sum", Add(number))


def adding() -> World:
    return World.of(Sum("sum"), Giver("giver"), faults=Faults(drops=1))


@always(adding)
def is_never_three(world: World) -> bool | str:
    return world["sum"].total != 3 or "it is three"


@reachable(adding)
def is_six(world: World) -> bool:
    return bool(world["sum"].total == 6)


class Clocked(Node):
    seen: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("look")

    @on.timer("look")
    def look(self, host: Host) -> None:
        self.seen = host.now


def clocked() -> World:
    return World.of(Clocked("n"))


class Bouncer(Node):
    n: int = 0

    @action(when=lambda self: True)
    def go(self, host: Host) -> None:
        self.n = self.n % 2 + 1


def bouncing() -> World:
    return World.of(Bouncer("b"))


@eventually(bouncing)
def gets_to_three(world: World) -> bool:
    return bool(world["b"].n == 3)


ONE, TWO, FOUR = (f"deliver giver -> sum Add(number={number})" for number in (1, 2, 4))


@pytest.fixture
def explored(tmp_path: Path) -> ExplorerModel:
    scenario = is_never_three.scenario
    stated = properties_over(scenario, [is_never_three, is_six])
    return ExplorerModel(Subject(scenario, stated), tmp_path, seconds=5)


class Repeater(Node):
    @action
    def repeat(self, host: Host) -> None:
        host.send("sum", Add(1))


@pytest.mark.parametrize("network", [unordered, duplicating])
def test_a_choice_sends_what_its_handler_sends(network, tmp_path: Path) -> None:
    scenario = scenario_of(lambda: World.of(Sum("sum"), Repeater("r"), network=network()), {})
    model = ExplorerModel(Subject(scenario, properties_over(scenario, [])), tmp_path, seconds=5)
    choices = model.look("", ["act r repeat"] * 2, 2)["choices"]
    sends = {each["kind"]: each["sends"] for each in choices}
    assert sends == {"deliver": [], "act": ["r -> sum Add(number=1)"]}


def test_each_choice_says_what_it_would_do(explored: ExplorerModel) -> None:
    choices = {each["choice"]: each for each in explored.look("", [ONE], 1)["choices"]}
    assert choices[TWO]["notes"] == ["total: 1 → 3"]
    assert choices[TWO]["breaks"] == [
        {"name": "is_never_three", "is_wanted": False, "reason": "it is three"}
    ]
    assert choices[FOUR]["breaks"] == []
    assert [each for each in choices if each.startswith("drop")] == [
        f"drop giver -> sum Add(number={number})" for number in (2, 4)
    ]


def test_a_path_is_checked_and_an_earlier_state_can_be_selected(
    explored: ExplorerModel,
) -> None:
    shown = explored.look("", [ONE, TWO], 0)
    assert [each["choice"] for each in shown["choices"] if not each["fault"]] == [ONE, TWO, FOUR]
    assert [(each["name"], each["at"]) for each in shown["properties"]] == [
        ("is_never_three", 2),
        ("is_six", None),
        ("no_handler_raises", None),
    ]
    assert shown["run"]["wrong"] == [2]


def test_a_handler_that_raises_ends_the_path(explored: ExplorerModel) -> None:
    (last,) = (each for each in explored.look("", [ONE, TWO], 2)["choices"] if not each["fault"])
    assert "no room" in last["raises"]
    shown = explored.look("", [ONE, TWO, FOUR], 3)
    assert (shown["choices"], "no room" in shown["ended"]) == ([], True)


def test_an_error_in_a_property_is_shown_at_its_step(tmp_path: Path) -> None:
    prop = always(adding)(lambda world: 1 / (world["sum"].total - 1) != 0)
    shown = ExplorerModel(Subject(prop.scenario, [prop]), tmp_path, seconds=5).look("", [ONE], 1)
    assert shown["properties"][0]["at"] == 1
    assert "ZeroDivisionError" in shown["properties"][0]["reason"]


def test_a_state_whose_next_step_needs_a_clock_is_still_shown(tmp_path: Path) -> None:
    shown = ExplorerModel(Subject(scenario_of(clocked)), tmp_path, seconds=5).look("", [], 0)
    assert (shown["choices"], "a search has no clock" in shown["ended"]) == ([], True)
    assert ("n", "seen", "0") in shown["run"]["cells"]


def test_one_of_several_initial_states_is_shown_and_the_others_are_named(tmp_path: Path) -> None:
    world = adding()
    scenario = scenario_of(lambda: {"fresh": world, "one": world.after(ONE)})
    explored = ExplorerModel(Subject(scenario), tmp_path, seconds=5)
    assert explored.look("", [], 0)["starts"] == ["fresh", "one"]
    assert ("sum", "total", "1") in explored.look("one", [], 0)["run"]["cells"]


def test_a_path_that_ends_in_a_lasso_has_its_cycle(tmp_path: Path) -> None:
    explored = ExplorerModel(Subject(gets_to_three.scenario, [gets_to_three]), tmp_path, seconds=5)
    path = explored.find("", [], "gets_to_three")["path"]
    shown = explored.look("", path, 0)
    # The counter goes 0, 1, 2, 1, 2, ...
    assert (len(path), shown["properties"][0]["lasso"]) == (3, {"cycle": 2, "hot": 0})
    assert shown["run"]["wrong"] == []
    assert explored.look("", path[:-1], 0)["properties"][0]["lasso"] is None


def test_a_violation_and_a_witness_are_found(explored: ExplorerModel) -> None:
    assert explored.find("", [], "is_never_three")["path"] == [ONE, TWO]
    assert sorted(explored.find("", [], "is_six")["path"]) == [TWO, FOUR]


def test_a_violation_is_searched_from_the_shown_state(explored: ExplorerModel) -> None:
    assert explored.find("", [TWO], "is_never_three")["path"] == [TWO, ONE]
    said = explored.find("", [ONE], "is_six")["said"]
    assert said.startswith("is_six, from this state: Unknown (a handler raised")


def saved_in(folder: Path) -> dict[str, tuple[str, ...]]:
    """Return the steps of each trace in `folder`, by its property. Each must replay as recorded."""
    traces = [read(path) for path in folder.glob("*/*.trace")]
    for trace in traces:
        replayed = replay(trace, ROOT)
        assert (replayed.broken, replayed.as_recorded) == (True, True)
    return {trace.prop.partition(":")[2]: trace.schedule for trace in traces}


def test_each_violation_is_saved_up_to_its_step(explored: ExplorerModel, tmp_path: Path) -> None:
    said = explored.keep("", [ONE, TWO, FOUR], "is_six")
    assert said.count("replay: happysim replay") == 2
    expected = {"is_never_three": (ONE, TWO), "no_handler_raises": (ONE, TWO, FOUR)}
    assert saved_in(tmp_path) == expected


def test_a_witness_is_saved_if_its_goal_is_selected(
    explored: ExplorerModel, tmp_path: Path
) -> None:
    with pytest.raises(ExploreError, match="not saved: this path violates no property, so"):
        explored.keep("", [TWO, FOUR], "is_never_three")
    with pytest.raises(ExploreError, match="violates no property and does not reach is_six"):
        explored.keep("", [TWO], "is_six")
    assert saved_in(tmp_path) == {}
    explored.keep("", [TWO, FOUR], "is_six")
    assert saved_in(tmp_path) == {"is_six": (TWO, FOUR)}


def test_a_lasso_is_saved_with_its_cycle(tmp_path: Path) -> None:
    explored = ExplorerModel(Subject(gets_to_three.scenario, [gets_to_three]), tmp_path, seconds=5)
    explored.keep("", ["act b go"] * 3, "gets_to_three")
    assert saved_in(tmp_path) == {"gets_to_three": ("act b go",) * 3}


@bounded(assuming=lambda world: world["sum"].total != 1)
def adding_two_first() -> World:
    return adding()


@always(adding_two_first)
def is_never_three_if_assumed(world: World) -> bool:
    return bool(world["sum"].total != 3)


def test_a_violation_that_the_scenario_rules_out_is_not_saved(tmp_path: Path) -> None:
    prop = is_never_three_if_assumed
    explored = ExplorerModel(Subject(prop.scenario, [prop]), tmp_path, seconds=5)
    assert "not saved: step 1 is ruled out by `assuming`" in explored.keep(
        "", [ONE, TWO], prop.name
    )
    assert saved_in(tmp_path) == {}
    explored.keep("", [TWO, ONE], prop.name)
    assert [*saved_in(tmp_path).values()] == [(TWO, ONE)]


@always(adding)
def divides(world: World) -> bool:
    return 1 / (world["sum"].total - 1) != 0


def test_an_error_in_a_property_is_saved_as_its_violation(tmp_path: Path) -> None:
    explored = ExplorerModel(Subject(divides.scenario, [divides]), tmp_path, seconds=5)
    explored.keep("", [ONE, TWO], "divides")
    assert saved_in(tmp_path) == {"divides": (ONE,)}


def test_a_property_that_no_replay_could_find_is_not_saved(tmp_path: Path) -> None:
    prop = always(lambda: adding())(lambda world: world["sum"].total != 1)  # noqa: PLW0108
    explored = ExplorerModel(Subject(prop.scenario, [prop]), tmp_path, seconds=5)
    assert "not saved: a replay could not find" in explored.keep("", [ONE], prop.name)
    assert saved_in(tmp_path) == {}


def test_only_choices_of_the_scenario_can_be_taken(explored: ExplorerModel) -> None:
    with pytest.raises(ScheduleError, match="not enabled here: deliver giver -> sum Add"):
        explored.look("", [ONE, ONE], 2)
    with pytest.raises(ExploreError, match=r"unknown property 'os\.system'; choose from is_never"):
        explored.find("", [], "os.system")


# -- the command -----------------------------------------------------------------------------------


def test_a_target_is_a_property_or_a_scenario_with_all_its_properties(
    lock: Project,
) -> None:
    def names(target: str) -> list[str]:
        with lock.imported("properties/lock.py"):
            return [prop.name for prop in subject_of(target, lock.root).properties]

    file = "properties/lock.py"
    assert names(f"{file}::unfenced") == ["unfenced", "no_handler_raises"]
    assert names(f"{file}::two_clients") == [
        "tokens_reach_the_store_in_order",
        "both_clients_write",
        "no_handler_raises",
    ]
    with pytest.raises(UsageError, match="it has two_clients, tokens_reach_the_store_in_order, "):
        names(f"{file}::Store")
    assert names(file) == names(f"{file}::two_clients")


def test_a_file_without_properties_opens_on_its_scenario(project: Project) -> None:
    project.count("plain.py")
    with project.imported("plain.py") as module:
        assert subject_of("plain.py", project.root).scenario.function is module.counting


def test_a_file_with_several_scenarios_lists_them_and_one_with_none_says_so(
    project: Project,
) -> None:
    project.count("two.py", "def pair():\n    return World.of(Counter('a'), Counter('b'))\n")
    said = project.run("explore", "two.py")
    assert (said.code, "two.py::NAME; it has counting, pair" in " ".join(said.err.split())) == (
        2,
        True,
    )
    project.write("none.py", "")
    assert "the file has no scenario" in project.run("explore", "none.py").err


def test_a_trace_is_shown_from_its_end(lock: Project) -> None:
    trace = lock.trace()
    with lock.imported("properties/lock.py"):
        explored = ExplorerModel(subject_of(str(trace), lock.root), lock.root, seconds=5)
        shown = explored.look("", None, 0)
    assert (shown["at"], shown["path"][-1]) == (7, "deliver c1 -> store Write(token=1)")
    assert shown["properties"][0]["reason"] == "the store took [2, 1]"


def test_without_its_packages_the_command_says_what_to_install(
    lock: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delitem(sys.modules, "happysim.front.web.explorer_server", raising=False)
    monkeypatch.setitem(sys.modules, "uvicorn", None)
    said = lock.run("explore", "properties/lock.py::unfenced")
    assert (said.code, " starlette uvicorn" in said.err) == (2, True)


# -- access checks ---------------------------------------------------------------------------------

LOOK = {"start": "", "path": [], "at": 0}
OURS = {
    "host": "127.0.0.1:8000",
    "origin": "http://127.0.0.1:8000",
    "x-happysim-token": "right",
}


def ask(
    explored: ExplorerModel, path: str, body: Any = None, **changed: str | None
) -> tuple[int, str]:
    """Return the server's response to a request with the page's headers, except those `changed`.

    `body` is a JSON value, its bytes, or an iterator over the chunks of a body of unknown length.
    """
    pytest.importorskip("starlette", reason="the explorer needs starlette")
    pytest.importorskip("uvicorn", reason="the explorer needs uvicorn")
    from happysim.front.web.explorer_server import application  # noqa: PLC0415 - optional

    if isinstance(body, Iterator):
        chunks, length = body, None
    else:
        sent = body if isinstance(body, bytes) else json.dumps(body).encode()
        chunks, length = iter([sent]), str(len(sent))
    named = {key.replace("_", "-"): value for key, value in changed.items()}
    headers = {**OURS, "content-length": length, **named}
    scope = {
        "type": "http",
        "method": "GET" if body is None else "POST",
        "path": path,
        "query_string": b"",
        "headers": [(key.encode(), each.encode()) for key, each in headers.items() if each],
    }
    answers: list[dict[str, Any]] = []

    async def receive() -> dict[str, Any]:
        chunk = next(chunks, b"")
        return {"type": "http.request", "body": chunk, "more_body": bool(chunk)}

    async def send(answer: Any) -> None:
        answers.append(answer)

    asyncio.run(application(explored, "right")(scope, receive, send))
    return answers[0]["status"], answers[1]["body"].decode()


def test_our_own_page_is_answered(explored: ExplorerModel) -> None:
    status, said = ask(explored, "/look", LOOK)
    assert (status, len(json.loads(said)["choices"])) == (200, 6)
    assert ask(explored, "/run.js", origin=None, x_happysim_token=None)[0] == 200
    tunnel = {"host": "localhost:9000", "origin": "http://localhost:9000"}
    assert ask(explored, "/look", LOOK, **tunnel)[0] == 200


@pytest.mark.parametrize(
    ("changed", "why"),
    [
        ({"host": "example.org:8000"}, "host name"),
        ({"origin": "http://example.org"}, "own page"),
        ({"origin": "http://127.0.0.1:3000"}, "own page"),
        ({"origin": None}, "own page"),
        ({"x_happysim_token": "wrong"}, "open the address"),
        ({"x_happysim_token": None}, "open the address"),
    ],
)
def test_a_request_from_another_page_is_rejected(
    explored: ExplorerModel, changed: dict[str, str | None], why: str
) -> None:
    status, said = ask(explored, "/keep", {**LOOK, "property": "is_six"}, **changed)
    assert (status, why in said) == (403, True)
    assert not list(explored.folder.iterdir())


def test_a_foreign_host_name_does_not_even_get_the_page(explored: ExplorerModel) -> None:
    assert ask(explored, "/", host="example.org:8000")[0] == 403


@pytest.mark.parametrize(
    "body", [[], {**LOOK, "path": "x"}, {"path": []}, {**LOOK, "at": float("inf")}, b"{", b"\xff"]
)
def test_a_malformed_request_gets_an_error(explored: ExplorerModel, body: Any) -> None:
    status, said = ask(explored, "/look", body)
    assert (status, "malformed request" in said) == (400, True)


def test_a_step_that_is_not_text_gets_an_error(explored: ExplorerModel) -> None:
    assert ask(explored, "/look", {**LOOK, "path": ["act \ud800 go"]})[0] == 400


def test_a_request_may_have_16_mib_and_the_rest_of_a_larger_one_is_not_read(
    explored: ExplorerModel,
) -> None:
    assert ask(explored, "/look", json.dumps(LOOK).encode().ljust(16 << 20))[0] == 200
    for length, unread in (None, 160 - 17), (str(160 << 20), 160):
        chunks = iter([b" " * (1 << 20)] * 160)
        status, said = ask(explored, "/look", chunks, content_length=length)
        assert (status, "larger than 16 MiB" in said, len([*chunks])) == (413, True, unread)


@pytest.mark.parametrize(("levels", "status"), [(100, 200), (101, 413), (1_000_000, 413)])
def test_a_request_may_have_100_levels(explored: ExplorerModel, levels: int, status: int) -> None:
    inner = "[" * (levels - 1) + "]" * (levels - 1)
    answer = ask(explored, "/look", f'{{"start": "", "path": [], "at": 0, "x": {inner}}}'.encode())
    assert (answer[0], "more than 100 levels deep" in answer[1]) == (status, status == 413)


def test_a_refinement_is_searched_from_a_state_that_is_not_initial(tmp_path: Path) -> None:
    class Counter(Node):
        count: int = 0

        @action(over=[1, 2], when=lambda self: self.count < 4)
        def add(self, host: Host, amount: int) -> None:
            self.count += amount

    world = World.of(Counter("c"))
    prop = refines(world, world)(
        lambda now: Counter("c", 9 if now["c"].count == 4 else now["c"].count)
    )
    explored = ExplorerModel(Subject(prop.scenario, [prop]), tmp_path, seconds=5)
    assert explored.find("", ["act c add(2)"], prop.name)["path"] == ["act c add(2)"] * 2
