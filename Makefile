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
.PHONY: help check quick test record test-rust test-wine lint docs picture lock bench corpus verify mutate soak fuzz clean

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
	@HAPPYSIM_SAMPLES=$(SAMPLES) $(RUN) -m pytest -q -rsfE --numprocesses auto --dist worksteal \
		-p tests.support.brief -p tests.support.no_warnings

# `--dist load` keeps the properties of a scenario on one worker, so that they share their search.
# `make check` has the main invariants.
soak: $(READY) ## Run the tests, slow ones too, with full samples; it resumes, and SHARD=k/n runs a part
	@$(RUN) -m compileall -q -x /native/ happysim
	@HAPPYSIM_SAMPLES=full $(RUN) -m pytest -q -rsfE -m "" --numprocesses auto --dist load \
		--ignore properties/main_invariants.py -p tests.support.soak --shard=$(SHARD)

# FUZZ holds options, such as "--minutes 60 --processes 4" or "--first 5000 --count 1000".
fuzz: $(READY) ## Take fresh generated model files through the commands, for 10 minutes
	@$(RUN) -m tests.generated.fuzz $(FUZZ)

record: $(READY) ## Record the runs of fixed seeds again, after a deliberate change to a heuristic
	@GOLDEN=write $(RUN) -m pytest -q -m "" tests/test_recorded_runs.py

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

bench: $(READY) ## Run the benchmarks on small inputs; benchmarks/README.md lists them
	$(if $(filter full,$(SIZE)),$(error make bench has only small sizes; benchmarks/README.md has the full ones))
	@$(RUN) -m benchmarks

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

# pip is upgraded first, because an old one, which an older PYTHON brings, is slow to read the index.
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
	@$(PIP) install --no-compile --upgrade pip
	$(call require,project["dependencies"] + build["requires"],--no-compile)

# It builds with the tools in the environment, which pip would otherwise install for each build.
# Warnings are hidden, because the build backend prints one for every editable install.
# Python 3.15 gives the library a name that the older Python of `make corpus` or of CI does not look for.
$(BUILT): $(NEEDS) $(SOURCES)
	@! command -v cargo >/dev/null || echo "building the native kernel; the first build takes a minute or two" >&2
	@PYTHONWARNINGS=ignore $(PIP) install --no-build-isolation --no-deps --editable .
	@cd happysim/kernel && for built in _native.abi3-*.so; do \
		test ! -e "$$built" || ln -sf "$$built" _native.abi3.so; done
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
