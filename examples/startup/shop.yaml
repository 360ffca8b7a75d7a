# Starts the pods of a Deployment one at a time. Put in your own image and probes.
# See docs/services/startup.md.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: starts
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: distlock-pipeline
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
  name: shop-acquires-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: distlock-pipeline
subjects:
- kind: ServiceAccount
  name: shop
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      serviceAccountName: shop
      automountServiceAccountToken: false   # only the init container gets a token
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: wait-for-turn
        image: DISTLOCK_IMAGE
        command: [kubectl-distlock, acquire, starts, --until-ready, --for=10m, --yield-on-failure]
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
        image: example.com/shop:1
        startupProbe:
          httpGet:
            path: /ready
            port: 8080
          periodSeconds: 1
          failureThreshold: 600   # ten minutes, like --for
        readinessProbe:
          httpGet:
            path: /ready
            port: 8080
          periodSeconds: 1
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
