# kubeadm's Corefile needs a newer CoreDNS than that of conda-forge, and a name server to forward to.
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    cluster.local:53 {
      errors
      health
      ready
      kubernetes cluster.local
    }
    # As an upstream server would answer. After a failure, the chart's hook would ask again for 30 seconds.
    .:53 {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }
