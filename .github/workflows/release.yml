# A tag such as v1.2.3 makes a release: see CONTRIBUTING.md. Users check this file's name in the signatures.
name: release
on:
  push:
    tags: ["v*"]
permissions: {}

jobs:
  ci:
    permissions:
      contents: read
    uses: ./.github/workflows/ci.yml

  weekly:
    permissions:
      contents: read
    uses: ./.github/workflows/weekly.yml

  release:
    needs: [ci, weekly]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write # the release
      packages: write # the image and the chart
      id-token: write # signatures in the name of this workflow
      attestations: write # provenance
    env:
      GITHUB_TOKEN: ${{ github.token }}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.26", check-latest: true, cache: false} # other workflows write to the cache
    - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
    - run: |
        docker buildx create --use
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
    - run: make release
    - run: hack/publish-chart.sh "bin/manifests/distlock-${GITHUB_REF_NAME#v}.tgz" ghcr.io/distlock-dev/charts
    - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with: {subject-checksums: bin/release/checksums.txt}
    - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with: {subject-checksums: bin/release/digests.txt}
