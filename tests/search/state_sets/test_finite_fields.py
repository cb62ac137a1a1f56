"""A quantity seems finite if some run has its largest size early, and no greedy run exceeds it."""

from types import SimpleNamespace

import pytest

from happysim.search.state_sets import endless_growth, finite_fields
from happysim.search.state_sets.run_sizes import Peak
from tests.support.kernels import one_kernel

pytestmark = one_kernel

LIMIT = 2


def guess(monkeypatch, runs, greedy=(False, 0), fair_size=0):
    """Return the finite size for `runs`, each of which is the list of its states' sizes."""
    fair = {"stage": fair_size}
    growth = SimpleNamespace(goes_on=greedy[0], largest=greedy[1])
    monkeypatch.setattr(endless_growth, "growth_of", lambda search, quantity: growth)
    monkeypatch.setattr(endless_growth, "region_and_start", lambda search: (None, None))
    monkeypatch.setattr(endless_growth, "FairRun", lambda *_: SimpleNamespace(growing=lambda: fair))
    sizes = SimpleNamespace(peak=lambda quantity, run: Peak(max(run), run.index(max(run))))
    return finite_fields.finite_size_above(LIMIT, "stage", runs, sizes, None)


@pytest.mark.parametrize(
    ("runs", "size"),
    [
        ([], None),
        ([[0, 2, 2, 2, 2]], None),
        ([[0, 3, 3, 3, 3]], 3),
        ([[0, 1, 3, 3, 3]], 3),
        ([[0, 1, 3, 3]], None),
        ([[0, 1, 3], [0, 1, 1, 1, 3]], 3),
        ([[0, 3, 3], [0, 1, 2, 3, 4]], None),
    ],
    ids=str,
)
def test_the_largest_size_must_be_above_the_limit_in_the_first_half(monkeypatch, runs, size):
    assert guess(monkeypatch, runs) == size


@pytest.mark.parametrize(("greedy", "size"), [((True, 4), None), ((True, 3), 3), ((False, 4), 3)])
def test_a_greedy_run_that_goes_on_past_that_size_refutes_it(monkeypatch, greedy, size):
    assert guess(monkeypatch, [[0, 3, 3, 3]], greedy) == size


@pytest.mark.parametrize(("fair_size", "size"), [(4, None), (3, 3)])
def test_a_fair_run_refutes_it_too(monkeypatch, fair_size, size):
    assert guess(monkeypatch, [[0, 3, 3, 3]], fair_size=fair_size) == size
