# Answers the kubelet. It can be replaced at any time, and then brings the running mounts to its own version.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: varve-node
spec:
  minReadySeconds: 60
  selector:
    matchLabels: {app.kubernetes.io/name: varve-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: varve-node}
    spec:
      hostNetwork: true # an upgrade reaches a mount by an abstract socket
      automountServiceAccountToken: false
      enableServiceLinks: false
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
        - operator: Exists
      containers:
        - name: driver
          image: varve-csi
          args: [node, --name=$(NODE), --masters=$(MASTERS), --memory=$(MEMORY), --max-volumes=$(MAX_VOLUMES), "--http=:9431"]
          env:
            - name: NODE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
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
          readinessProbe: # fails while a mount is outdated, which stops a rollout
            httpGet: {path: /readyz, port: metrics}
            timeoutSeconds: 10
          resources:
            requests: {cpu: 100m, memory: 32Mi}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: state, mountPath: /var/lib/varve-csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=/var/lib/kubelet/plugins/csi.varvefs.github.io/csi.sock
          securityContext: {privileged: true} # under SELinux no other container may use the socket of a privileged one
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: socket
          hostPath: {path: /var/lib/kubelet/plugins/csi.varvefs.github.io, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: state
          hostPath: {path: /var/lib/varve-csi, type: DirectoryOrCreate}
        - name: kubelet
          hostPath: {path: /var/lib/kubelet, type: Directory}
