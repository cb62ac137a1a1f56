"""Tracebacks, debuggers and pytest see the user's lines in a compiled method."""

import sys
import traceback

import pytest

from happysim import Node, World, always, bfs, check
from happysim.model.waiting.compiler.intrinsics import Pause
from happysim.model.waiting.compiler.routines import compile_routine


class Immediate:
    def __await__(self):
        return (yield)


async def journey(self, wait):
    total = 0
    await wait()
    if not total:
        total += 1
        await wait()
    else:
        await wait()
    for step in (1, 2):
        try:
            total += step
            await wait()
            total += 1
            await wait()
        except ValueError:
            await wait()
        finally:
            total -= 1
    while True:
        await wait()
        if total:
            break
    match total:
        case 0:
            await wait()
        case _:
            await wait()
    return total


def lines_of(step):
    """Call `step`, and return the lines of `journey` at which a debugger could stop."""
    lines = set()

    def trace(frame, event, _):
        if event == "line" and frame.f_code.co_name == "journey":
            lines.add(frame.f_lineno)
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        return step(), lines
    except StopIteration:
        return None, lines
    finally:
        sys.settrace(before)


def test_each_step_runs_the_lines_that_a_coroutine_would():
    routine = compile_routine(journey)
    coroutine = journey(None, Immediate)
    label = 0
    saved = ()
    while True:
        _, wanted = lines_of(lambda: coroutine.send(None))
        pause, got = lines_of(lambda: routine.resume(None, Immediate, label, saved, None, None))  # noqa: B023
        entered_at = {routine.points[0].line, routine.points[label].line}
        assert got - entered_at == wanted - entered_at
        if type(pause) is not Pause:
            break
        label, _, saved = pause
    assert pause == 4


def test_an_exception_at_an_await_has_its_line():
    routine = compile_routine(journey)
    _, _, saved = routine.resume(None, Immediate, 0, (), None, None)
    with pytest.raises(TimeoutError) as raised:
        routine.resume(None, Immediate, 1, saved, None, TimeoutError())
    last = traceback.extract_tb(raised.tb)[-1]
    assert (last.name, last.filename, last.line) == ("journey", __file__, "await wait()")


class Asserter(Node):
    async def one(self, host):
        await host.sleep(1)
        return 1

    async def fail(self, host, wanted):
        assert await self.one(host) == wanted

    async def on_start(self, host):
        await self.fail(host, 2)


def test_pytest_explains_a_failed_assertion():
    verdict = check(always(lambda: World.of(Asserter("n")))(lambda world: True), by=bfs())
    line = Asserter.fail.__code__.co_firstlineno + 1
    assert "== wanted, which was 1 == 2" in str(verdict)
    assert f"test_user_lines.py, line {line}, in fail" in str(verdict)
