# kvraft.yml, with servers that repair themselves: kubectl apply -k ops/kubernetes
# A new cluster then needs "kvraft form", once. docs/reference/deployment.md explains the setup.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kvraft.yml]
patches:
  # The variable comes last, as in the chart, so that a takeover by Helm restarts no pod.
  - target: {kind: StatefulSet, name: kvraft}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: KVRAFT_REJOIN, value: "true"}
