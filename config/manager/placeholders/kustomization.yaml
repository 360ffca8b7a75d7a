# Copies of the flow control objects that Kustomize does not emit. Kustomizations that were written for 0.7.0 patch or
# delete these objects, and a patch without a match fails the build.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../priority-level
commonAnnotations:
  config.kubernetes.io/local-config: "true"
# Patches still match the original names. The suffix lets a kustomization also list config/priority-level.
nameSuffix: -placeholder
