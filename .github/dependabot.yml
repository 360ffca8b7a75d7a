version: 2
updates:
- package-ecosystem: github-actions # the workflows name them by hash
  directory: /
  schedule: {interval: monthly}
- package-ecosystem: npm
  directory: /hack/tools/node
  schedule: {interval: monthly}
- package-ecosystem: gomod
  directories: [/, /test, /examples, /hack/deploy, /hack/tools, /hack/tools/*]
  schedule: {interval: weekly}
  # Dependabot offers only the newest version that is not ignored, so a minor release would hide the patches of ours.
  # Such a release can also need a newer Go, so update to it manually.
  ignore:
  - dependency-name: k8s.io/*
    update-types: ["version-update:semver-minor", "version-update:semver-major"]
  - dependency-name: sigs.k8s.io/controller-runtime
    update-types: ["version-update:semver-minor", "version-update:semver-major"]
  - dependency-name: sigs.k8s.io/controller-tools
    update-types: ["version-update:semver-minor", "version-update:semver-major"]
  groups: # each group's pull request keeps the modules, and all of k8s.io, on the same versions
    kubernetes:
      patterns: [k8s.io/*, sigs.k8s.io/controller-runtime, sigs.k8s.io/controller-tools]
    go-modules:
      patterns: ["*"]
      exclude-patterns: [k8s.io/*, sigs.k8s.io/controller-runtime, sigs.k8s.io/controller-tools]
