# Configuration of crd-ref-docs, which generates docs/reference/api.md.
processor:
  ignoreTypes: ["List$"]
  ignoreFields: ["TypeMeta$"] # the template has its own rows for kind and apiVersion
render:
  kubernetesVersion: "1.37"
