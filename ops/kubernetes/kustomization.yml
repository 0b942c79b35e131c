# kvraft.yml, with servers that repair themselves: kubectl apply -k ops/kubernetes
# A new cluster then needs "kvraft form", once. docs/reference/deployment.md explains the setup.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kvraft.yml]
patches:
  # The setting is not in the ConfigMap: during an upgrade pods of 0.5.0 still read that, and they refuse unknown settings.
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: kvraft
        namespace: kvraft
      spec:
        template:
          spec:
            containers:
              - name: kvraft
                env:
                  - {name: KVRAFT_REJOIN, value: "true"}
