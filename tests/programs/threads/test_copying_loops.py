"""A thread is preempted while the standard library copies or writes its data."""

import copy
import dataclasses
import io
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from happysim import World, check, no_deadlock, program, replay

pytestmark = pytest.mark.usefixtures("finer_steps")


@dataclasses.dataclass
class Statistics:
    hits: dict


READS = {
    "deepcopy": copy.deepcopy,
    "asdict": lambda hits: dataclasses.asdict(Statistics(hits)),
    "dump": lambda hits: json.dump(hits, io.StringIO()),
}


def verdict_on(read, **options):
    def main():
        hits = {"a": [1], "b": [2]}
        threading.Thread(target=hits.__setitem__, args=["c", [3]]).start()
        read(hits)

    return check(no_deadlock(lambda: World.of(program("p", main, **options))))


@pytest.mark.parametrize("options", [{}, {"preemptions": 1}], ids=["default", "written"])
@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_a_dict_that_grows_meanwhile_is_found(read, options):
    verdict = verdict_on(read, **options)
    assert "changed size during iteration" in verdict.reason
    assert check(verdict.of, by=replay(verdict.schedule)).broken


@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_a_shallow_copy_before_it_is_proved(read):
    assert verdict_on(lambda hits: read(hits.copy())).holds


def test_a_long_copy_takes_no_time():
    def read(hits):
        began = time.monotonic()
        copy.deepcopy([0] * 40)
        assert time.monotonic() == began

    assert verdict_on(read, preemptions=1).holds


def in_pool(job, *arguments):
    ThreadPoolExecutor().submit(job, *arguments)


def in_thread(job, *arguments):
    threading.Thread(target=job, args=arguments).start()


@pytest.mark.parametrize("start", [in_pool, in_thread])
def test_a_copy_that_is_the_whole_job_is_preempted_too(start):
    def main():
        hits = {"a": 1, "b": 2}
        start(copy.deepcopy, hits)
        hits["c"] = 3

    verdict = check(no_deadlock(lambda: World.of(program("p", main))))
    assert "RuntimeError ended" in verdict.reason


def test_the_loops_over_the_fields_of_a_class_keep_the_proof():
    def read(hits):
        for _ in range(10):
            dataclasses.replace(dataclasses.replace(Statistics(hits)))

    assert verdict_on(read).holds
