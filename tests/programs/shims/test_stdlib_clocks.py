"""`timeit` and `sched` bind their clocks when they are imported, perhaps before happysim is."""

import subprocess
import sys

PROGRAM = """
import sched, time, timeit
from happysim import program, run_programs

def naps():
    began = timeit.default_timer()
    time.sleep(5)
    found = [timeit.default_timer() - began, timeit.timeit(lambda: time.sleep(3), number=2)]
    scheduler = sched.scheduler()
    scheduler.enter(2, 1, lambda: found.append(time.perf_counter() - began))
    scheduler.run()
    return [round(each) for each in found]

print(*run_programs(program("main", naps))["main"])
"""


def test_their_clocks_are_virtual_if_they_were_imported_first() -> None:
    output = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True, timeout=60)
    assert output == "5 6 13\n"
