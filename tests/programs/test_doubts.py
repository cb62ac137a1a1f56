"""If a program relies on an approximation, it passes only with the word that accepts that."""

import asyncio
import os
import re
import socket
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pytest

from happysim import World, bfs, check, no_deadlock, program, simulated
from happysim.model.waivers import accepts_a_doubt
from happysim.programs.fidelity import postgres, redis, system
from happysim.programs.fidelity.behavior import Status
from tests.support.project import Project
from tests.support.tables import slow_case

POOL = ProcessPoolExecutor(1)
APP = """
import asyncio, json
from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route

async def index(request):
    asyncio.get_running_loop().call_soon(json.loads, "{")
    return Response("")

app = Starlette(routes=[Route("/", index)])
"""
TESTS = """
import asyncio, json, pytest

@pytest.mark.every_order()
async def test_marked():
    await test_unmarked()

async def test_unmarked():
    asyncio.get_running_loop().call_soon(json.loads, "{")
    await asyncio.sleep(1)
"""


async def uses_a_pool(folder):
    await asyncio.get_running_loop().run_in_executor(POOL, abs, 1)


def sets_an_option(folder, option=socket.SO_OOBINLINE):
    with socket.socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, option, 1)


def writes(folder):
    Path(folder, "data").write_text("")


def reads_a_time(folder):
    writes(folder)
    return Path(folder, "data").stat().st_mtime


@pytest.mark.parametrize("by", [bfs(), slow_case(None), simulated(runs=1, workers=1)])
@pytest.mark.parametrize(
    ("main", "names", "word"),
    [
        (uses_a_pool, "a", "process-pools"),
        (sets_an_option, "a", "socket-option:SO_OOBINLINE"),
        (reads_a_time, "a", "file-times"),
        (writes, "ab", "own-folders"),
    ],
)
def test_a_doubt_prints_the_word_that_accepts_it(main, names, word, by, tmp_path):
    def doubts(allows):
        def scenario():
            made = (program(n, main, str(tmp_path), folder=tmp_path, allows=allows) for n in names)
            return World.of(*made)

        verdict = check(no_deadlock(scenario), by=by)
        assert not verdict.broken
        return {doubt.answer for doubt in getattr(verdict, "doubts", ())}

    assert doubts([]) == {f'to accept that, pass allows=["{word}"] to program'}
    assert not doubts([word])


def test_an_option_that_only_tunes_the_speed_is_no_doubt():
    assert check(
        no_deadlock(lambda: World.of(program("a", sets_an_option, "", socket.SO_RCVBUF)))
    ).holds


def test_fewer_orders_of_a_listing_give_a_sample(tmp_path):
    for name in "abc":
        (tmp_path / name).touch()

    def lists():
        return [*os.listdir(tmp_path)]  # noqa: PTH208

    verdict = check(no_deadlock(lambda: World.of(program("a", lists, folder=tmp_path))), by=bfs())
    assert verdict.is_sampled
    assert not verdict.doubts
    assert verdict.reason == system.LISTING.text


def test_each_approximated_row_has_a_word_that_the_manual_lists(pytestconfig):
    manual = (pytestconfig.rootpath / "docs/doubts.md").read_text()
    for row in (*redis.TABLE, *postgres.TABLE, *system.SOCKETS, *system.FILES):
        if row.status is Status.APPROXIMATED:
            assert accepts_a_doubt(row.note("x").waiver), row
            assert f'`"{row.waiver.partition(":")[0]}' in manual, row


@pytest.mark.slow
def test_every_order_fails_until_it_has_the_printed_lines(pytester):
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "no:cacheprovider", "--every-order")
    result.assert_outcomes(failed=2)
    output = result.stdout.str()
    argument = re.search(r"pass (allows=.*?) to every_order", output)[1]
    option = re.search(r"pass --every-order-option '(.*?)'", output)[1]
    pytester.makepyfile(TESTS.replace("every_order()", f"every_order({argument})"))
    result = pytester.runpytest(
        "-p", "no:cacheprovider", "--every-order", "--every-order-option", option
    )
    result.assert_outcomes(passed=2)


@pytest.mark.slow
def test_try_is_inconclusive_until_it_has_the_printed_option(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    project.write("logging_app.py", APP)
    first = project.run("try", "logging_app:app", "--request", "GET /")
    assert first.code == 3
    word = re.search(r"pass --allow (\S+)", first.flat)[1]
    assert project.run("try", "logging_app:app", "--request", "GET /", "--allow", word).code == 0
