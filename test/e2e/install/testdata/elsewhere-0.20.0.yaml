# The kustomization for another namespace, as the manual of 0.20.0 gave it. Users have saved it, so never edit it.
resources: [../config/default]
namespace: locks
replacements:
- source: {kind: ServiceAccount, fieldPath: metadata.namespace}
  targets:
  - select: {kind: FlowSchema}
    fieldPaths: [spec.rules.0.subjects.0.serviceAccount.namespace, spec.rules.0.resourceRules.0.namespaces.0]
  - select: {kind: ValidatingAdmissionPolicy, name: distlock-(guard-(jobs|pods|holds|claims)|warn-(jobs|locks))}
    fieldPaths: ["spec.matchConditions.[name=not-the-controller].expression"]
    options: {delimiter: ":", index: 2}
  - select: {kind: ValidatingAdmissionPolicy, name: distlock-guard-(deletes|keys)}
    fieldPaths: ["spec.matchConditions.[name=the-controller].expression"]
    options: {delimiter: ":", index: 2}
  - select: {kind: MutatingAdmissionPolicy, name: distlock-keep-jobs}
    fieldPaths: ["spec.variables.[name=changed].expression", "spec.variables.[name=emptied].expression"]
    options: {delimiter: ":", index: 2}
