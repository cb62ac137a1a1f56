"""`@bounded` on a test would have no effect, so it is rejected."""

from __future__ import annotations


def test_a_test_with_bounded_fails(pytester):
    pytester.makepyfile("from happysim import bounded\n@bounded(max_depth=3)\ndef test_it(): ...")
    result = pytester.runpytest()
    result.assert_outcomes(errors=1)
    assert "@bounded has no effect on the test test_it" in result.stdout.str()
