"""Are correct protocols that recover slowly accused?

    python -m benchmarks.quality.slow_recovery [NAME]

Each file in the folder `slow_models` has a correct protocol, and lists its liveness properties in
`PROPERTIES`. A `Broken` verdict is therefore a false alarm, and makes the exit status 1. NAME
selects the files whose names contain it.
"""

import argparse
import importlib
import sys
import time
from pathlib import Path

from benchmarks.harness.arguments import parse
from happysim import check, portfolio

FOLDER = Path(__file__).with_name("slow_models")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", nargs="?", default="", metavar="NAME")
    name = parse(parser, small="dns_ttl").name
    stems = [path.stem for path in sorted(FOLDER.glob("*.py")) if name in path.stem]
    if not stems:
        parser.error(f"no file in {FOLDER} has {name!r} in its name")
    sys.path.insert(0, str(FOLDER))
    accused = total = 0
    for stem in stems:
        for prop in importlib.import_module(stem).PROPERTIES:
            started = time.process_time()
            verdict = check(prop, by=portfolio(workers=1))
            seconds = time.process_time() - started
            kind = "Broken" if verdict.broken else "Holds" if verdict.holds else "Unknown"
            warning = "warning" if any(note.is_caveat for note in verdict.notes) else "-"
            print(f"{stem:24} {prop.name:44} {kind:8} {warning:8} {seconds:5.1f} s", flush=True)
            accused += verdict.broken
            total += 1
    print(f"{accused} of {total} properties are falsely accused")
    return 1 if accused else 0


if __name__ == "__main__":
    sys.exit(main())
