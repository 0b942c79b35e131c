# kvraft.yml, with servers that repair themselves: kubectl apply -k ops/kubernetes
# A new cluster then needs "kvraft form", once. docs/reference/deployment.md explains the setup.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kvraft.yml]
patches:
  # The variable has the same place as in the chart, so that a takeover by Helm restarts no pod.
  - target: {kind: StatefulSet, name: kvraft}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/1
        value: {name: KVRAFT_REJOIN, value: "true"}
