# Every target works on a fresh checkout and needs only make and Python 3.11 or newer.
# If Rust is installed, the native kernel is built too. Without it, searches are slower.
# PYTHON is the interpreter that creates the virtual environment, and VENV is its folder.

PYTHON ?= python3
VENV ?= .venv
SAMPLES ?= small
SHARD ?= 1/1

RUN := $(VENV)/bin/python
PIP := $(RUN) -m pip --quiet --disable-pip-version-check
# Stamp files for: the dependencies; happysim with its native kernel; the dev extra; the docs extra.
NEEDS := $(VENV)/.happysim-needs
BUILT := $(VENV)/.happysim-built
READY := $(VENV)/.happysim-installed
DOCS := $(VENV)/.happysim-docs
LOCK := requirements-dev.txt
NATIVE := happysim/kernel/native
RUST := $(wildcard $(NATIVE)/Cargo.* $(addprefix $(NATIVE)/src/,*.rs */*.rs */*/*.rs))
SOURCES := setup.py $(filter-out $(NATIVE)/src/tests%,$(RUST))

# The tests start hundreds of processes. Without bytecode, each would compile the package again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
.PHONY: help check quick test record test-rust test-wine lint docs picture lock bench corpus verify mutate soak clean

help: ## List these targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-9s %s\n", $$1, $$2 }' Makefile

# The bug comes before the native kernel is built, which takes a minute or two. PROPERTIES lists
# files or folders to check instead of the proofs: `make check PROPERTIES=properties` checks all.
check: $(NEEDS) ## Find, shrink and replay a bug, then prove invariants of Raft, a lock and CRDTs
	@$(RUN) .ci/demo.py bug
	@$(MAKE) --silent $(BUILT)
ifdef PROPERTIES
	@$(VENV)/bin/happysim check --summary $(PROPERTIES)
else
	@$(RUN) .ci/demo.py proofs
endif

# Selected by paths, because collecting all tests takes longer than running these.
QUICK := $(addprefix tests/,content invariants model step worlds test_strategies.py)

quick: $(READY) ## Run the tests of the core, and each strategy once from a bug to its replay
	@HAPPYSIM_SAMPLES=small $(RUN) -m pytest -q $(QUICK)

test: $(READY) ## Run the tests that are not marked slow, with small samples
	@$(RUN) -m compileall -q -x /native/ happysim
	@HAPPYSIM_SAMPLES=$(SAMPLES) $(RUN) -m pytest -q -rs --numprocesses auto --dist worksteal

# `--dist load` keeps the properties of a scenario on one worker, so that they share their search.
# `make check` has the main invariants.
soak: $(READY) ## Run the tests, slow ones too, with full samples; it resumes, and SHARD=k/n runs a part
	@$(RUN) -m compileall -q -x /native/ happysim
	@HAPPYSIM_SAMPLES=full $(RUN) -m pytest -q -rsfE -m "" --numprocesses auto --dist load \
		--ignore properties/main_invariants.py -p tests.support.soak --shard=$(SHARD)

record: $(READY) ## Record the runs of fixed seeds again, after a deliberate change to a heuristic
	@GOLDEN=write $(RUN) -m pytest -q tests/test_recorded_runs.py

test-rust: $(READY) ## Run the unit tests of the native kernel, if Rust is installed
	@$(RUN) .ci/rust.py test

test-wine: $(NEEDS) ## Run the tutorials, programs and traces with Windows' Python, under Wine
	@PYTHON=$(abspath $(RUN)) .ci/wine

# The variable keeps pyright from asking PyPI for a newer release.
lint: $(READY) ## Check style, imports, types and (if actionlint is installed) the workflows
	@$(RUN) -m ruff check --quiet
	@$(RUN) -m ruff format --check --quiet
	@$(RUN) -m pytest -q tests/lint
	@$(RUN) -m mypy
	@$(RUN) -m mypy examples tests/typing
	@PYRIGHT_PYTHON_IGNORE_WARNINGS=1 $(RUN) -m pyright --pythonpath $(RUN)
	@$(RUN) .ci/rust.py lint
	@if command -v actionlint >/dev/null; then actionlint .github/workflows/*.yml; \
	else echo "skipped the workflows: actionlint is not installed"; fi

docs: $(DOCS) ## Build the manual as a website in build/docs
	@PYTHONPATH=. $(RUN) -m sphinx -W --keep-going -q docs build/docs
	@echo "open build/docs/index.html"

picture: $(NEEDS) ## Draw the README's picture from the counterexample of the tutorial
	@PYTHONPATH=. $(RUN) docs/picture.py docs/images/counterexample.svg

# Existing pins are kept; `make lock UPGRADE=--upgrade` moves all of them to the newest releases.
lock: $(NEEDS) ## Pin the development dependencies of pyproject.toml
	@$(PIP) install uv
	@$(RUN) -m uv pip compile --quiet --universal --python-version 3.11 --extra dev --extra docs \
		$(UPGRADE) --no-annotate --custom-compile-command "make lock" \
		--output-file $(LOCK) pyproject.toml

# The scripts left out here have their own targets, or need inputs.
NOT_BENCHMARKS := core_faults report_delay sampled night_variants verification mutation hazards shrunk_servers corpus%
BENCHMARKS := $(filter-out $(NOT_BENCHMARKS),$(sort $(basename $(notdir $(wildcard benchmarks/*.py)))))

# The arguments of each script for `make bench`. With SIZE=full there are none, and it takes hours.
SIZE ?= small
small_added_draws := double_booking
small_clusters := --runs 20
small_consistency := 2000
small_cores := jobs nodes --for 3s
small_counterexamples := raft/VoteNotSynced lock/NeverExpires
small_crdts := bugs stops_at_tombstone --seeds 1
small_default_budget := heartbeats --budget 2
small_etcd_releases := 20418 --seeds 1 --only buggy
small_explore := --quick
small_find := --sets prefixed other stuck --first 3 --seconds 3
small_half_fixes := paxos
small_general_suites := synod
small_histories := --seconds 0.5
small_hypothesis_runs := double_vote --seeds 3
small_job_queues := huey --runs 3
small_kernels := --quick
small_known_verdicts := properties/paxos/bugs/safety.py
small_liveness := --dials 8
small_logs := --quick
small_nights := time --for 6s
small_on_dask := 5
small_peers := 5 --quick
small_planted_faults :=
small_proofs := 3,1,1,1 3,2,0,0
small_races := --seconds 0.5
small_real_tcp := --runs 20
small_reductions := --quick
small_server_locks := blind_release
small_simulate := --quick
small_smt := 1 fencing
small_spawn := writes --writes 300
small_stale_passes := --mutants 4 --changes 1
small_startup := 3
small_suites := phi_accrual
small_tcp := --protocols 20 --repeats 1
small_transactions := 10000

bench: $(addprefix bench-,$(BENCHMARKS)) ## Run each benchmark on small inputs; bench-NAME runs one

bench-%: $(READY)
	$(if $(filter small full,$(SIZE)),,$(error SIZE is "$(SIZE)"; give small or full))
	@echo "== benchmarks/$*.py $($(SIZE)_$*)"
	@PYTHONPATH=. $(RUN) benchmarks/$*.py $($(SIZE)_$*)

# CORPUS holds arguments for the script, such as the name of one package. RELEASES is a folder
# of scenarios for buggy and fixed releases.
corpus: $(BUILT) ## Check published packages: their own tests, and their protocols under the suites
	@$(RUN) -m benchmarks.implementations.corpus $(CORPUS) $(if $(RELEASES),--releases $(RELEASES))

verify: $(READY) ## Show the states explored and the verdicts for each scenario
	@$(RUN) -m benchmarks.proofs.verification

mutate: $(READY) ## Run mutation testing on the protocols and list the surviving mutants
	@$(RUN) -m benchmarks.quality.mutation

clean: ## Remove the virtual environment, build products and caches
	@test ! -f $(VENV)/pyvenv.cfg || rm -rf $(VENV)
	@rm -rf $(NATIVE)/target happysim/kernel/_native.*
	@rm -rf build dist *.egg-info .hypothesis .mypy_cache .pytest_cache .ruff_cache
	@find . -name .git -prune -o -type d -name __pycache__ -prune -exec rm -rf {} +

# Few of these packages' modules are ever imported, so each is compiled only then.
$(NEEDS): pyproject.toml $(LOCK)
	@test -x $(RUN) && python=$(RUN) || python=$(PYTHON); \
	"$$python" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null || { \
		version=$$("$$python" -V 2>&1) || version=missing; \
		echo "happysim needs Python 3.11 or newer; $$python is $$version." >&2; \
		echo "Choose another interpreter: make clean && make test PYTHON=python3.12" >&2; \
		exit 1; \
	}
	@echo "setting up $(VENV)" >&2
	@$(RUN) -m pip --version >/dev/null 2>&1 || $(PYTHON) -m venv $(VENV)
	$(call require,project["dependencies"] + build["requires"],--no-compile)

# It builds with the tools in the environment, which pip would otherwise install for each build.
$(BUILT): $(NEEDS) $(SOURCES)
	@! command -v cargo >/dev/null || echo "building the native kernel; the first build takes a minute or two" >&2
	@$(PIP) install --no-build-isolation --no-deps --editable .
	@$(RUN) -c 'import happysim.kernel._native' 2>/dev/null || \
		echo "the native kernel needs Rust (cargo); searches will use the slower reference kernel" >&2
	@touch $@

# The kernel is brought up to date, but a new one does not install these again.
$(READY): $(NEEDS) | $(BUILT)
	@echo "installing the test dependencies" >&2
	$(call require,project["optional-dependencies"]["dev"])

$(DOCS): $(NEEDS)
	@echo "installing the documentation tools" >&2
	$(call require,project["optional-dependencies"]["docs"])

# Installs the requirements $(1) of pyproject.toml with pip's options $(2), but not happysim.
define require
@$(RUN) -c 'import tomllib; tables = tomllib.load(open("pyproject.toml", "rb")); \
	project = tables["project"]; build = tables["build-system"]; print(*$(1), sep="\n")' >$@.txt
@$(PIP) install $(2) --constraint $(LOCK) --requirement $@.txt
@touch $@
endef
