apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.9.0.1}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# Without a version, kubeadm looks up the newest one.
kubernetesVersion: v1.34.0
encryptionAlgorithm: ECDSA-P256
etcd:
  local: {imageRepository: registry.example.org, imageTag: 3.7.0-kvraft, dataDir: /srv/etcd}
