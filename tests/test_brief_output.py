"""The plugin of `make test` hides no outcome."""

from pathlib import Path

import pytest

TESTS = """
import pytest

@pytest.fixture
def bad_setup():
    raise OSError

@pytest.fixture
def bad_teardown():
    yield
    raise OSError

@pytest.mark.parametrize("n", range(100))
def test_passes(n): ...

def test_fails():
    assert False

def test_setup(bad_setup): ...

def test_teardown(bad_teardown): ...

@pytest.mark.skip
def test_skipped(): ...
"""


@pytest.mark.slow
def test_every_outcome_is_counted_and_few_passes_get_a_dot(pytester, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[1]))
    pytester.makepyfile(TESTS)
    result = pytester.runpytest_subprocess("-q", "-n1", "-p", "tests.support.brief")
    result.assert_outcomes(passed=101, failed=1, errors=2, skipped=1)
    result.stdout.re_match_lines([r"\.{0,9}FE\.?Es +\[100%\]"])
