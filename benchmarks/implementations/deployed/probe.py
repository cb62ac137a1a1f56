"""Takes one measurement for `corpus_speed.py`: `probe.py steps|start GLUE`, also on release 0.7.

The result is a line of the standard output: "measured" and two numbers.
"""

import importlib
import sys
import time

from happysim import Simulation
from happysim.front.cli import main
from happysim.model.choice import Kind
from happysim.programs.schedulers.search.program_search import ProgramSearch
from happysim.sandbox.intercept import patched, sandboxed
from happysim.sim.adversary.program_run import ProgramRun
from happysim.sim.loss_recording import LossRecordingSimulation

# The runs whose steps are timed. One before them pays for the start.
RUNS = 3
TIMED_FAULTS = {Kind.CRASH, Kind.PAUSE, Kind.PARTITION, Kind.CUT, Kind.CLOG, Kind.DROP}
UNTIMED_FAULTS = {"crashes", "pauses", "partitions", "drops"}


@patched()
def time_steps(glue):
    """Print the CPU time and the events of healthy simulations that check an invariant."""
    module = importlib.import_module(glue)
    invariant = module.timed_invariant()
    world = invariant.scenario.function()

    def events_of(seed):
        run = Simulation(world, seed=seed, properties=[invariant]).run(module.RUN_SECONDS)
        return sum(live.node.happysim_events() for live in run.nodes)

    events_of(0)
    began = time.process_time()
    events = sum(events_of(seed) for seed in range(1, RUNS + 1))
    print("measured", time.process_time() - began, events)


def call_before(kind, name, hook):
    """Let each call of the method `name` of `kind` first pass its arguments to `hook`."""
    real = getattr(kind, name)

    def method(*args, **kwargs):
        sandboxed(None, hook, *args)
        return real(*args, **kwargs)

    setattr(kind, name, method)


def time_start(glue):
    """Print the CPU time at which a check starts its first run with a fault.

    Then print that of its first run with a fault or with late messages.
    """
    starts = []
    delayed = []

    def note_start(run, *_):
        starts.append(time.process_time())
        if isinstance(run, ProgramRun):
            delayed.append(starts[-1])

    def stop_if(has_fault):
        if has_fault:
            print(
                "\nmeasured",
                starts[-1],
                min([*delayed, starts[-1]]),
                file=sys.__stdout__,
                flush=True,
            )
            raise KeyboardInterrupt

    call_before(LossRecordingSimulation, "__init__", note_start)
    call_before(
        LossRecordingSimulation, "_after_step", lambda run, *_: stop_if(run.struck & TIMED_FAULTS)
    )
    call_before(ProgramSearch, "running", note_start)
    call_before(ProgramSearch, "store", lambda _, step: stop_if(UNTIMED_FAULTS & set(step.spent)))
    sys.argv = ["happysim", "check", f"{glue}.py", "--workers", "1", "--seed", "1"]
    main()


if __name__ == "__main__":
    {"steps": time_steps, "start": time_start}[sys.argv[1]](sys.argv[2])
