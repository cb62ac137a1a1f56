"""Words an error for the user of a suite, who has written neither its worlds nor its properties."""

from __future__ import annotations

import re
from pathlib import Path

from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.property_locations import place_of
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import TAKES_ALLOWS

# The sandbox knows no suites, and a trace saves its message. So the advice is reworded for display.
_WORLD_ALLOWS = re.compile(r"write World\.of\(\.\.\., (allows=\[.*?\])\)")
_WORLD_ACCEPTS = re.compile(r"(pass allows=\[.*?\]) to World\.of")


def with_suite_advice(text: str, scenario: Scenario) -> str:
    """Return the message `text` without advice on `World.of`, if a suite has made `scenario`."""
    takes_allows = TAKES_ALLOWS.of(scenario.function)
    if takes_allows is None:
        return text
    if takes_allows:
        text = _WORLD_ACCEPTS.sub(r"\1 to the suite", text)
        return _WORLD_ALLOWS.sub(r"pass \1 to the suite", text)
    return _WORLD_ALLOWS.sub(
        "leave it out of the checked code, because this suite allows none", text
    )


def error_of_property(error: BaseException, prop: Property, file: Path | None) -> str:
    """Format `error`, which has ended the check of `prop` in `file`; see `error_as_text`."""
    if TAKES_ALLOWS.of(prop.scenario.function) is None:
        return error_as_text(error)
    return with_suite_advice(error_as_text(error, place_of(prop, file)), prop.scenario)
