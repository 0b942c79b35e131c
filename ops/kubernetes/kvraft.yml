# Three servers in the namespace kvraft. Replace the image with yours; docs/reference/deployment.md explains the setup.
# Written from ops/helm/kvraft by: UPDATE=1 make test-outside ONLY=chart
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/version: "0.18.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kvraft
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/version: "0.18.0"
data:
  # All pods use this file. Each pod finds its own entry by its host name.
  kvraft.yml: |
    certificateHosts:
    - http
    - http.kvraft
    - http.kvraft.svc
    - http.kvraft.svc.cluster.local
    - members
    - members.kvraft
    - members.kvraft.svc
    - members.kvraft.svc.cluster.local
    clusterKey:
    - /etc/kvraft-secret/cluster.key
    dataDir: /var/lib/kvraft/data
    http:
      hosts:
      - http
      - http.kvraft
      - http.kvraft.svc
      - http.kvraft.svc.cluster.local
      listen: 0.0.0.0:8001
    limits:
      quotaBytes: 4GiB
    listen: 0.0.0.0:5001
    logFormat: json
    me: hostname
    secure: true
    servers:
    - ip: kvraft-0.members.kvraft.svc
      name: kvraft-0
      port: 5001
    - ip: kvraft-1.members.kvraft.svc
      name: kvraft-1
      port: 5001
    - ip: kvraft-2.members.kvraft.svc
      name: kvraft-2
      port: 5001
---
# Gives each pod its name in DNS.
apiVersion: v1
kind: Service
metadata:
  name: members
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/version: "0.18.0"
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  # A pod is ready only when there is a leader, and an election needs the names.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kvraft
  # Without appProtocol, a service mesh guesses the protocol, and may take a binary one for HTTP.
  ports:
    - {name: native, port: 5001, appProtocol: tcp}
---
# The JSON API and the web console of any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: http
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/version: "0.18.0"
spec:
  selector:
    app.kubernetes.io/name: kvraft
  ports:
    - {name: http, port: 8001, appProtocol: https}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/version: "0.18.0"
spec:
  serviceName: members
  # Before you change this number by hand, change the members with "kvraft member sync".
  replicas: 3
  # The first pod cannot become ready alone, so all pods start together. Updates still restart one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # This is the default. It is written here, so that applying this file undoes a change to OnDelete. Without the
  # partition, a pod that is deleted during a stalled update would return with the old template.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels:
      app.kubernetes.io/name: kvraft
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: kvraft
        app.kubernetes.io/name: kvraft
        app.kubernetes.io/version: 0.18.0
      annotations:
        # A change of this annotation restarts the pods, which then read the new configuration. It leaves out the list
        # of servers, because a running member gets the members from its cluster.
        checksum/config: "b4d920e7fc3b7300f707bf01493c036c67abc1292be818a1e4b60e89bb3e15ca"
    spec:
      # The variables of a service whose name starts with kvraft would look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: kvraft
            topologyKey: kubernetes.io/hostname
      containers:
        - name: kvraft
          args: [server, /etc/kvraft/kvraft.yml]
          image: registry.example.org/kvraft:0.18.0
          imagePullPolicy: IfNotPresent
          env:
            - {name: KVRAFT_MEMBERSHIP_WHENREMOVED, value: "wait"}
            - {name: KVRAFT_SECURE, value: "true"}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /var/lib/kvraft}
            - {name: config, mountPath: /etc/kvraft, readOnly: true}
            - {name: secret, mountPath: /etc/kvraft-secret, readOnly: true}
            - {name: temporary, mountPath: /tmp}
          ports:
            - {name: native, containerPort: 5001}
            - {name: http, containerPort: 8001}
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          # Without the check "role", so that the pods of a fenced cluster can be restarted one by one.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS, httpHeaders: [{name: Prefer, value: exclude=role}]}
            periodSeconds: 2
            timeoutSeconds: 5
      volumes:
        # A backup over HTTP is written to a temporary file first.
        - name: temporary
          emptyDir: {}
        - name: config
          configMap: {name: kvraft}
        - name: secret
          # 288 is the mode 0440.
          secret: {secretName: "kvraft", defaultMode: 288}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
