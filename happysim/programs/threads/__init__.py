"""The threads of a program. They are real, and one runs at a time.

- `strand`: a thread of the operating system that runs only while its caller waits.
- `thread`: one thread of a program, and what it waits for.
- `switching`: blocks and preempts threads, and makes each that can run a pending event.
- `locks`: locks and `SimpleQueue`, on which Python's own conditions, queues and executors run.
- `executor`: a default executor that leaves no idle workers in the state.
- `fingerprint`: what paused threads add to a state's fingerprint.
"""
