"""The names of all delivery models, so that a test over them includes one that is added later."""

from __future__ import annotations

from inspect import isfunction, signature

from happysim import networks

DELIVERY_MODELS = sorted(
    name
    for name, value in vars(networks).items()
    if isfunction(value) and signature(value).return_annotation == "Delivery"
)
