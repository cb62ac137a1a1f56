"""A marked test does not pass if a fixture of a wider scope checks what the runs have undone."""

pytest_plugins = ["pytester"]

TESTS = """
import pytest

@pytest.fixture(scope="module")
def asserts():
    leaks = []
    yield leaks
    assert not leaks

@pytest.fixture(scope="session")
def raises():
    leaks = []
    yield leaks
    if leaks:
        raise RuntimeError("leak")

@pytest.fixture(scope="module")
def cleans():
    leaks = []
    assert not leaks
    try:
        yield leaks
    except OSError:
        raise
    leaks.clear()

def test_passed_without_the_mark(raises):
    pass

@pytest.mark.every_order
def test_failed_module(asserts):
    asserts.append(1)

@pytest.mark.every_order
def test_failed_session(raises):
    raises.append(1)

@pytest.mark.every_order(allows=["teardown:asserts"])
def test_passed_accepted(asserts):
    asserts.append(1)

@pytest.mark.every_order
def test_passed_no_check(cleans):
    cleans.append(1)
"""


def test_a_wider_fixture_that_checks_at_its_end_is_a_doubt(pytester):
    pytester.makepyfile(TESTS)
    passed, _, failed = pytester.inline_run("-p", "no:cacheprovider").listoutcomes()
    assert [report.head_line.split("_")[1] for report in passed] == ["passed"] * 3
    assert [report.head_line.split("_")[1] for report in failed] == ["failed"] * 2
    assert 'allows=["teardown:asserts"]' in failed[0].longreprtext
