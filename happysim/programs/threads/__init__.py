"""The threads of a program. They are real, and one runs at a time.

- `strand`: a thread of the operating system that is used as a coroutine.
- `thread`: one thread of a program, and what it waits for.
- `switching`: blocks and preempts threads, and offers the runnable ones to the scheduler.
- `shared_lines`: finds the lines at which a preemption may matter.
- `locks`: locks and `SimpleQueue`, on which Python's own conditions, queues and executors run.
- `executor`: a default executor that leaves no idle workers in the state.
- `fingerprint`: hashes the stacks, thread-local data and locks of paused threads.
- `reductions`: the switch points and orders that a search can skip.
"""
