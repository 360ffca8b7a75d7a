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
  - name: pods
    expression: dyn(object).spec.?template.?metadata.?annotations.orValue({})
  - name: knownKeys
    expression: > # generated: known-keys
      ['distlock.dev/lock', 'distlock.dev/mode', 'distlock.dev/permits', 'distlock.dev/ahead', 'distlock.dev/wait-timeout', 'distlock.dev/if-held', 'distlock.dev/once', 'distlock.dev/supersede', 'distlock.dev/supersede-running', 'distlock.dev/if-outdated', 'cronjob.distlock.dev/lock', 'cronjob.distlock.dev/mode', 'cronjob.distlock.dev/permits', 'cronjob.distlock.dev/ahead', 'cronjob.distlock.dev/wait-timeout', 'cronjob.distlock.dev/if-held', 'cronjob.distlock.dev/once', 'cronjob.distlock.dev/supersede', 'cronjob.distlock.dev/supersede-running', 'cronjob.distlock.dev/if-outdated', 'cronjob.distlock.dev/overrides.lock', 'cronjob.distlock.dev/overrides.mode', 'cronjob.distlock.dev/overrides.permits', 'cronjob.distlock.dev/overrides.ahead', 'cronjob.distlock.dev/overrides.wait-timeout', 'cronjob.distlock.dev/overrides.if-held', 'cronjob.distlock.dev/overrides.once', 'cronjob.distlock.dev/overrides.supersede', 'cronjob.distlock.dev/overrides.supersede-running', 'cronjob.distlock.dev/overrides.if-outdated', 'distlock.dev/gated', 'distlock.dev/fencing-token', 'distlock.dev/slot', 'distlock.dev/queued-at', 'distlock.dev/queue-order', 'distlock.dev/sequence', 'distlock.dev/rejected', 'distlock.dev/revoked-token', 'gate.distlock.dev/retry-interrupted', 'gate.distlock.dev/bypasses-kueue', 'gate.distlock.dev/waiting', 'gate.distlock.dev/max-hold-exceeded', 'gate.distlock.dev/yielded', 'gate.distlock.dev/first-granted', 'gate.distlock.dev/yield-cause', 'gate.distlock.dev/outdated', 'gate.distlock.dev/lost-pod', 'gate.distlock.dev/earlier-pods', 'gate.distlock.dev/touched', 'gate.distlock.dev/applied', 'gate.distlock.dev/overridden', 'gate.distlock.dev/promoted', 'gate.distlock.dev/queue', 'gate.distlock.dev/replaced-lock', 'gate.distlock.dev/respelled', 'gate.distlock.dev/suspension-ignored', 'batch.kubernetes.io/controller-uid', 'controller-uid', 'cronjob.kubernetes.io/instantiate', 'jobset.sigs.k8s.io/jobset-name', 'kueue.x-k8s.io/priority-class', 'kueue.x-k8s.io/queue-name']
  - name: podKeys
    expression: > # generated: keys-of-pods
      variables.pods.size() <= 256 ? dyn(variables.pods) : dyn(variables.knownKeys.filter(k, k in variables.pods))
  - name: overridden
    expression: variables.podKeys.filter(k, k.startsWith('cronjob.distlock.dev/overrides.'))
  validations:
  # One container suffices, because the last webhook can add a sidecar that no policy sees again. A long env is checked only
  # at its ends, where the gate puts its variables.
  - expression: >
      request.kind.kind != 'Pod' || !('distlock.dev/fencing-token' in object.metadata.?annotations.orValue({}))
      || dyn(object).spec.containers.size() <= 4096 && dyn(object).spec.containers.exists(c, c.?env.orValue([]).size() <= 1024
        ? c.?env.orValue([]).exists(e, e.name == 'DISTLOCK_FENCING_TOKEN')
        : [c.env[0], c.env[c.env.size() - 1]].exists(e, e.name.startsWith('DISTLOCK_')))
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
