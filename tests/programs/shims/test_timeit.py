"""`timeit.default_timer` is `time.perf_counter`, bound when `timeit` was imported."""

import subprocess
import sys

PROGRAM = """
import time, timeit
from happysim import program, run_programs

def nap():
    began = timeit.default_timer()
    time.sleep(5)
    return timeit.default_timer() - began

print(round(run_programs(program("main", nap))["main"]))
"""


def test_the_default_timer_is_virtual_if_it_was_imported_first() -> None:
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], text=True, timeout=60) == "5\n"
