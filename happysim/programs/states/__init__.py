"""The state space of one program.

A coroutine cannot be copied, so a state is reached by replaying inputs on a running program.

- `instance`: one running program. `isolation`, `late_imports`: its own copy of the globals.
- `swapped_run`, `lingering`: give the process those globals while the program runs.
- `fingerprinter`, `local_state`: the hash of a state, and the summary that schedulers read.
- `transition_cache`: computes each step once. `live_steps`: the uncached steps of a random run.
- `simulated_steps`, `run_objects`: those of a simulation, and its walk over a run's objects.
- `unhashed_cache`: the steps with which a simulated run is confirmed, saved and drawn.
- `large_states`: the same for an untimed run, from its first large state on.
- `replay`, `instance_pool`, `paused_instances`: bring an instance to a given state.
- `audit`: checks that states with equal fingerprints behave alike.
- `views/`: a program as properties read it. `captions/`: its tasks as text.
"""
