"""Old module paths still import: each gives the module at its new place.

Only the paths in the reference are public. These are kept because programs written for earlier
versions had to import some exceptions and result types from them. The paths below the alias
`happysimulator` are resolved in the same way.
"""

from __future__ import annotations

import sys
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType

_ALIAS = "happysimulator."
# By old and new package: the modules, as `name` or `old name>new name`.
_MOVES = {
    ("content", ""): ("errors public_names>_lazy"),
    ("content", "sandbox"): (
        "outside>intercept refusal>rejecting_sandbox determinism hidden_state "
        "running>current_handler watch>watchdog"
    ),
    ("sim", "content"): "streams>random_streams",
    ("content", "spec.coverage"): ("branches"),
    ("programs", "programs"): ("start>config"),
    ("programs", "programs.net"): (
        "sockets>network wires>transports tls connections>connection_numbers network_loop "
        "exchange>request_bridge "
        "mail>node_messages"
    ),
    ("programs", "programs.net.asgi"): "asgi>server",
    ("programs", "sandbox"): ("held_early>early_bindings"),
    ("programs", "programs.heap"): (
        "content>fingerprint parts>fingerprint_rules places reachable patches"
    ),
    ("programs", "programs.shims"): "surroundings>time_and_random stand_in>install captures",
    ("programs", "programs.shims.files"): "files>virtual_disk file_calls>install",
    ("programs", "programs.shims.sqlite"): "databases>connection sql_functions",
    ("programs", "programs.states"): (
        "running>instance isolation local>local_state spare_runs>instance_pool"
    ),
    ("programs", "programs.states.captions"): "shown>task_text",
    ("programs", "programs.states.views"): "view>program_view",
    ("programs", "programs.schedulers"): "member members node",
    ("programs", "programs.schedulers.search"): (
        "zone>clock_zones moment>global_state change>transition system>program_search "
        "unending>nontermination joint>with_nodes"
    ),
    ("programs", "programs.schedulers.simulation"): "timed>timed_program channel",
    ("programs", "programs.schedulers.runs"): "once>single_run",
    ("worlds", "worlds.client_history"): "events history",
    ("programs.schedulers", "programs.schedulers.search"): "timeline",
    ("worlds", "worlds.views"): "view",
    ("sim", "sim.runtime"): (
        "agenda>event_queue timers route values stable_fields "
        "changed_fields live_node>node live_host>host live_disk>disk live_client>client "
        "live_view>world client_history cluster recorder"
    ),
    ("sim", "model"): "clock",
    ("sim.runtime", "model"): "clock",
    ("smt", "model"): "timing",
    ("model", "model.adoption"): (
        "adopted adopted_operators adopted_outside adopted_polling adopted_sharing adopted_state "
        "adopting_nodes connected connected_calls connected_clock connected_flushes connected_loop "
        "connection"
    ),
    ("smt.timed", "worlds"): "schedule_steps",
    ("smt.timed", "search.timing"): "precedence",
    ("sim", "sim.faults"): ("net_faults>network node_faults>node disk_faults>disk"),
    ("sim", "sim.replay"): (
        "guide guided scripted_client scripted_cluster scripted_node scripted_route scripted_steps"
    ),
    ("trace", "trace.file"): (
        "format reading>parser saved_lines>normalize_lines spelling "
        "content_texts>canonical_values files>storage record "
        "first_world>initial_state class_names>class_arguments imports>safe_import "
        "stated_in>source_check resolve"
    ),
    ("trace", "trace.divergence"): (
        "another_order>set_order never_taken>impossible_steps new_fields stale_names "
        "more_looks>extra_clock_reads programs_again>legacy_programs"
    ),
    ("trace", "trace.timed"): (
        "again>guided in_time>strict still_in_time>timed_search shrink_in_time>shrink"
    ),
    ("trace", "trace.render"): (
        "captions program_captions diagram timeline time_axis picture>plot parting>diff"
    ),
    ("histories", "histories.fields"): (
        "columns dates times numbers values>cell_values outcomes>outcome_words"
    ),
    ("histories", "histories.formats"): (
        "edn json_values log_lines>jepsen_log table>delimited workbook text>encoding "
        "rejoined>spreadsheet_repair"
    ),
    ("histories", "histories.calls"): (
        "events whole_calls>row_per_call faults operations transactions"
    ),
    ("histories", "histories.check"): (
        "judge>verdict models registers>register_transactions smallest>minimize free_calls"
    ),
    ("histories", "histories.render"): ("lanes brief>labels"),
    ("spec", "spec.linearizability"): ("answers>model_calls frontier given_up>timeouts"),
    ("spec.orders", "spec.linearizability"): (
        "calls contents>interner dead_ends>explanation judges>evaluators limits numbering "
        "lineup parts>partition search unique_values"
    ),
    ("front", "front.discovery"): ("source_files property_files property_cases marks"),
    ("front", "front.reporting"): (
        "counterexamples errors_as_text results coverage_text growth>state_growth progress "
        "plain_console"
    ),
    ("front", "trace"): "short_run>minimize",
    ("front.reporting", "trace"): "short_run>minimize",
    ("front", "front.web"): (
        "html_page>run_page history_page explored>explorer_model explorer_server"
    ),
    ("front", "front.commands"): (
        "mutation>mutate "
        "check_command>check diff_command>diff explore_command>explore realise_command>realise "
        "trace_commands>show doctor hazards"
    ),
    ("front", "front.commands.history"): (
        "history_command>command history_contracts>consistency history_transactions>transactions"
    ),
    ("front", "front.commands.try_app"): (
        "try_command>command try_options>options app_requests>routes app_trials>trials"
    ),
    ("front.mutation", "front.commands.mutate"): (
        "command mutants trial wanted>selection apart>forking"
    ),
    ("front", "front.plugin.every_order"): "program_tests>runner async_fixtures",
    ("front", "front.plugin"): (
        "property_items trace_items shared_searches pytest_settings>settings xdist_scheduler"
    ),
    ("spec", "spec"): ("orders>linearizability contracts>consistency assumed>assumptions"),
    ("spec.contracts", "spec.consistency"): (
        "consistency>checker contract>models interleaving sequential sessions write_order "
        "sources>read_sources"
    ),
    ("spec", "spec.memoization"): (
        "asked_again>statelessness_check invariance>symmetric_property remember>memoized_property"
    ),
    ("spec", "spec.declarations"): "stated>discovery call_sites",
    ("spec", "spec.liveness"): "calm_runs>recovery_search",
    ("spec", "spec.assertions"): "assertion_text>explanation",
    ("spec", "spec.coverage"): "coverage_goals>goals branches",
    ("spec", "spec.determinism"): "kept_outside>hidden_state leaks scenario_sandbox",
    ("histories", "spec.linearizability"): "locks queues",
    ("search", "search.strategies"): "bfs dfs uniform pct delays portfolio replay",
    ("search", "search.checkpoint"): "checkpoint_file>file module_digests",
    ("search", "search.exhaustive"): (
        "exhaustive_verdict>verdict traversal kernel_path distributed outlook dead_messages "
        "message_liveness partitions dict_order nontermination"
    ),
    ("search", "search.stages"): (
        "option_checks option_notes initial_states stopped_clocks external_nodes coverage "
        "fault_limits stop_cause beyond_bound past_exceptions hangs"
    ),
    ("search", "search.shrinking"): "shrink shortest delayed deadline",
    ("search", "search.programs"): "program_rounds>rounds sampling until_raised",
    ("search", "search.runs"): "random_runs walk lazy_walk mixed_runs",
    ("search", "runner"): "long_check seeded_jobs worker_searches",
    ("sim", "cluster"): "workers>forked_workers",
    ("search", "content.snapshots"): "monitor_copy>snapshot",
}
# By a module that still exists: another module, and the names that have moved there.
_MOVED_NAMES = {
    "happysim.search.exhaustive": (
        "happysim.search.exhaustive.search",
        "Exhaustive Memory check_storage EXTERNAL_STOPS OBJECTS_PER_COLLECTION",
    ),
    "happysim.search.liveness.lassos": ("happysim.search.verdict_run", "run_of"),
}


