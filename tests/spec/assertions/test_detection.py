"""Which functions check by asserting, and which have only forgotten their `return`."""

import pytest

from happysim.spec.assertions.detection import checks_by_asserting, only_asserts


def defined(tmp_path, body):
    path = tmp_path / "checks.py"
    path.write_text(
        f"import pytest\ndef other(x):\n    x.lit\n@(lambda f: f)\ndef check(x):\n    {body}\n"
    )
    names = {"__name__": "checks"}
    exec(compile(path.read_text(), str(path), "exec"), names)
    return names["check"]


@pytest.mark.parametrize(
    ("body", "is_by_asserting", "returns_nothing"),
    [
        ("assert x", True, True),
        ("assert x; return True", True, True),
        ("assert x; return False", True, False),
        ("assert x; return print(x)", True, False),
        ("assert x; return x", False, False),
        ("assert x; x == 1", False, True),
        ("assert x; not x", False, True),
        ("assert x; any(x)", False, True),
        ("assert x; x and x.lit", False, True),
        ("assert x; x and print(x)", True, True),
        ("raise AssertionError(x)", True, True),
        ("pytest.raises(KeyError, x)", True, True),
        ("pytest.skip(x)", False, True),
        ("print(x)", False, True),
    ],
)
def test_a_function_that_drops_or_returns_a_condition_does_not_check_by_asserting(
    tmp_path, body, is_by_asserting, returns_nothing
):
    function = defined(tmp_path, body)
    assert (checks_by_asserting(function, []), only_asserts(function)) == (
        is_by_asserting,
        returns_nothing,
    )
