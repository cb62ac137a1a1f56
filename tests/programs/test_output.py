"""A search is silent. A program's prints and logs appear once, under the counterexample's steps."""

# ruff: noqa: T201
from __future__ import annotations

import asyncio
import contextlib
import io
import logging.handlers
import sys

import pytest

from happysim import World, always, check, no_deadlock, program, run_programs, show, shrink, uniform
from tests.support.tables import slow_case

LOG = logging.getLogger("test_output")


async def worker(name, order):
    await asyncio.sleep(1)
    print(name, "prints")
    sys.stderr.buffer.write(b"bytes\n")
    LOG.warning("%s logs", name)
    order.append(name)


async def main():
    order = []
    await asyncio.gather(worker("ann", order), worker("bob", order))
    assert order == ["ann", "bob"]


def fine(function):
    return always(lambda: World.of(program("app", function)))(lambda world: True)


@pytest.mark.parametrize("by", [None, slow_case(uniform(seed=1))], ids=["search", "random runs"])
def test_output_is_only_shown_under_the_steps(by, capfd, caplog, tmp_path, monkeypatch):
    handlers = [logging.FileHandler(tmp_path / "log"), logging.StreamHandler(sys.stdout)]
    monkeypatch.setattr(LOG, "handlers", handlers)
    with contextlib.closing(handlers[0]):
        text = show(shrink(check(fine(main), by=by)), width=200)
    print("ours")
    assert capfd.readouterr() == ("ours\n", "")
    assert (caplog.text, (tmp_path / "log").read_text()) == ("", "")
    lines = ["stdout: bob prints", "stderr: bytes", "log: WARNING test_output: bob logs"]
    assert [text.count(each) for each in lines] == [1, 2, 1]
    assert text.index("bob prints") < text.index("bob logs") < text.index("ann prints")


def test_a_program_still_reads_what_it_redirects():
    async def reads():
        with contextlib.redirect_stdout(io.StringIO()) as written:
            print("one")
            await asyncio.sleep(1)
            print("two")
        assert written.getvalue() == "one\ntwo\n"

    assert check(fine(reads)).holds


def test_a_single_run_prints(capfd):
    run_programs(program("app", worker, "ann", []))
    assert capfd.readouterr().out == "ann prints\n"


def test_a_handler_that_buffers_records_gets_them_in_a_search() -> None:
    def main():
        kept = logging.handlers.BufferingHandler(9)
        kept.handle(logging.makeLogRecord({"msg": "hello"}))
        assert len(kept.buffer) == 1

    assert check(no_deadlock(lambda: World.of(program("main", main)))).holds
