"""Guided search: bursts of steps, restarted from rarely seen states.

A deep protocol bug needs several rounds, each of which reaches only some nodes. Two ideas find
such schedules without knowing the protocol:

- A *burst* takes one trigger, such as a timer (`runs.py`), and follows the messages and actions
  that it causes among a random group of nodes for a random number of hops (`bursts.py`). One draw
  thus decides "a leader is elected, and only one follower learns of it".
- A state that shows something new under some abstraction is archived (`novelty.py`), and runs
  restart from shallow and rarely seen ones (`archive.py`). This is width-based search, or
  Go-Explore.

An *episode* is a series of runs with one archive. It is a function of the seed and its number, so
episodes can run anywhere, and memory is bounded by that of one (`episode.py`, `guided_search.py`).
Some episodes look for bugs of late messages (`redeliveries.py`, `splices.py`, `flooding.py`).
If writes make the states large, some cap the growth of fields (`caps.py`).
On `tcp()`, some runs let a new connection overtake a message (`runs.py`).

`model.py`, `columns.py` and `checker.py` describe the scenario in small integers. The loop on top
of them is `stepper.py`, `values.py` and the modules that make an episode's runs. It also exists in
Rust, in `kernel/native/src/guided/`, and both must make the same draws in the same order.
"""
