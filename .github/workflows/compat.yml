name: compat
on:
  schedule:
  - cron: "47 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        kubernetes: ["1.32", "1.33", "1.34", "1.35", "1.36", "1.37"]
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.26", check-latest: true}
    - run: PATH=$PATH:$CONDA/bin make compat KUBERNETES=${{ matrix.kubernetes }}
