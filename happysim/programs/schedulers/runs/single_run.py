"""`run_programs`: one random run of programs, without a world."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from happysim.errors import ScenarioError
from happysim.programs.config import US_PER_S, ProgramConfig, in_one_world
from happysim.programs.errors import StartAgain
from happysim.programs.schedulers.node import Program
from happysim.programs.schedulers.runs.server_run import ServerRun
from happysim.programs.states.instance import TURNS_MAX, Instance
from happysim.programs.states.isolation import Isolation
from happysim.sandbox.intercept import patched


def run_programs(*programs: Program, seed: int = 0, seconds: float = 86_400) -> dict[str, Any]:
    """Run programs once in virtual time, and return their results by name.

    The schedule is random and no faults are injected. This is much faster than a search, because no
    states are hashed. An exception that ends a program is propagated.

    Args:
        programs: The programs, made by `program`, and their real servers. They need unique names,
            and must not set `cancels` or `cuts`.
        seed: Selects the schedule. The same seed gives the same run.
        seconds: The limit on virtual time.

    Raises:
        Stuck: If a program deadlocks.
        TimeoutError: If the programs are still running after `seconds`.
        ScenarioError: If `programs` is empty or invalid.
    """
    return _run(programs, seed, seconds, shows_output=True)


def run_muted(*programs: Program, seed: int, seconds: float = 86_400) -> dict[str, Any]:
    """Like `run_programs`, for one of the many runs of a check, whose output is discarded."""
    return _run(programs, seed, seconds, shows_output=False)


@patched()
def _run(
    programs: tuple[Program, ...], seed: int, seconds: float, shows_output: bool
) -> dict[str, Any]:
    is_valid = all(isinstance(each, Program) for each in programs)
    if not is_valid or all(each.happysim_config.server for each in programs):
        raise ScenarioError('run_programs takes programs: run_programs(program("main", main))')
    while True:
        isolations, servers = _isolations(programs)
        instances = [Instance(each, TURNS_MAX) for each in isolations]
        for each in instances:
            each.sandbox.output.is_shown = shows_output
        run = ServerRun(instances, seed, servers)
        try:
            return run.to_the_end(seconds * US_PER_S)
        except StartAgain:
            continue
        except Exception as error:
            error.add_note(f"after {run.now / US_PER_S:g} s of run_programs(..., seed={seed})")
            raise
        finally:
            run.close()


@lru_cache(maxsize=8)
def _isolations(programs: tuple[Program, ...]) -> tuple[list[Isolation], list[ProgramConfig]]:
    configs = [each.happysim_config for each in programs]
    names = tuple(each.name for each in configs)
    if len(set(names)) < len(names) or any(each.cancels or each.cuts for each in configs):
        raise ScenarioError(
            "run_programs: give each program a unique name, and no `cancels` or `cuts`: "
            "injecting faults requires a World"
        )
    configs = in_one_world(configs)
    servers = [each for each in configs if each.server is not None]
    return [Isolation(each) for each in configs if each.server is None], servers
