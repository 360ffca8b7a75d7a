name: ci
on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # by release.yml
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        stage: [webhook-gate, policy-gate-slow, policy-gate-integration, policy-gate-fast, faults, containers, lint, generated]
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false, fetch-depth: 0} # apidiff and the upgrade tests need the released commits
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.26", check-latest: true}
    # Chromium's sandbox needs user namespaces, which Ubuntu restricts by default.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - run: sudo apt-get -qq update # hack/debian.sh needs current lists, and only root can update them
    - run: PATH=$PATH:$CONDA/bin .ci/run ${{ matrix.stage }} # conda provides prebuilt tools

  # The stages above use the oldest supported Go. This job and the following ones use the Go that builds releases.
  race:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.27", check-latest: true}
    - run: make test RACE=1

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.27", check-latest: true}
    - run: make vuln

  release-check:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.27", check-latest: true}
    - run: make release-check
