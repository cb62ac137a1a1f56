"""Which tests reach which blocks of the core, and which of them are likeliest to catch a fault."""

from __future__ import annotations

import base64
import json
import zlib
from collections import Counter
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from benchmarks.quality.faulty_core.copies import Copy
from benchmarks.quality.faulty_core.probes import Block, insert_probes
from benchmarks.quality.faulty_core.reach_plugin import COLLECTION

# CPU seconds that any test costs, for pytest's own work.
_OVERHEAD = 0.02


@dataclass(frozen=True)
class Test:
    """A test, its CPU time, and for each block of the core whether it has reached it."""

    id: str
    seconds: float
    is_slow: bool
    probes: bytes

    @property
    def file(self) -> str:
        return self.id.partition("::")[0]


def record(copy: Copy, folder: Path, pytest_arguments: list[str]) -> int:
    """Run the tests of `copy` with probes, save their reach in `folder`, and return the status."""
    blocks = insert_probes(copy.root)
    rows = [(block.file, block.function, sorted(block.lines)) for block in blocks]
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "blocks.json").write_text(json.dumps(rows))
    parallel = ("--numprocesses=auto", "--dist=worksteal")
    return copy.pytest(f"--record-reach={folder}", *parallel, *pytest_arguments)


class Reach:
    """The records in `folder`. The latest record of a test counts."""

    def __init__(self, folder: Path) -> None:
        rows = json.loads((folder / "blocks.json").read_text())
        self.blocks = [Block(file, function, set(lines)) for file, function, lines in rows]
        self.tests: dict[str, Test] = {}
        for log in sorted(folder.glob("*.jsonl"), key=lambda path: path.stat().st_mtime):
            for line in map(json.loads, log.read_text().splitlines()):
                probes = zlib.decompress(base64.b64decode(line["probes"]))
                test = Test(line["test"], line["seconds"], line["is_slow"], probes)
                self.tests[test.id] = test
        self.tests.pop(COLLECTION)

    def block_at(self, file: str, line: int) -> int:
        """Return the number of the innermost block that has this line."""
        numbers = [
            number
            for number, block in enumerate(self.blocks)
            if block.file == file and line in block.lines
        ]
        return max(numbers, key=lambda number: min(self.blocks[number].lines))

    def likeliest(self, file: str, line: int) -> list[Test]:
        """Return the tests of `make test` that reach a line, the most promising first.

        A test ranks high if it is cheap, if it is named after the module, and if few tests before
        it take the same way through the function or are in the same file.
        """
        number = self.block_at(file, line)
        function = self.blocks[number].function
        ways = [
            other
            for other, block in enumerate(self.blocks)
            if (block.file, block.function) == (file, function)
        ]
        tests = [test for test in self.tests.values() if test.probes[number] and not test.is_slow]
        weights = {test.id: (test.seconds + _OVERHEAD) / _affinity(test, file) for test in tests}
        tests.sort(key=lambda test: weights[test.id])
        same_way: Counter[bytes] = Counter()
        same_file: Counter[str] = Counter()
        for test in tests:
            way = bytes(test.probes[other] for other in ways)
            same_way[way] += 1
            same_file[test.file] += 1
            weights[test.id] *= (same_way[way] * same_file[test.file]) ** 0.5
        return sorted(tests, key=lambda test: weights[test.id])


def _affinity(test: Test, module: str) -> int:
    """Return a factor that grows with each word that the paths of `test` and `module` share."""

    def words(path: str) -> set[str]:
        folders_and_name = PurePosixPath(path).with_suffix("").parts[1:]
        return {word.rstrip("s") for part in folders_and_name for word in part.split("_")}

    return int(5 ** len(words(test.file) & words(module)))
