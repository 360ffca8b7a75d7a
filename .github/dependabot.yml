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
  groups: # each group's pull request keeps the modules, and all of k8s.io, on the same versions
    # A minor release of Kubernetes can need a newer Go, so it must not block the other updates.
    kubernetes-minor:
      patterns: [k8s.io/*, sigs.k8s.io/controller-runtime, sigs.k8s.io/controller-tools]
      update-types: [minor, major]
    kubernetes-patch:
      patterns: [k8s.io/*, sigs.k8s.io/controller-runtime, sigs.k8s.io/controller-tools]
      update-types: [patch]
    go-modules:
      patterns: ["*"]
      exclude-patterns: [k8s.io/*, sigs.k8s.io/controller-runtime, sigs.k8s.io/controller-tools]
