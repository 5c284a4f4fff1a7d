apiVersion: v1
kind: Namespace
metadata:
  name: varve
  labels:
    pod-security.kubernetes.io/enforce: privileged
    varvefs.github.io/keep: "true" # it has the secret of the volumes
---
# Some clusters, such as GKE, admit these priorities only where a quota names them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: varve-critical-pods
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.varvefs.github.io
spec:
  attachRequired: false
  fsGroupPolicy: None # or the kubelet would change every file at each start of a pod
  volumeLifecycleModes: [Persistent]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: varve
provisioner: csi.varvefs.github.io
allowVolumeExpansion: true
parameters:
  inodes: "1000000" # empty files count in no size, but take memory of the masters
  csi.storage.k8s.io/provisioner-secret-name: varve-volumes
  csi.storage.k8s.io/provisioner-secret-namespace: varve
  csi.storage.k8s.io/node-stage-secret-name: varve-volumes
  csi.storage.k8s.io/node-stage-secret-namespace: varve
