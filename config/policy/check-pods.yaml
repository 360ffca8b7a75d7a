# Rejects a copy of a gated Job's pod, as a restore, kubectl replace --force or kubectl debug creates it. It would run with a
# token and no lock, even if it names the Job as its owner. A copy may have no labels, so there is no selector.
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
  - name: has-a-token
    expression: >
      'distlock.dev/fencing-token' in object.metadata.?annotations.orValue({})
      && ('distlock.dev/lock' in object.metadata.annotations || 'distlock.dev/gated' in object.metadata.?labels.orValue({}))
  # A virtual cluster's Service owns the host's copies of its pods.
  - name: not-of-a-virtual-cluster
    expression: >
      ![object.metadata.?ownerReferences.orValue([])].exists(all, all.size() <= 1024 && all.exists(o, o.kind == 'Service' && o.?controller.orValue(false)))
  validations:
  # The field manager identifies a controller manager that runs under another username.
  - expression: >
      request.userInfo.username in ['system:serviceaccount:kube-system:job-controller', 'system:kube-controller-manager']
      || object.metadata.?managedFields.orValue([]).size() == 1 && object.metadata.managedFields[0].?manager.orValue('') == 'kube-controller-manager'
    message: >-
      metadata.annotations[distlock.dev/fencing-token]: this is a copy of a gated Job's pod and would run without the lock;
      restore or recreate the Job instead, which creates new pods when it acquires the lock. With kubectl debug --copy-to, pass
      --profile=general and --image or --container, and omit --keep-annotations
    reason: Forbidden
  # Without Kueue's pod integration, the Job would escape its quota.
  - expression: >
      object.metadata.annotations[?'gate.distlock.dev/queue'].orValue('') == '' || 'kueue.x-k8s.io/managed' in object.metadata.?labels.orValue({})
    messageExpression: >
      'metadata.labels[kueue.x-k8s.io/queue-name]: the Job names the queue ' + strings.quote(object.metadata.annotations['gate.distlock.dev/queue'])
      + ', but Kueue did not accept its pod; with distlock.dev/lock, enable the pod integration of Kueue for this namespace,'
      + ' without manageJobsWithoutQueueName'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-check-pods
spec:
  policyName: distlock-check-pods
  validationActions: [Deny]
