# The chart creates no Secret, so that no upgrade can replace a key. README.md lists the values.

# For the condition of a parent chart. This chart ignores it.
enabled: true
# The StatefulSet's name, in place of RELEASE-kvraft. It is part of each member's address, so set it only at the installation.
fullnameOverride: ""
# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

image:
  # Required: the repository to which you have pushed the release's image.
  repository: ""
  # The default is the chart's version.
  tag: ""
  # sha256:... pins the image. Give its version as the tag too, unless that is the chart's.
  digest: ""
  pullPolicy: IfNotPresent
  # The names of Secrets.
  pullSecrets: []

# The number of pods, and of members. With tls.secret, the certificate needs the names of new pods first.
replicas: 3
# true: before each upgrade and rollback, a Job removes or reserves members to match replicas. With secure=false and
# authentication, it needs auth.rootPasswordSecret. false: there is no Job, and an upgrade cannot lower replicas.
memberSync: true

# true: a pod replaces its lost or corrupt volume by itself, and empty volumes wait for "kvraft form".
# false: empty volumes form a new cluster, also after the loss of all volumes.
rejoin: true

# true: all traffic is encrypted, and every client must log in. false: there are only the protections of tls and auth.
# null: true, but the upgrade of a cluster that is not secure fails until you choose.
secure: null

# What port 5001 of a secure cluster speaks. With null, that is native, http and etcd. [native] keeps the other two off it.
protocols: null

# The Secret with the key "cluster.key". The default is the StatefulSet's name. With tls.secret and secure=false, there is none.
clusterKeySecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt. Its certificate serves the clients, and mutual TLS between the members. It
  # needs the usages serverAuth and clientAuth, and for each pod the names kvraft-0 and kvraft-0.members.NAMESPACE.svc.
  # Choose this at the installation: it changes the addresses of the members.
  secret: ""

auth:
  # none, optional or required. With "required", only clients with a certificate of ca.crt can connect. It needs tls.secret.
  clientCertificates: none
  # For secure=false: a Secret with the key "password". Commands in the pods log in with it as root. Users are data, so
  # you add root and enable authentication once, with the commands that the installation prints.
  rootPasswordSecret: ""

backup:
  # s3://BUCKET/PREFIX enables automatic backups. The keys up to "region" are those of the server's setting "backup".
  to: ""
  every: 1h
  keep: 48
  # "" saves only full backups.
  continuous: 5s
  endpoint: ""
  region: ""
  # A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""
  # A Secret with the key "backup.key", from "kvraft snapshot keygen". It encrypts the backups.
  keySecret: ""

restore:
  # s3://BUCKET/PREFIX, or one backup in it. Each pod restores it into its empty volume before the server starts. A pod with
  # data does not start while this is set, so remove it when the cluster is ready.
  from: ""
  # latest, a revision, or a time with its zone. With "", a named full backup is restored without later changes.
  to: latest

# A separate port for etcd's API: 2379 of both Services.
etcd:
  enabled: false

# The Service for HTTP and etcd's API. Add the names under which you expose it to config.certificateHosts.
service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  # Admits only the members, the Job of memberSync, and the clients below. It does not restrict outgoing connections.
  enabled: false
  # Who may reach the ports for clients and metrics, as in a NetworkPolicy. The default is each pod of this namespace.
  from: []

# An upgrade alone cannot change the size or the class. README.md has the steps for growing the volumes.
persistence:
  size: 10Gi
  # The default is the cluster's default class.
  storageClass: ""

# Further settings of the servers. Merges and snapshots need space beside the data, so keep the quota below half of the volume.
# For pods with IPv6, add listen: "[::]:5001", which all ports follow. http.hosts adds to the names of the Service.
config:
  limits:
    quotaBytes: 4GiB
  logFormat: json

# There is no CPU limit, because a throttled leader misses its heartbeats.
resources:
  requests: {cpu: 500m, memory: 512Mi}
  limits: {memory: 2Gi}

# required, preferred or none. Two voters on one node fail together, so with "required" a pod waits for a free node.
antiAffinity: required
# A podAntiAffinity here replaces that of antiAffinity.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
# An existing ServiceAccount, such as one that may write to the bucket.
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
# These two add to the settings of the security level "restricted". OpenShift assigns the ids: there, set all three to null.
podSecurityContext:
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
securityContext: {}
# These three are as in a pod's specification, and apply to the server and to a restore.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Further flags of "kvraft server", such as --force-new-cluster.
extraArgs: []

# These two need the Prometheus Operator. The labels are those by which your Prometheus selects such objects.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
# The alerts need the ServiceMonitor. They cover every kvraft cluster that Prometheus scrapes, so enable them in one release.
prometheusRule:
  enabled: false
  labels: {}
