"""Ends a long check by a count of jobs, so that a busy machine makes the same runs."""

from itertools import islice

import pytest

from happysim.runner.long_check import LongCheck


def end_after_jobs(monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    """Let each long check make at most `count` jobs."""
    jobs = LongCheck._jobs
    monkeypatch.setattr(LongCheck, "_jobs", lambda *given: islice(jobs(*given), count))
