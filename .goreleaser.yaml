# What a release has. `make release-check` builds all of it and publishes nothing.
version: 2
project_name: distlock
dist: bin/release # dist is in the repository

before:
  hooks:
  - hack/release-check.sh v{{ .Version }}
  # All files in bin/manifests are released.
  - rm -rf bin/manifests
  - hack/install-yaml.sh bin/manifests v{{ .Version }}
  - bin/helm package --destination bin/manifests --version {{ .Version }} --app-version v{{ .Version }} charts/distlock
  - make bin/pip
  - hack/package-clients.sh bin/manifests
  - make bin/go-licenses
  - hack/licenses.sh bin/licenses

builds:
- id: plugin
  main: ./cmd/kubectl-distlock
  binary: kubectl-distlock
  goos: [linux, darwin, windows]
  goarch: [amd64, arm64]
  env: &env [CGO_ENABLED=0]
  flags: &flags [-trimpath]
  ldflags: &ldflags ["-s -w -X main.version=v{{ .Version }}"]
  mod_timestamp: &time "{{ .CommitTimestamp }}"
- id: controller # for the image
  binary: manager
  goos: [linux]
  goarch: [amd64, arm64]
  env: *env
  flags: *flags
  ldflags: *ldflags
  mod_timestamp: *time

archives:
- id: plugin
  ids: [plugin]
  name_template: kubectl-distlock-{{ .Os }}-{{ .Arch }}
  format_overrides:
  - {goos: windows, formats: [zip]}
  files:
  - LICENSE
  - {src: bin/licenses, dst: licenses}

checksum:
  name_template: checksums.txt
  extra_files:
  - glob: bin/manifests/*
  # This file is written after the first checksums, so the pattern must be allowed to match nothing. GoReleaser computes them
  # again before it publishes.
  - {glob: bin/release/krew/*.yaml, name_template: krew.yaml}

dockers_v2:
- ids: [controller, plugin]
  images: [ghcr.io/distlock-dev/distlock]
  tags:
  - v{{ .Version }}
  - "{{ if not .Prerelease }}latest{{ end }}" # which config/manager names
  extra_files: [bin/licenses]
  flags: [--target=release]

docker_signs:
- args: [sign, --yes, "${artifact}@${digest}"]

krews:
- name: distlock
  ids: [plugin]
  homepage: https://github.com/distlock-dev/distlock
  short_description: Inspect and manage distributed locks
  description: |
    DistLock provides distributed mutexes and semaphores for Jobs, CronJobs and applications. This plugin shows holders
    and waiters, runs a command under a lock, and revokes holds. It requires DistLock in the cluster: see the homepage.
  skip_upload: true # krew's index takes it as a pull request: see CONTRIBUTING.md

release:
  github: {owner: distlock-dev, name: distlock}
  prerelease: auto
  extra_files:
  - glob: bin/manifests/*
  - {glob: bin/release/krew/distlock.yaml, name_template: krew.yaml}
