"""Does a trace still fail after a random draw is added?

    python -m benchmarks.quality.added_draws [BUG]...

It finds and shrinks each bug of `drawing_bugs/programs.py`, edits a copy of that file in each of
several ways, and replays the trace. Each edit also shifts the line numbers. A trace counts only if
its own run fails, and not another that the replay's search has come across.
"""

from __future__ import annotations

import argparse
import importlib
import re
import sys
import tempfile
from pathlib import Path
from types import ModuleType

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim import check, simulated
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.minimize import shrink_and_prove
from happysim.trace.replay import replay

SOURCE = (ROOT / "benchmarks/planted/drawing_bugs/programs.py").read_text()
# A trace may name only a bug that its module declares.
SOURCE += "variants = [nothing_is_wrong.over(running, bug=bug) for bug in BUGS]\n"
MODULE = "drawing_programs"
DRAWS = {
    "random": "_ = random.random(), random.getrandbits(32), random.choice('ab'), jitter()",
    "Random()": "_ = random.Random().random(), rng.random()",
    "tokens": "_ = uuid.uuid4(), os.urandom(4), secrets.token_hex(4), secrets.randbelow(9)",
}
EDITS = {name: SOURCE.replace("# Unrelated.", draw) for name, draw in DRAWS.items()}
# The lines that draw change too: in each, the first argument or factor gets parentheses.
EDITS["edited lines"] = re.sub(
    r"(?m)^(.*(?:random\.|rng\.|secrets\.|os\.|uuid\.|jitter\().*)$",
    lambda line: re.sub(r"\b(\d+)\b(?!\.)(?<!\.\d)", r"(\1)", line[0], count=1),
    EDITS["random"],
)


def load(folder: Path, source: str) -> ModuleType:
    """Import `source` from a new file in `folder`."""
    (folder / f"{MODULE}.py").write_text(source)
    sys.modules.pop(MODULE, None)
    importlib.invalidate_caches()
    return importlib.import_module(MODULE)


def saved_trace(folder: Path, bug: str) -> str:
    """Return the text of the shrunk trace of `bug`."""
    module = load(folder, SOURCE)
    prop = module.nothing_is_wrong.over(module.running, bug=bug)
    verdict = check(prop, by=simulated(runs=5000, until=8, workers=1))
    if not verdict.broken:
        sys.exit(f"{bug} was not found: {verdict}")
    return dumps(trace_of(shrink_and_prove(verdict)))


def still_fails(folder: Path, text: str, source: str) -> bool:
    """Return whether the run of the trace `text` itself fails on the code `source`."""
    load(folder, "\n" * 7 + source)
    replayed = replay(loads(text, loads(text).name), folder)
    # Only a variation of the run has a course of its own.
    searched = replayed.searched
    return replayed.broken and searched.course is None and searched.scenario.found is None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", metavar="BUG", help="names of bugs (default: all)")
    options = parse(parser, small="double_booking")
    sys.dont_write_bytecode = True
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        sys.path.insert(0, name)
        known = load(folder, SOURCE).BUGS
        if unknown := sorted(set(options.bugs) - set(known)):
            parser.error(f"there is no bug {unknown[0]}; there are {', '.join(known)}")
        rows, failing = [("bug", "steps", *EDITS)], 0
        for bug in options.bugs or known:
            text = saved_trace(folder, bug)
            results = [still_fails(folder, text, source) for source in EDITS.values()]
            words = ("fails" if fails else "PASSES" for fails in results)
            rows.append((bug, str(len(loads(text).steps)), *words))
            failing += all(results)
    print(f"{table(rows)}\n\n{failing} of {len(rows) - 1} traces still fail after every edit")


if __name__ == "__main__":
    main()
