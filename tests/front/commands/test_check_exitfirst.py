"""`happysim check -x` on a suite."""

import pytest

SUITE = """
from happysim import program, suites

async def server():
    raise ValueError

lock = suites.server_lock(program("s", server), acquire=lambda: 0, release=id, expiry=3)
"""


@pytest.mark.slow
def test_it_does_not_say_that_the_suite_goes_on(project):
    project.write("mine.py", SUITE)
    said = project.run("check", "mine.py", "-x", "--workers", "1")
    assert "ValueError" in said.out
    assert "the suite goes on" not in said.out + said.err
