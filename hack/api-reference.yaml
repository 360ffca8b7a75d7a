# Configuration of crd-ref-docs, which generates docs/reference/api.md.
processor:
  ignoreTypes: ["List$"]
render:
  kubernetesVersion: "1.34"
