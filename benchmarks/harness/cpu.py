"""CPU time that includes running child processes, such as a database server. It needs Linux."""

import os
import time
from contextlib import suppress
from pathlib import Path


def cpu_seconds() -> float:
    """Return the CPU time of this process and of all its descendants."""
    ticks, waiting = 0, [str(os.getpid())]
    for pid in waiting:
        with suppress(OSError):
            waiting += Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[13 if pid == waiting[0] else 11 : 15]))
    return time.process_time() + ticks / os.sysconf("SC_CLK_TCK")
