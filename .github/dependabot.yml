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
  groups: # one pull request keeps the modules, and all of k8s.io, on the same versions
    go-modules: {patterns: ["*"]}
