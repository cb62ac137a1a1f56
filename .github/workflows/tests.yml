name: Tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

env:
  HAPPYSIM_SAMPLES: small

jobs:
  tests:
    name: ${{ matrix.os }}, Python ${{ matrix.python }}, ${{ matrix.kernel }} kernel
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
        kernel: [native, reference]
    env:
      HAPPYSIM_KERNEL: ${{ matrix.kernel }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
          cache: pip
          cache-dependency-path: requirements-dev.txt
      # The runners have Rust, so this builds the native kernel.
      - run: python -m pip install --constraint requirements-dev.txt --editable ".[dev]"
      # The build of the native kernel is optional and fails silently; this step does not.
      - run: python -c "import happysim.kernel._native"
      - run: happysim doctor
      - run: python -m pytest -q -rs --numprocesses auto --dist worksteal

  # Most other tests need Unix. git checks the traces out with CRLF here, as it does for a user.
  windows:
    name: Windows, Python ${{ matrix.python }}, ${{ matrix.kernel }} kernel
    runs-on: windows-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
        kernel: [native, reference]
    env:
      HAPPYSIM_KERNEL: ${{ matrix.kernel }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip install --constraint requirements-dev.txt . cloudpickle pytest-xdist
      - run: happysim doctor
      - run: python .ci/installed.py

  minimum-versions:
    name: Minimum versions, Python ${{ matrix.python }}
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.14"]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip install uv
      - run: .ci/minimum-versions

  lint:
    name: Lint and Rust tests
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      - run: go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - run: make lint test-rust

  docs:
    name: Manual
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make docs
      - uses: actions/upload-artifact@v7
        with:
          name: manual
          path: build/docs
          if-no-files-found: error
