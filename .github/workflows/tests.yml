# CONTRIBUTING.md describes the commands. They install what they need, with sudo for Ubuntu's packages.
# SeaweedFS comes from conda-forge, with the conda that the runner has.
# The runner is not root, so the tests that mount a disk, make a namespace, boot a guest or act as another user are skipped.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  change:
    name: tests/run ${{ matrix.suite }}
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        suite: ["", changed]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0  # `changed` compares with earlier commits
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: bash tests/run ${{ matrix.suite }}

  site:
    name: the documentation site
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: python -m venv .venv
      - run: .venv/bin/python -m pip install -q --constraint tests/locked.txt uv
      - run: .venv/bin/uv pip install -q --python .venv/bin/python --constraint tests/locked.txt -e '.[docs]'
      - run: .venv/bin/sphinx-build -W -c docs -d build/doctrees . build/site
      - uses: actions/upload-artifact@v4
        with:
          name: site
          path: build/site
          if-no-files-found: error

  course:
    name: the course's site
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: python -m pip install -q --constraint tests/locked.txt '.[lab]'
      - run: streamweave-lab course site --to build/course
      - uses: actions/upload-artifact@v4
        with:
          name: course
          path: build/course
          include-hidden-files: true  # .nojekyll
          if-no-files-found: error

  night:
    name: tests/run ${{ matrix.suite }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        suite: [systems, long 1/7, long 2/7, long 3/7, long 4/7, long 5/7, long 6/7, long 7/7, soaks 1/2, soaks 2/2]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0  # some tests upgrade from an earlier release
      - uses: actions/setup-python@v6
        with:
          # All get into the PATH, and the last is python3.
          python-version: |
            3.11
            3.12
            3.13
            3.14
            3.15
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: bash tests/run ${{ matrix.suite }}

  # Only at night, so that a library's release does not fail a change that has nothing to do with it.
  unlocked:
    name: the newest libraries
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      UNLOCKED: "1"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: bash tests/run
      - run: bash tests/run systems
        if: ${{ !cancelled() }}