@cache
def new_paths() -> dict[str, str]:
    """Return the current path of each module that has moved, by its old path."""
    paths = {}
    for (source, target), modules in _MOVES.items():
        for old, _, new in (each.partition(">") for each in modules.split()):
            package = f"happysim.{target}" if target else "happysim"
            paths[f"happysim.{source}.{old}"] = f"{package}.{new or old}"
    return paths


def keep_moved_names(module: ModuleType) -> None:
    """Let `module` import the names that have left it, when they are asked for."""
    if module.__name__ not in _MOVED_NAMES:
        return
    home, names = _MOVED_NAMES[module.__name__]

    def moved_name(name: str) -> object:
        if name not in names.split():
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        return getattr(import_module(home), name)

    vars(module)["__getattr__"] = moved_name


def _real_path(name: str) -> str:
    if name.startswith(_ALIAS):
        return f"happysim.{name.removeprefix(_ALIAS)}"
    return new_paths()[name]


class MovedModules:
    """An import hook for `sys.meta_path` that resolves the old paths and those of the alias."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name.startswith("happysim.") and name in new_paths():
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        if name.startswith(_ALIAS) and find_spec(_real_path(name)) is not None:
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        """Return None, for a default module, which `exec_module` replaces by the moved one."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(_real_path(module.__name__))
