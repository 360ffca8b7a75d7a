# Runs five Jobs at once, and separates their starts by ten seconds. Replace the two images.
# See docs/jobs/recipes.md.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: crawls
spec:
  capacity: 5
---
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: crawl-starts
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: crawler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: crawler
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks]
  verbs: [get]
- apiGroups: [distlock.dev]
  resources: [lockclaims]
  verbs: [get, list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: crawler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: crawler
subjects:
- kind: ServiceAccount
  name: crawler
---
apiVersion: batch/v1
kind: Job
metadata:
  generateName: crawl-
  annotations:
    distlock.dev/lock: crawls
spec:
  template:
    spec:
      serviceAccountName: crawler
      automountServiceAccountToken: false   # only the init container gets a token
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: wait-for-turn
        image: DISTLOCK_IMAGE
        command: [kubectl-distlock, acquire, crawl-starts, --for=10s]
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      containers:
      - name: main
        image: example.com/crawl
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
      volumes:
      - name: api-access
        projected:
          sources:
          - serviceAccountToken:
              path: token
          - configMap:
              name: kube-root-ca.crt
              items:
              - key: ca.crt
                path: ca.crt
          - downwardAPI:
              items:
              - path: namespace
                fieldRef:
                  fieldPath: metadata.namespace
