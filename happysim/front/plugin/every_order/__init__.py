"""Checks tests over all their schedules: `--every-order`, and the mark `every_order`."""
