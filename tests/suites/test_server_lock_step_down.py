"""`suites.server_lock` accepts each correct way in which a leader that is cut off steps down."""

import asyncio
import os
import sys

import pytest

from happysim import check
from tests.suites.test_server_lock_on_programs import (
    WORKERS,
    Leader,
    Sessions,
    members_in,
    suite,
)


class Exits(Leader):
    async def run(self):
        await asyncio.create_task(self.lead())

    async def lead(self):
        try:
            await super().run()
        except TimeoutError:
            self.step_down()
            raise

    def step_down(self):
        os._exit(1)


class CallsSysExit(Exits):
    def step_down(self):
        sys.exit("the lease is lost")


class ExitsInFinally(Leader):
    """The end of each run unwinds the other workers, which then exit too."""

    async def run(self):
        await asyncio.sleep(0.5)
        try:
            await super().run()
        finally:
            os.abort()


class Raises(Exits):
    def step_down(self):
        self.leads = False


@pytest.mark.slow
@pytest.mark.parametrize("worker", [Exits, CallsSysExit, ExitsInFinally, Raises])
def test_a_leader_may_step_down_by_ending(worker):
    verdict = check(members_in("cut_off_holder", suite(Sessions(), WORKERS, worker=worker)))
    assert verdict.unknown
    assert not [note for note in verdict.notes if note.fails_strict]
    assert [note for note in verdict.notes if "ended a worker" in note]
