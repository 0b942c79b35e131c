# kubeadm's Corefile needs a newer CoreDNS than that of conda-forge, and a name server to forward to.
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    .:53 {
      errors
      health
      ready
      kubernetes cluster.local
    }
