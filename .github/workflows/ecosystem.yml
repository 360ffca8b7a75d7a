name: ecosystem
on:
  schedule:
  - cron: "17 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        kubernetes: ["1.34", newest] # the webhook gate and the policy gate
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.26", check-latest: true}
    # Kueue and the pipeline runners run in user namespaces, which Ubuntu restricts by default.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - run: sudo apt-get -qq update # hack/debian.sh needs current lists, and only root can update them
    - run: PATH=$PATH:$CONDA/bin make test-ecosystem KUBERNETES=${{ matrix.kubernetes }}
