"""The line that says what a failed suite has skipped."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.spec.suite import invariant_of


def skipped_text(cut: Sequence[str], skipped: Sequence[str]) -> str:
    """Describe the members of one suite that were not checked, given their full names.

    Those in `cut` share a scenario with a violation. The scenarios of `skipped` were left out.
    """
    suite = invariant_of([*cut, *skipped][0]).rpartition(".")[0] or "the suite"
    parts = [f"the other invariants of {scenario}" for scenario in _scenarios(cut)]
    parts += _scenarios(skipped)
    return f"{suite} has failed, so it skipped {', '.join(parts)}"


def _scenarios(members: Sequence[str]) -> list[str]:
    return [*dict.fromkeys(name.removeprefix(invariant_of(name))[1:-1] for name in members)]
