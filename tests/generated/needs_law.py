"""The law `needs-replay`. `needs_by_hand.py` does the replays, in a process of its own."""

from __future__ import annotations

import json

from tests.generated.trial import Trial


def check_needs(trial: Trial, place: str) -> None:
    """Replay the evidence for each need that the check in `place` has reported."""
    explained = []
    for result in trial.results[place].values():
        if result["run"] and result["trace"] and result["run"].get("explanation", {}).get("needs"):
            explained.append(result)
    if not explained:
        return
    (trial.folder / place / "needs.json").write_text(json.dumps(explained), encoding="utf-8")
    done = trial.call(place, "needs_by_hand", "needs.json", kernel=trial.model.other_kernel)
    for result in done.results if done else ():
        trial.breach("needs-replay", result["text"])
