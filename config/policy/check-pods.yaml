# Generated from policies/check/pods.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-check-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  - name: has-token-or-unlocked
    expression: |-
      object.?metadata.?annotations[?"distlock.dev/fencing-token"].hasValue()
        && (
            object.?metadata.?annotations[?"distlock.dev/lock"].hasValue()
            || object.?metadata.?labels[?"distlock.dev/gated"].hasValue())
      || dyn(object).?metadata.?annotations[?"distlock.dev/lock"].hasValue()
        && !dyn(object).?metadata.?annotations[?"distlock.dev/fencing-token"].hasValue()
        && !(dyn(object).spec.?restartPolicy.orValue("Always") == "Always" && has(dyn(object).metadata.ownerReferences))
        && !dyn(object).?metadata.?annotations[?"helm.sh/hook"].orValue("").matches("(?i)(^|,) *test(-success)? *(,|$)")
        && !(
            dyn(object).metadata.?ownerReferences.orValue([]).size() <= 1024
            && dyn(object).metadata.?ownerReferences.orValue([]).exists(
                owner, owner.kind == "Job" && owner.apiVersion == "batch/v1"))
  - name: not-of-a-virtual-cluster
    expression: |-
      !(
        object.metadata.?ownerReferences.orValue([]).size() <= 1024
        && object.metadata.?ownerReferences.orValue([]).exists(
            owner, owner.kind == "Service" && owner.?controller.orValue(false)))
  variables:
  - name: hasToken
    expression: |-
      object.?metadata.?annotations[?"distlock.dev/fencing-token"].hasValue()
  validations:
  - expression: |-
      variables.hasToken
    message: >-
      metadata.annotations[distlock.dev/lock]: has no effect on a pod, which would run without the lock; use a Job, or remove the annotation and wrap the command in: kubectl distlock run LOCK -- COMMAND. If the annotation comes from Kustomize's commonAnnotations, move the pod to a kustomization without them
    reason: Forbidden
  - expression: |-
      !variables.hasToken
      || request.userInfo.username in ["system:serviceaccount:kube-system:job-controller", "system:kube-controller-manager"]
      || object.metadata.?managedFields.orValue([]).size() == 1
        && object.metadata.?managedFields.orValue([]).all(
            manager, manager.?manager.orValue("") == "kube-controller-manager")
    message: >-
      metadata.annotations[distlock.dev/fencing-token]: this is a copy of a gated Job's pod and would run without the lock; restore or recreate the Job instead, which creates new pods when it acquires the lock. With kubectl debug --copy-to, pass --profile=general and --image or --container, and omit --keep-annotations
    reason: Forbidden
  - expression: |-
      !variables.hasToken
      || !(
          object.?metadata.?annotations[?"gate.distlock.dev/queue"].orValue("") != ""
          && !object.?metadata.?labels[?"kueue.x-k8s.io/managed"].hasValue())
    messageExpression: |-
      "metadata.labels[kueue.x-k8s.io/queue-name]: the Job names the queue "
      + strings.quote(object.?metadata.?annotations[?"gate.distlock.dev/queue"].orValue(""))
      + ", but Kueue did not accept its pod; with distlock.dev/lock, enable the pod integration of Kueue for this namespace,"
      + " without manageJobsWithoutQueueName"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-check-pods
spec:
  policyName: distlock-check-pods
  validationActions: [Deny]
