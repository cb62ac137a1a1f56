# Every command works from a fresh checkout: it needs make and Python 3.11 or newer, nothing else.
# Where Rust is installed the native kernel is built too; without it everything runs, but slower.
# PYTHON names the interpreter that makes the environment, VENV the folder that holds it.

PYTHON ?= python3
VENV ?= .venv
SAMPLES ?= small
PROPERTIES ?= properties/raft.py properties/paxos.py properties/lock.py

RUN := $(VENV)/bin/python
PIP := $(RUN) -m pip --quiet --disable-pip-version-check
# What happysim needs is there; so is happysim, with its native kernel; so is all that tests need.
NEEDS := $(VENV)/.happysim-needs
BUILT := $(VENV)/.happysim-built
READY := $(VENV)/.happysim-installed
LOCK := requirements-dev.txt
NATIVE := happysim/kernel/native
RUST := $(wildcard $(NATIVE)/Cargo.* $(NATIVE)/src/*.rs $(NATIVE)/src/*/*.rs)
SOURCES := setup.py $(filter-out $(NATIVE)/src/tests%,$(RUST))

# Tests start hundreds of processes; without byte code each would compile the package again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
.PHONY: help check test test-rust lint lock bench corpus verify mutate soak clean

help: ## Show these commands
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-9s %s\n", $$1, $$2 }' Makefile

# The bug is one of properties/broken: found at random here, so that there is much to shrink. It is
# shown before the native kernel is built, which takes a minute or two. PROPERTIES names files or
# folders: `make check PROPERTIES=properties` judges all there are.
check: $(NEEDS) ## Show a bug caught and shrunk, then judge some of the protocols
	@$(RUN) -m happysim check properties/broken/raft.py::same_term_double_vote \
		--by uniform --seed 2 --show --save .happysim
	@echo
	@$(MAKE) --silent $(BUILT)
	@$(VENV)/bin/happysim check $(PROPERTIES)

test: $(READY) test-rust ## Run the tests, on every processor, with small random samples
	@$(RUN) -m compileall -q -x /native/ happysim
	@HAPPYSIM_SAMPLES=$(SAMPLES) $(RUN) -m pytest -q -rs --numprocesses auto --dist worksteal

test-rust: $(READY) ## Run the unit tests of the native kernel, if Rust is installed
	@$(RUN) .ci/rust.py test

lint: $(READY) ## Check style, formatting and types
	@$(RUN) -m ruff check --quiet
	@$(RUN) -m ruff format --check --quiet
	@$(RUN) -m mypy
	@$(RUN) .ci/rust.py lint

# Existing pins are kept; `make lock UPGRADE=--upgrade` moves all of them to the newest releases.
lock: $(NEEDS) ## Pin the development dependencies of pyproject.toml
	@$(PIP) install uv
	@$(RUN) -m uv pip compile --quiet --universal --python-version 3.11 --extra dev $(UPGRADE) \
		--no-annotate --custom-compile-command "make lock" --output-file $(LOCK) pyproject.toml

# What is measured; the rest of benchmarks/ has commands of its own.
BENCHMARKS := $(filter-out %/verification.py %/mutation.py benchmarks/corpus%,$(wildcard benchmarks/*.py))

bench: $(READY) ## Run every benchmark in turn
	@for script in $(BENCHMARKS); do \
		echo "== $$script"; \
		PYTHONPATH=. $(RUN) "$$script" || exit 1; \
	done

# CORPUS takes the arguments of the script, such as the name of one package. RELEASES names a folder
# of scenarios for buggy and fixed releases.
corpus: $(BUILT) ## Run the tests of published packages on stock asyncio and in every order
	@$(RUN) benchmarks/corpus.py $(CORPUS) $(if $(RELEASES),--releases $(RELEASES))

verify: $(READY) ## Show how far each scenario is searched, and with what verdicts
	@PYTHONPATH=. $(RUN) benchmarks/verification.py

mutate: $(READY) ## Change the protocols at random, and see which changes no property notices
	@PYTHONPATH=. $(RUN) benchmarks/mutation.py

soak: $(READY) ## Run the tests with full samples, then the long searches
	@$(MAKE) --silent test SAMPLES=full
	@$(RUN) -m pytest -q -m slow

clean: ## Remove the environment and everything built or cached
	@test ! -f $(VENV)/pyvenv.cfg || rm -rf $(VENV)
	@rm -rf $(NATIVE)/target happysim/kernel/_native.*
	@rm -rf build dist *.egg-info .hypothesis .mypy_cache .pytest_cache .ruff_cache
	@find . -name .git -prune -o -type d -name __pycache__ -prune -exec rm -rf {} +

# pip is upgraded first: an old one cannot install in place from pyproject.toml alone.
$(NEEDS): pyproject.toml $(LOCK)
	@test -x $(RUN) && python=$(RUN) || python=$(PYTHON); \
	"$$python" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null || { \
		version=$$("$$python" -V 2>&1) || version=missing; \
		echo "happysim needs Python 3.11 or newer; $$python is $$version." >&2; \
		echo "Name another: make clean && make test PYTHON=python3.12" >&2; \
		exit 1; \
	}
	@echo "setting up $(VENV)" >&2
	@$(RUN) -m pip --version >/dev/null 2>&1 || $(PYTHON) -m venv $(VENV)
	@$(PIP) install --upgrade pip
	@$(RUN) -c 'import tomllib; file = open("pyproject.toml", "rb"); \
		print(*tomllib.load(file)["project"]["dependencies"], sep="\n")' >$(VENV)/needs.txt
	@$(PIP) install --constraint $(LOCK) --requirement $(VENV)/needs.txt
	@touch $@

# Installs in place, with the extras given. The build backend warns of every such install; only an
# error is worth a line here.
define install
@! command -v cargo >/dev/null || echo "building the native kernel: minutes, the first time" >&2
@PYTHONWARNINGS=ignore $(PIP) install --constraint $(LOCK) --editable '.$(1)'
@$(RUN) -c 'import happysim.kernel._native' 2>/dev/null || \
	echo "no native kernel: it needs Rust (cargo); searches run on the reference kernel" >&2
@touch $(BUILT) $@
endef

$(BUILT): $(NEEDS) $(SOURCES)
	$(call install,)

$(READY): $(NEEDS) $(SOURCES)
	@echo "installing what tests need" >&2
	$(call install,[dev])
