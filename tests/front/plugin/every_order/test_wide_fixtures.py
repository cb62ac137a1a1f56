"""A marked test does not pass if a fixture of a wider scope checks what the runs have undone."""

pytest_plugins = ["pytester"]

TESTS = """
import socket, threading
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

def race(leaks):
    threads = [threading.Thread(target=leaks.clear) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

@pytest.mark.every_order
def test_failed_only_one_schedule_is_seen(asserts):
    race(asserts)

@pytest.mark.every_order(allows=["teardown:asserts"])
def test_passed_accepted(asserts):
    race(asserts)

@pytest.mark.every_order
def test_passed_all_is_seen(asserts, raises):
    asserts.append(1)
    asserts.remove(1)

@pytest.mark.every_order
def test_passed_no_check(cleans):
    race(cleans)

@pytest.mark.every_order
def test_failed_in_the_teardown(raises):
    raises.append(socket.socket())
    raises[0].close()
"""


def test_a_wider_fixture_whose_check_misses_a_run_is_a_doubt(pytester):
    pytester.makepyfile(TESTS)
    passed, _, failed = pytester.inline_run("-p", "no:cacheprovider").listoutcomes()
    assert [report.head_line.split("_")[1] for report in passed] == ["passed"] * 4 + ["failed"]
    assert [report.head_line.split("_")[1] for report in failed] == ["failed"] * 2
    assert 'allows=["teardown:asserts"]' in failed[0].longreprtext
    assert failed[1].when == "teardown"
