# The only pod with the cluster key. Mounts do not need it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: varve-controller
spec:
  replicas: 1 # it keeps the calls for one volume apart
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: varve-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: varve-controller}
    spec:
      serviceAccountName: varve-controller
      priorityClassName: system-cluster-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference:
                matchExpressions:
                  - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: driver
          image: varve-csi
          args: [controller, --masters=$(MASTERS), --dir=$(DIR), "--http=:9431"]
          envFrom:
            - configMapRef: {name: varve-csi}
          ports:
            - {name: metrics, containerPort: 9431}
          startupProbe: # on a busy node the start can take longer than the next probe allows
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 10
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 10
          resources:
            requests: {cpu: 10m, memory: 128Mi}
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /etc/varve, readOnly: true}
            - {name: hosts, mountPath: /etc/hosts, readOnly: true}
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.4.1
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=150s, --worker-threads=8]
          securityContext: *confined
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.3.1
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=150s, --handle-volume-inuse-error=false]
          securityContext: *confined
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.1
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=150s, --feature-gates=CSIVolumeGroupSnapshot=false]
          securityContext: *confined
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: socket
          emptyDir: {}
        - name: hosts # so that it finds the masters as the mounts do
          hostPath: {path: /etc/hosts, type: File}
        - name: key
          secret: {secretName: varve-cluster-key, defaultMode: 0440}
