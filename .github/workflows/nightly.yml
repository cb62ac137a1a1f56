name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    name: Soak, Python ${{ matrix.python }}, shard ${{ matrix.shard }} of 4
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.15"]
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: .ci/install-programs
      - run: make soak SHARD=${{ matrix.shard }}/4
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: soak-${{ matrix.python }}-${{ matrix.shard }}
          path: build/soak

  fuzz:
    name: Generated model files
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make fuzz FUZZ="--minutes 30 --processes 4"
      - run: make fuzz FUZZ="--profile finite --minutes 10 --processes 4"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: fuzz
          path: build/fuzz
