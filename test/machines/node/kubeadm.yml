apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.9.0.1}
nodeRegistration:
  taints: []
  ignorePreflightErrors: [NumCPU]
timeouts: {controlPlaneComponentHealthCheck: 20m, kubeletHealthCheck: 20m, kubernetesAPICall: 10m}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# Without a version, kubeadm looks up the newest one.
kubernetesVersion: v1.34.0
imageRepository: localhost
encryptionAlgorithm: ECDSA-P256
etcd:
  local: {imageTag: ETCD_TAG, dataDir: /srv/etcd}
# An emulated processor is too slow to renew a leader's lease in time.
controllerManager:
  extraArgs:
    - {name: leader-elect, value: "false"}
    - {name: node-monitor-grace-period, value: 20m}
    # These two would watch every kind of object.
    - {name: controllers, value: "*,bootstrapsigner,tokencleaner,-garbagecollector,-resourcequota"}
scheduler:
  extraArgs: [{name: leader-elect, value: "false"}]
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
runtimeRequestTimeout: 10m
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {maxPerCore: 0}
