"""One design in one folder: runs its checks in a fork, which has a kernel and a limit on time."""

from __future__ import annotations

import json
from pathlib import Path

from tests.generated.finite.design import Design
from tests.generated.trial import Breach, Trial


class FiniteTrial(Trial):
    """The folder has `model.py`, its variants, and the verdicts in `log.txt`."""

    def __init__(self, design: Design, folder: Path) -> None:
        super().__init__(design, folder)
        self._findings: dict[str, str] = {}
        folder.mkdir(parents=True)
        (folder / "design.json").write_text(design.to_json(), encoding="utf-8")

    def run(self) -> None:
        done = self.call(".", "finite.laws", "design.json")
        if done is None:
            return
        outcome = json.loads(done.out)
        self._findings = outcome["findings"]
        self.breaches += [Breach(**breach) for breach in outcome["breaches"]]
        self.has_skipped_stages = outcome["is_too_large"]

    def findings(self, place: str) -> dict[str, str]:
        return self._findings


def try_design(design: Design, folder: Path, cpu_seconds: float = 0) -> Trial:
    """Check `design` in `folder`. All its stages are cheap, so `cpu_seconds` skips none."""
    trial = FiniteTrial(design, folder)
    trial.run()
    return trial
