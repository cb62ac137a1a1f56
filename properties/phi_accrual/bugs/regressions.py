"""Buggy variants of phi accrual detectors that act on late messages or stale state."""

from __future__ import annotations

from properties.phi_accrual.regressions import only_the_newest_intervals_count
from properties.support.variants import breaks

old_intervals_hide_a_crash = breaks(only_the_newest_intervals_count, window=99)
