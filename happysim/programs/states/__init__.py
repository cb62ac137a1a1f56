"""The state space of one program.

A coroutine cannot be copied, so a state is reached by replaying inputs on a running `instance`.
`transition_cache` computes each step once, `isolation` gives each instance its own globals, and
`view` is what a property reads.
"""
