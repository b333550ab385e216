name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        script: [.ci/run, scripts/test]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the linters read the history
          persist-credentials: false
      - run: scripts/container ${{ matrix.script }}
