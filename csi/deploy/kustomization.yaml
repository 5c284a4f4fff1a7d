# kubectl apply -k csi/deploy; see docs/operating/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: varve
resources: [driver.yaml, rbac.yaml, controller.yaml, node.yaml, mounter.yaml]
images:
  - name: varve-csi
    newName: registry.example.com/varve-csi # yours
    newTag: 0.7.0
configMapGenerator:
  - name: varve-csi
    literals:
      - MASTERS=mfsmaster # yours: HOST[:PORT],...
      - DIR=/kubernetes # of Varve, for the volumes
      - MEMORY=512Mi # of each mount
      - MAX_VOLUMES=16 # on a node; 0: any number
