apiVersion: v2
name: distlock
description: Distributed locks for Kubernetes, without Redis, ZooKeeper or a database
type: application
# A release sets both. Without it, the image is the latest one.
version: 0.0.0
appVersion: latest
kubeVersion: ">=1.32.0-0"
home: https://github.com/distlock-dev/distlock
sources: [https://github.com/distlock-dev/distlock]
keywords: [lock, mutex, semaphore, cronjob, job, leader-election]
annotations:
  artifacthub.io/category: integration-delivery
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/links: |
    - {name: Documentation, url: "https://github.com/distlock-dev/distlock#documentation"}
    - {name: support, url: "https://github.com/distlock-dev/distlock/issues"}
  artifacthub.io/crds: |
    - {kind: DistLock, version: v1alpha1, name: distlocks.distlock.dev, displayName: Lock, description: "A mutex, semaphore or read-write lock"}
    - {kind: LockClaim, version: v1alpha1, name: lockclaims.distlock.dev, displayName: Lock claim, description: A request for a lock}
    - {kind: LockHistory, version: v1alpha1, name: lockhistories.distlock.dev, displayName: Lock history, description: The recent holds and waits of a lock}
  artifacthub.io/crdsExamples: |
    - {apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: exports}, spec: {capacity: 3}}
    - {apiVersion: distlock.dev/v1alpha1, kind: LockClaim, metadata: {name: migration}, spec: {lockName: exports}}
