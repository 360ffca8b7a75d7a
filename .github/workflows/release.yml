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
      packages: write # the image
      id-token: write # signatures in the name of this workflow
    env:
      GITHUB_TOKEN: ${{ github.token }}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.27", check-latest: true, cache: false} # other workflows write to the cache
    - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
    - run: |
        docker buildx create --use
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
    - run: make release
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: release
        if-no-files-found: error
        path: |
          bin/manifests/distlock-*.tgz
          bin/release/checksums.txt
          bin/release/digests.txt

  # The job above cannot be repeated once it has published its files. This one can, because it builds nothing of the release,
  # and replaces nothing that is published.
  chart-and-attestations:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write # the chart
      id-token: write # signatures in the name of this workflow
      attestations: write # provenance
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version: "1.27", check-latest: true, cache: false} # other workflows write to the cache
    - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
    - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
      with: {name: release, path: bin}
    - run: make bin/helm
    - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
      env:
        GITHUB_TOKEN: ${{ github.token }}
    - run: hack/publish-chart.sh "bin/manifests/distlock-${GITHUB_REF_NAME#v}.tgz" ghcr.io/distlock-dev/charts
    - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with: {subject-checksums: bin/release/checksums.txt}
    - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with: {subject-checksums: bin/release/digests.txt}

  manual:
    needs: chart-and-attestations
    if: ${{ !contains(github.ref_name, '-') }} # not for a pre-release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      contents: read
      pages: write
      id-token: write
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - run: PATH=$PATH:$CONDA/bin make docs
    - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
      with: {path: bin/site}
    - uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
