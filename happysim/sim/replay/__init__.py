"""Two ways to repeat a recorded run in virtual time.

Strict replay (`scripted_*`) does exactly what the schedule says, or fails. Guided replay (`guide`,
`guided`) is an ordinary simulation that takes its random draws from the schedule while it can.
"""
