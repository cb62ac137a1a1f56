"""The result of checking a log, and its report."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from happysim.conformance.values import ABSENT, Difference
from happysim.content.json_form import json_form
from happysim.content.plain_text import plain
from happysim.search.schedule import Run, follow_under
from happysim.spec.property import Property, no_handler_raises
from happysim.spec.run_rules import UNTIMED, RunKind
from happysim.spec.scenario import Scenario
from happysim.trace.file.record import home_of, record
from happysim.trace.file.storage import save
from happysim.trace.render.diagram import diagram

_STEPS_DRAWN, _LISTED, _WIDTH = 6, 12, 300


class LogVerdict:
    """The result of `check_log`. `str` gives its report, and it has no truth value.

    Attributes:
        kind: `holds` if a run of the model explains the log and violates no property, `broken` if
            there is no such run, and `unknown` if a limit or a damaged line leaves that open. The
            attributes with these three names test it.
        reason: One sentence that says why.
        events: The number of lines that were mapped to events.
        unmapped: The number of other lines, which were not checked.
        file: The file of the event at which the check ended, unless it holds.
        line: The line of that event.
        differences: The fields in which that event differs from the most similar step.
        possible: The steps that the model could have taken, if none is similar.
        unexercised: If it holds, the actions and handlers that the explanation does not run.
        violated: The property that the explanation `run` violates, if any.
        notes: What qualifies the result.
        warnings: Unless it holds, the lines that may have been misread, such as damaged events.
    """

    def __init__(self, kind: str, reason: str, scenario: Scenario) -> None:
        self.kind, self.reason, self._scenario = kind, reason, scenario
        self.events, self.unmapped, self.file, self.line = 0, 0, "", 0
        self.differences = list[Difference]()
        self.violated: Property | None = None
        self.warnings, self._written = list[str](), ""
        self.possible, self.unexercised, self.notes = list[str](), list[str](), list[str]()
        self._path, self._module, self._node = list[Any](), scenario.function.__module__, ""

    @property
    def holds(self) -> bool:
        """True if `kind` is `holds`."""
        return self.kind == "holds"

    @property
    def broken(self) -> bool:
        """True if `kind` is `broken`."""
        return self.kind == "broken"

    @property
    def unknown(self) -> bool:
        """True if `kind` is `unknown`."""
        return self.kind == "unknown"

    def __bool__(self) -> bool:
        raise TypeError("a verdict is not true or false; write `verdict.holds`, or use assert_log")

    @property
    def _start(self) -> str:
        first = [each.world.cells for each in self._path[:1]]
        return next(name for name, e in self._scenario.worlds.items() if first in ([e.cells], []))

    @property
    def run(self) -> Run:
        """The run of the model that explains the log, or the part that was matched."""
        schedule = [each.step.choice for each in self._path if each.step]
        return follow_under(UNTIMED, self._scenario.worlds[self._start], schedule, self.violated)

    def save(self, folder: str | Path) -> Path:
        """Save `run` below `folder` as a trace for `happysim explore`, and return its path."""
        model, prop = self._scenario, self.violated
        home = home_of(
            prop if prop is not None and prop.scenario == model else no_handler_raises(model)
        )
        # Without a property over the scenario, a replay finds it through the mapping.
        home = home.replace(f"{no_handler_raises.__module__}:", f"{self._module}:")
        header: Any = {"scenario": model.name, "arguments": model.arguments, "start": self._start}
        return save(record(self.run, prop=home, **header), Path(folder))

    def report(self, **look: Any) -> str:
        """Return the report. `look` has options of `diagram`, such as `width`."""
        place = f"{self.file}, line {self.line}: " if self.file else ""
        lines = [f"{self.kind.capitalize()}: {place}{self.reason}"]
        if written := self._written:
            lines.append(f"  > {written[:_WIDTH] if isinstance(written, str) else shown(written)}")
        for name, logged, model in self.differences[:_LISTED]:
            lines += [f"  {name}", f"    log:   {shown(logged)}", f"    model: {shown(model)}"]
        if self.possible:
            lines.append("  The model could take:")
        lines += [f"    {each[:_WIDTH]}" for each in self.possible[:_LISTED]]
        if more := len(self.differences[_LISTED:] or self.possible[_LISTED:]):
            lines.append(f"  and {more:,} more")
        if self.unexercised:
            lines.append(f"  never exercised: {', '.join(self.unexercised)}")
        lines += [f"  warning: {each}" for each in self.warnings]
        text = "\n".join(map(plain, [*lines, *(f"  note: {each}" for each in self.notes)]))
        steps, title = [each for each in self._path if each.step], "The last matched steps"
        if self.holds or not steps:
            return text
        own = [
            at for at, each in enumerate(steps, 1) if each.entry and each.step.node == self._node
        ]
        if own and own[-1] <= len(steps) - _STEPS_DRAWN:
            steps, title = steps[: own[-1]], f"{title}, up to the last one of {self._node}"
        last = steps[-_STEPS_DRAWN:]
        run = Run(
            tuple(e.step.choice for e in last),
            (last[0].step.world, *(e.world for e in last)),
            kind=RunKind.UNTIMED,
        )
        places = (f"({plain(each.entry.place) if each.entry else 'not logged'})" for each in last)
        below = {number: [place] for number, place in enumerate(places, 1)}
        return f"{text}\n\n{diagram(run, title=f'{title}:', below=below, **look)}"

    __repr__ = report


def shown(value: Any) -> str:
    """Return a logged value or one of the model as short JSON text."""
    text = ABSENT if value is ABSENT else json.dumps(json_form(value), ensure_ascii=False)
    return text if len(text) <= _WIDTH else f"{text[:_WIDTH]} ..."
