"""A poll may come between any two instructions."""

import subprocess
import sys

POLL_INSIDE_SETTRACE = """
import sys
from happysim.sandbox.poll_listeners import call_innermost

polls = [[print]]
sys.settrace(lambda *_: None)
sys.addaudithook(lambda event, _: event == "sys.settrace" and polls and call_innermost(polls.pop()))
sys.settrace(None)
assert not polls and sys.gettrace() is None
"""


def test_a_poll_inside_settrace_raises_nothing():
    # An audit hook cannot be removed, so this needs a process of its own.
    command = [sys.executable, "-c", POLL_INSIDE_SETTRACE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
