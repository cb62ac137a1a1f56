"""Finds a project's traces, and says on the line "proved while ..." if one leaves that bound.

After a fix, the line would otherwise read as a proof that the saved bug is gone. This is added when
a report is shown, so that a cached pass gets it too. Nothing is said of any other run, because a
file cannot show that its run stays inside a bound.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cached_property
from pathlib import Path

from happysim.content.plain_text import count_of
from happysim.errors import HappysimError
from happysim.front.discovery.saved_traces import saved_traces, with_loaded_names
from happysim.front.discovery.source_files import TRACE_FOLDER
from happysim.front.reporting.errors_as_text import short_path
from happysim.spec.bounded_proof import BoundedProof, bounded_proof_of, no_proof
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Verdict
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace
from happysim.trace.file.record import home_of
from happysim.trace.file.saved_sizes import largest_size
from happysim.trace.file.storage import read


class SavedRuns:
    """The traces for a check of `files` in `root`: in the usual folders, in `folder`, and `others`.

    New traces are saved in `folder`, by default `TRACE_FOLDER`.
    """

    def __init__(
        self, root: Path, folder: Path | None, files: Iterable[Path], others: Iterable[Path] = ()
    ) -> None:
        self.root = root
        self.folder = root / (folder or TRACE_FOLDER)
        self._files = [*dict.fromkeys(files)]
        self._others = [*others]

    @cached_property
    def bases(self) -> dict[Path, Path]:
        """The path of each trace, and the folder in which the check that saved it ran."""
        found = dict.fromkeys(self._others, self.root)
        found |= saved_traces(self.root, self.folder, self._files)
        unique = {path.resolve(): path for path in found}
        return {path: found[path] for path in unique.values()}

    @cached_property
    def traces(self) -> dict[Path, Trace]:
        """The traces by their paths, with today's names. They are read once."""
        traces = {}
        for path, base in self.bases.items():
            try:
                traces[path] = renamed(read(path), base)
            except HappysimError:
                continue  # It names no property. Its replay reports the error.
        return traces

    def is_left_to_its_test(self, path: Path) -> bool:
        """Return whether the trace at `path` is not recent, and pytest replays it in full."""
        return path in self._others and not path.is_relative_to(self.folder)

    def may_have(self, scenario: Scenario, properties: Iterable[Property]) -> bool:
        """Return whether a trace names `scenario` or one of its `properties`, in any module."""
        names = {scenario.name.partition(":")[2], *(prop.name for prop in properties)}
        saved = (name for trace in self.traces.values() for name in (trace.scenario, trace.prop))
        return any(name.partition(":")[2] in names for name in saved)

    def of_property(self, home: str, scenario: Scenario) -> dict[Path, Trace]:
        """Return the traces of the property `home` over `scenario`, with this process's names."""
        module, _, name = home.partition(":")
        traces = {
            path: with_loaded_names(trace, self.bases[path], scenario, module)
            for path, trace in self.traces.items()
            if trace.prop.partition(":")[2] == name
        }
        return {path: trace for path, trace in traces.items() if trace.prop == home}

    def compared(self, report: Report, test: str = "") -> Report:
        """Return `report`, in which each bounded proof names the saved runs that leave it.

        If a `test` is given, only the traces that name it count.
        """
        verdicts = {
            prop: self._compared(prop, verdict, test)
            for prop, verdict in report.verdicts.items()
            if bounded_proof_of(verdict)
        }
        return replace(report, verdicts={**report.verdicts, **verdicts}) if verdicts else report

    def _compared(self, prop: Property, verdict: Verdict, test: str) -> Verdict:
        proof = bounded_proof_of(verdict)
        assert proof is not None
        outside = [*self._runs_outside(prop, proof, test)]
        if not outside:
            return verdict
        text = f"{proof.text}; this bound does not cover the saved run in {outside[0]}"
        if outside[1:]:
            text += f" (nor {count_of(len(outside) - 1, 'other saved run')})"
        line = proof.changed(text=text).note
        notes = [line if note.detail is proof else note for note in verdict.notes]
        for run in outside:
            notes.append(no_proof(f"as within=, that bound would exclude the run in {run}", ""))
        return replace(verdict, notes=tuple(notes))

    def _runs_outside(self, prop: Property, proof: BoundedProof, test: str) -> Iterator[str]:
        """Yield the path and the excess of each saved run of `prop` that leaves `proof`."""
        if not self.traces:
            return
        for path, trace in self.of_property(home_of(prop), prop.scenario).items():
            if (not test or trace.test == test) and (excess := _excess(trace, proof)):
                yield f"{short_path(path)}: {excess}"


def _excess(trace: Trace, proof: BoundedProof) -> str:
    """Describe the fields that `trace` takes beyond the limits of `proof`, or return ""."""
    sizes = [(largest_size(trace, limit), limit) for limit in proof.limits]
    largest: dict[tuple[str, bool], str] = {}
    for size, limit in sorted(sizes, key=lambda pair: pair[0], reverse=True):
        if size > limit.size:
            largest.setdefault((limit.field, limit.is_length), limit.reached_text(size))
    return " and ".join(f"its {text}" for text in largest.values())
