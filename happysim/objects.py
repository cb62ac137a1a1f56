"""Sequential specifications (models) that histories are checked against, and their operations.

To add your own, subclass `SequentialObject` or `NondeterministicObject`.
"""

from happysim.spec.nondeterministic import NondeterministicObject
from happysim.spec.objects import (
    Append,
    Cas,
    CasRegister,
    Delete,
    Get,
    KeyValue,
    ObjectError,
    Put,
    PutIf,
    Read,
    Register,
    SequentialObject,
    UnknownOperation,
    Write,
)
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Lock, Queue, Release

__all__ = [
    "Acquire",
    "Append",
    "Cas",
    "CasRegister",
    "Delete",
    "Dequeue",
    "Enqueue",
    "Get",
    "KeyValue",
    "Lock",
    "NondeterministicObject",
    "ObjectError",
    "Put",
    "PutIf",
    "Queue",
    "Read",
    "Register",
    "Release",
    "SequentialObject",
    "UnknownOperation",
    "Write",
]
