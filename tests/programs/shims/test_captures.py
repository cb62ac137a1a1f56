"""A run captures all of its own logs, output and warnings, and none of another run's."""

import asyncio
import io
import logging
import sys
import warnings
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from logging.handlers import BufferingHandler

import pytest

from happysim import program
from happysim.programs.errors import ProgramError
from properties.support.sizes import sized
from tests.support.programs import assert_holds, verdict_on

log = logging.getLogger("captured")


class Keeps(logging.Handler):
    text = ""

    def emit(self, record):
        self.text += record.getMessage()


def letters(text):
    return "".join(line[-1] for line in text.splitlines())


@contextmanager
def by_stdout(_):
    with redirect_stdout(io.StringIO()) as out:
        yield print, lambda: letters(out.getvalue())


@contextmanager
def by_stderr(_):
    with redirect_stderr(io.StringIO()) as out:
        yield lambda text: sys.stderr.write(text + "\n"), lambda: letters(out.getvalue())


@contextmanager
def by_warnings(_):
    with pytest.warns(UserWarning, match="[abc]") as caught:
        yield warnings.warn, lambda: "".join(str(each.message) for each in caught)


@contextmanager
def by_own_handler(_):
    log.addHandler(handler := Keeps())
    yield log.error, lambda: handler.text


@contextmanager
def by_buffer(_):
    log.addHandler(handler := BufferingHandler(9))
    yield log.error, lambda: "".join(each.msg for each in handler.buffer)


@contextmanager
def by_stream(_):
    log.addHandler(handler := logging.StreamHandler(io.StringIO()))
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s"))
    yield log.error, lambda: letters(handler.stream.getvalue())


@contextmanager
def by_caplog(caplog):
    with caplog.at_level(logging.INFO):
        yield log.info, lambda: "".join(caplog.messages)


@contextmanager
def by_caplog_text(caplog):
    caplog.set_level(logging.DEBUG, log.name)
    caplog.clear()
    yield log.debug, lambda: letters(caplog.text)


@contextmanager
def by_level(_):
    yield lambda text: log.setLevel(log.level * 16 + int(text, 16)), lambda: f"{log.level:x}"


@contextmanager
def by_path(_):
    count = len(sys.path)
    yield sys.path.append, lambda: "".join(sys.path[count:])


async def says(say, text):
    await asyncio.sleep(1)
    say(text)


async def listens(way, caplog, wrong):
    with way(caplog) as (say, hear):
        await asyncio.gather(*[says(say, text) for text in "abc"])
        await asyncio.sleep(1)
    assert sorted(hear()) == ["a", "b", "c"]
    assert hear() != wrong, f"heard {wrong}"


def outside():
    levels = log.level, log.isEnabledFor(logging.INFO)
    return sys.stdout, sys.stderr, *sys.path, *warnings.filters, *log.handlers, levels


@pytest.mark.slow
@pytest.mark.parametrize(
    "way", [each for name, each in globals().items() if name[:3] == "by_"][:: sized(12, 1)]
)
def test_logs_are_captured_in_every_order_and_nothing_is_left_behind(way, caplog) -> None:
    before, given = outside(), caplog if "caplog" in way.__name__ else None

    assert_holds(verdict_on(program("main", listens, way, given, "")))
    assert "heard cab" in str(verdict_on(program("main", listens, way, given, "cab")))
    assert outside() == before


@pytest.mark.parametrize("name", ["capsys", "capfd", "recwarn"])
def test_a_fixture_that_captures_all_runs_is_rejected(name, request) -> None:
    with pytest.raises(ProgramError, match=f"{name}.*mix the output of all runs.*write `with "):
        verdict_on(program("main", listens, by_stdout, request.getfixturevalue(name), ""))


async def logs_for_ever():
    log.setLevel(logging.INFO)
    log.addHandler(logging.StreamHandler())
    while True:
        log.info("beat")
        await asyncio.sleep(1)


def test_log_lines_for_the_terminal_add_no_states() -> None:
    assert_holds(verdict_on(program("main", logs_for_ever, daemon=True)))
    assert not log.handlers
