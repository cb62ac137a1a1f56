"""Writes a `Model` as the file that a user would write, with only the public API."""

from __future__ import annotations

import re

from tests.generated.model import Model
from tests.generated.protocols import PROTOCOLS
from tests.generated.write_claims import claim_source
from tests.generated.write_nodes import block, keywords, node_sources

_IMPORTS = {
    "types": "SimpleNamespace",
    "happysim": "Atlas BullyStrategy ChainMaster ClusterClient DiskFull Faults Node Script Timing "
    "Transact ViewService World action adopt always bfs bounded call consistent delays dfs durable "
    "eventual_synchrony eventually eventually_always every_call_is_answered ghost guided isolated "
    "leads_to linearizable message monitor must_break no_deadlock on patient pct quiescent "
    "reachable recovers remote simulated sleep smt step_always strongly_fair swarm together "
    "unfair uniform unlimited weakly_fair " + " ".join(PROTOCOLS),
    "happysim.clients": "choose",
    "happysim.faults": "at byzantine randomly",
    "happysim.invariants": "agreement committed_on_quorum converges fencing_monotonic logs_agree "
    "monotonic mutual_exclusion single_leader_per_term",
    "happysim.networks": "Disconnected Network causal datacenter_network duplicating ordered tcp "
    "unordered",
    "happysim.objects": "Get KeyValue Put Read Register Write",
    "happysim.proofs": "state_sets",
    "happysim.protocols.chain": "first_chain",
    "happysim.protocols.crdt": "Increment",
    "happysim.protocols.primary_backup": "first_view",
    "happysim.sans_io": "Timeout connect",
    "happysim.specifications": "refines",
}
_MODULES = {"random": "random", "time": "time", "nemesis": "happysim.faults as nemesis"}
# The new names sort in the other order.
_RENAMES = {'"a"': '"zed"', '"b"': '"max"', "act a ": "act zed "}


def source(model: Model) -> str:
    parts = node_sources(model)
    parts += [block(f"def {name}():", lines) for name, lines in model.scripts.items()]
    parts.append(_scenario(model))
    parts += [claim_source(claim) for claim in model.claims]
    body = "\n\n\n".join(parts)
    if "NAMES" in body:
        body = f"NAMES = ({', '.join(_names(model))})\n\n\n{body}"
    if model.has("renamed"):
        for old, new in _RENAMES.items():
            body = body.replace(old, new)
    return f'"""{model.about}"""\n\n{_imports(body)}\n\n\n{body}\n'


def _imports(body: str) -> str:
    words = set(re.findall(r"(?<![.\w])\w+", body))
    lines = [f"import {module}" for name, module in _MODULES.items() if name in words]
    for module, names in _IMPORTS.items():
        if used := sorted(words.intersection(names.split())):
            lines.append(f"from {module} import {', '.join(used)}")
    return "\n".join(lines)


def _names(model: Model) -> list[str]:
    return ['"a"', '"b"', '"c"'] if model.has("three") else ['"a"', '"b"']


def _processes(model: Model) -> list[str]:
    processes = [f"Peer({name})" for name in _names(model)]
    if protocol := PROTOCOLS.get(model.protocol):
        form = f"Peer(NAME, {protocol.arguments})" if protocol.arguments else "Peer(NAME)"
        processes = [re.sub(r"\bNAME\b", name, form) for name in _names(model)]
        processes += protocol.other_nodes
    if model.has("starts"):
        processes[0] = 'Peer("a", value=first)'
    if model.byzantine:
        processes[1] = f'byzantine(Peer, {", ".join(model.byzantine)})("b")'
    if model.has("store"):
        processes.append('Store("store")')
    return processes + [f'Script("{name}", {name})' for name in model.scripts]


_NARROW = {"ordered": "outlives_sender=False", "unordered": "loses=False"}


def _scenario(model: Model) -> str:
    parts = _processes(model)
    option = _NARROW.get(model.network, "") if model.is_narrow else ""
    network = f"{model.network}({option})"
    if model.has("links"):
        parts.append(f"network=Network(default=datacenter_network(), delivery={network})")
    elif network != "unordered()":
        parts.append(f"network={network}")
    if model.faults:
        parts.append(f"faults=Faults({keywords(model.faults)})")
    if model.timing:
        parts.append(f"timing=Timing({keywords(model.timing)})")
    if model.has("symmetry"):
        parts.append("symmetric=NAMES")
    world = block("World.of(", [f"{part}," for part in parts]) + "\n)"
    if model.has("prefix"):
        world += '.follow("act a work")'
    if model.has("starts"):
        world = f'{{f"from {{first}}": {world} for first in (0, 1)}}'
    return _bounded(model) + block("def cluster():", [f"return {world}"])


def _bounded(model: Model) -> str:
    options = dict(model.bounds)
    if model.strategy:
        options["by"] = model.strategy.replace("PLANS", ", ".join(model.plans))
    # The default budget does not end a search that has such options, or that waits for a run.
    waits = any(claim.kind == "reachable" or claim.must_break for claim in model.claims)
    if (options or waits or model.has("max_worlds")) and not model.has("no_limit"):
        is_costly = model.timing or model.has_liveness or model.has("grows", "protocol")
        options["max_worlds"] = "400" if is_costly else "2000"
    return f"@bounded({keywords(options)})\n" if options else ""
