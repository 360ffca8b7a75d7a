# config/policy, with a webhook instead of the mutating policies, which require Kubernetes 1.36.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../policy
- webhook.yaml # generated from those policies
- service.yaml
- certificates.yaml
patches:
- target: {kind: MutatingAdmissionPolicy}
  patch: "{$patch: delete, apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicy, metadata: {name: any}}"
- target: {kind: MutatingAdmissionPolicyBinding}
  patch: "{$patch: delete, apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, metadata: {name: any}}"
