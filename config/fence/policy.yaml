# Rejects a write that lowers or removes the fencing token of a labeled object of any kind. To stop fencing an object, remove
# the label in a write that keeps the token.
#
# The policy cannot see deletions, writes to the scale subresource, or the token of a writer that leaves the annotation unchanged.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-fence
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchLabels:
        fence.distlock.dev/fenced: "true"
    resourceRules:
    - apiGroups: ["*"]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: ["*/*"]
  variables:
  - name: key
    expression: "'fence.distlock.dev/token'"
  - name: new
    expression: object.metadata.?annotations.orValue({})
  - name: old
    expression: "request.operation == 'UPDATE' ? oldObject.metadata.?annotations.orValue({}) : {}"
  - name: token
    expression: variables.new[?variables.key].orValue('')
  - name: mark
    expression: variables.old[?variables.key].orValue('')
  # A valid token is a decimal number without leading zeros, up to the maximum. Old and new values share this check, because
  # a value that could be written but not read would admit every token.
  - name: tokens
    expression: >
      [variables.token, variables.mark].filter(t, t.matches('^[1-9][0-9]{0,18}$')
      && (t.size() < 19 || t <= '9223372036854774784'))
  - name: isToken
    expression: variables.token in variables.tokens
  - name: isMark
    expression: variables.mark in variables.tokens
  validations:
  - expression: variables.key in variables.new || !(variables.key in variables.old)
    messageExpression: >
      'metadata.annotations[' + variables.key + ']: this object is fenced and was written with token ' + variables.mark
      + '; set the annotation to the fencing token of your hold'
    reason: Forbidden
  # An invalid value that predates the policy does not block writes that leave it unchanged.
  - expression: "!(variables.key in variables.new) || variables.isToken || variables.new[?variables.key] == variables.old[?variables.key]"
    messageExpression: >
      'metadata.annotations[' + variables.key + ']: "' + variables.token + '" is not a fencing token: must be from 1 to 9223372036854774784'
    reason: Forbidden
  - expression: "!variables.isToken || variables.isMark || !(variables.key in variables.old)"
    messageExpression: >
      'metadata.annotations[' + variables.key + ']: the stored value is "' + variables.mark + '", which is not a fencing token, so'
      + ' stale tokens cannot be detected: remove the label fence.distlock.dev/fenced, set the annotation to the greatest'
      + ' token that the object may have seen, and restore the label'
    reason: Forbidden
  - expression: "!variables.isToken || !variables.isMark || int(variables.token) >= int(variables.mark)"
    messageExpression: >
      'metadata.annotations[' + variables.key + ']: stale fencing token ' + variables.token + ', the object has seen '
      + variables.mark + ': the lock has a newer holder'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-fence
spec:
  policyName: distlock-fence
  validationActions: [Deny]
