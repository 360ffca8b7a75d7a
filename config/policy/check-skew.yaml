# Rejects what an older gate would get wrong, during an upgrade or after a rollback: a pod without its token, and a CronJob's
# run with only part of its request. A rollback must leave this policy in place, hence its annotations.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-check-skew
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [jobs]
  matchConditions:
  - name: gated
    expression: > # generated: gated
      [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?'distlock.dev/gated'].hasValue())
  variables:
  - name: overridden
    expression: >
      dyn(object).spec.?template.?metadata.?annotations.orValue({}).filter(k, k.startsWith('cronjob.distlock.dev/overrides.'))
  validations:
  # One container suffices, because the last webhook can add a sidecar that no policy sees again.
  - expression: >
      request.kind.kind != 'Pod' || !('distlock.dev/fencing-token' in object.metadata.?annotations.orValue({}))
      || dyn(object).spec.containers.exists(c, c.?env.orValue([]).exists(e, e.name == 'DISTLOCK_FENCING_TOKEN'))
    message: >-
      spec.containers[].env[DISTLOCK_FENCING_TOKEN]: was not set by the DistLock gate. Check that the gate covers this namespace.
      After a rollback of DistLock, recreate the Job. After an uninstall, delete the ValidatingAdmissionPolicy distlock-check-skew
    reason: Forbidden
  - expression: variables.overridden.size() == 0 || object.metadata.?annotations[?'gate.distlock.dev/overridden'].hasValue()
    messageExpression: >
      'metadata.annotations[distlock.dev/' + variables.overridden[0].split('overrides.')[1] + ']: the gate did not apply the value in the'
      + ' metadata of the CronJob; retry when the upgrade or rollback of DistLock has finished'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-check-skew
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: distlock-check-skew
  validationActions: [Deny]
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - {key: distlock.dev/gated, operator: Exists}
