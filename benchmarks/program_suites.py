"""The CPU time of the suites for two published Rafts that wait for replies.

Put aioraft-ng 0.1.5, or Flask, requests and the `node.py` of Amanzhan228/Dist-, on the path. The
glue is in `implementations`.
"""

from __future__ import annotations

import sys
import time
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from happysim import Faults, check, program, suites

sys.path.append(str(Path(__file__).parent / "implementations"))


def report(title: str, suite: Any) -> None:
    began = time.process_time()
    verdict = check(suite, workers=1)
    print(f"{title}: {time.process_time() - began:.1f} s, {verdict.of.name}: {verdict.reason}")


def aioraft() -> None:
    glue: Any = import_module("check_aioraft_ng")

    class Fixed(glue.Raft):  # type: ignore[misc]
        """Checks the term after the votes have arrived."""

        async def _start_election(self) -> None:
            self.campaign = self.current_term + 1
            await super()._start_election()

        async def _Raft__change_state(self, state: Any) -> None:
            if state.name != "LEADER" or self.current_term == self.campaign:
                await super()._Raft__change_state(state)

    class FixedServer(glue.Server):  # type: ignore[misc]
        async def run(self, name: str, peers: tuple[str, ...]) -> None:
            self.raft = await Fixed.new(name, self, self, peers)
            await self.raft.main()

    def elections(kind: type, seed: int) -> Any:
        return suites.leader_election(
            lambda name, peers: program(name, kind(), name, peers),
            leads="app.raft.has_leadership",
            term="app.raft.current_term",
            faults=Faults(partitions=1),
            timeout=0.3,
            seed=seed,
        ).single_leader_per_term

    for seed in 1, 2, 3:
        report(f"aioraft-ng, seed {seed}", elections(glue.Server, seed))
    report("aioraft-ng with the fix", elections(FixedServer, 1))


def flask_raft() -> None:
    report("the Raft on Flask", import_module("check_flask_raft").suite)


if __name__ == "__main__":
    for run, modules in (aioraft, ["aioraft"]), (flask_raft, ["flask", "requests", "node"]):
        if missing := [each for each in modules if not find_spec(each)]:
            print(f"{run.__name__}: skipped, because {', '.join(missing)} cannot be imported")
        else:
            run()
