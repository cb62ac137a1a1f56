"""The shell around PostgreSQL stops it even if it has not installed its signal handlers yet."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

import pytest

from happysim.programs.servers.postgres.cluster import _STARTS
from happysim.programs.servers.virtual_clock import unsupported

# A shell starts a background process with SIGQUIT ignored.
SLOW_TO_START = """
import signal, time
print("starting", flush=True)
time.sleep(0.2)
signal.signal(signal.SIGQUIT, lambda *_: exit())
time.sleep(60)
"""


@pytest.mark.skipif(bool(unsupported()), reason="real servers need Linux")
def test_a_server_that_is_still_starting_is_stopped(tmp_path) -> None:
    command = ["/bin/sh", "-c", _STARTS, "sh", sys.executable, "-c", SLOW_TO_START]
    options = {"cwd": tmp_path, "stdout": subprocess.PIPE, "start_new_session": True}
    with subprocess.Popen(command, **options) as shell:
        try:
            shell.stdout.readline()
            shell.terminate()
            shell.wait(20)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
