"""`check` and `explore` for tests of an engine, whose models may be vacuous or have idle handlers.

They return what the search alone has shown.
"""

from dataclasses import replace

import happysim
from happysim.spec.verdict import without_doubts


def check(prop, **options):
    return without_doubts(happysim.check(prop, **options))


def explore(scenario, *properties, **options):
    report = happysim.explore(scenario, *properties, **options)
    verdicts = {prop: without_doubts(verdict) for prop, verdict in report.verdicts.items()}
    return replace(report, verdicts=verdicts)
