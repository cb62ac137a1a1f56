"""The diagram of programs keeps the cause, folds repeated polls, and omits loop variables."""

import asyncio

import pytest

from happysim import World, always, check, program, rpc, show, simulated, uniform
from happysim.programs.observing.local_variables import loop_variables

FOLDED = "steps that repeat earlier ones"


class Queue:
    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def submit(self, job):
        return "accepted"

    def is_done(self):
        return False


class Client:
    def __init__(self, polls, notes_at=()):
        self.polls = polls
        self.notes_at = notes_at
        self.noted = 0
        self.has_given_up = False

    async def run(self):
        await asyncio.sleep(1)
        await rpc.call("queue", "submit", "the job", timeout=5)
        for attempt in range(self.polls):
            await rpc.call("queue", "is_done", timeout=5)
            if attempt in self.notes_at:
                self.noted = attempt
            await asyncio.sleep(1 + attempt / 8)
        self.has_given_up = True
        await asyncio.sleep(1)


def lost_job(polls, notes_at=(), by=None):
    def jobs():
        client = program("client", Client(polls, notes_at), overlaps=0)
        return World.of(program("queue", Queue()), client)

    prop = always(jobs)(lambda world: not world["client"].app.has_given_up)
    return check(prop, by=by or uniform(runs=20, steps=400, workers=1))


def test_polls_are_folded_around_a_change_and_the_request_before_them_stays():
    verdict = lost_job(16, notes_at=(8,))
    text = show(verdict, width=100)
    assert "the job" in text
    assert text.count(FOLDED) == 2
    assert "noted: 0 → 8" in text
    assert "attempt: " not in text
    whole = show(verdict, fold=False, width=100)
    assert FOLDED not in whole
    assert "attempt: 3 → 4" in whole


def test_the_polls_of_a_simulated_cluster_are_folded():
    text = show(lost_job(8, by=simulated(runs=1, until=30)), width=100)
    assert "the job" in text
    assert FOLDED in text


@pytest.mark.slow
def test_steps_that_change_an_attribute_are_not_polls_but_yield_to_a_rare_step():
    text = show(lost_job(30, notes_at=tuple(range(30))), width=100)
    assert "abridged" in text
    assert FOLDED not in text
    assert "the job" in text


def test_a_loop_variable_is_one_that_only_for_statements_assign():
    def work(rows):
        total = 0
        for index, (key, *rest) in enumerate(rows):
            seen = total
            total = seen + index + key + len(rest)
        best = None
        for best in rows:
            total += len(best)

    assert loop_variables(work.__code__) == {"index", "key", "rest"}
