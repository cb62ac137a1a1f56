"""The tests of `bank.py`.

Run `pytest` in this folder. It runs these tests, and replays the saved trace in `traces/`.

The trace comes from a bug: `Bank.applied` was not durable, so a retry after a crash was applied
twice. It was saved with `happysim check bank.py --save traces`, and is now a regression test.
Change `durable(())` to `()` in bank.py to see it fail again.
"""

from bank import deposit_is_applied_once, deposit_is_confirmed

from happysim import check, show


def test_a_deposit_is_applied_at_most_once() -> None:
    verdict = check(deposit_is_applied_once)
    assert verdict.holds, show(verdict)


def test_a_deposit_can_be_confirmed() -> None:
    verdict = check(deposit_is_confirmed)
    assert verdict.holds, show(verdict)
