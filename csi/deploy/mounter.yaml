# The mounts of a node run in this pod, and end with it. So it has no rolling update, no probe and no memory limit.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: varve-mounter
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: varve-mounter}
  template:
    metadata:
      labels: {app.kubernetes.io/name: varve-mounter}
    spec:
      hostNetwork: true
      hostPID: true # a mount looks up the groups and capabilities of its callers
      dnsPolicy: ClusterFirstWithHostNet
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 100
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
        - operator: Exists
      containers:
        - name: mounter
          image: varve-csi
          args: [mounter, --no-oom-group]
          resources:
            requests: {cpu: 250m, memory: 1Gi} # for two busy mounts
          securityContext: {privileged: true}
          volumeMounts:
            - {name: state, mountPath: /var/lib/varve-csi}
            - {name: plugins, mountPath: /var/lib/kubelet/plugins, mountPropagation: Bidirectional}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: state
          hostPath: {path: /var/lib/varve-csi, type: DirectoryOrCreate}
        - name: plugins
          hostPath: {path: /var/lib/kubelet/plugins, type: Directory}
        - name: tmp
          emptyDir: {}
