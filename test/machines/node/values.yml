# For one emulated processor. Kubernetes requests 750m of it, and five members must leave 50m for the hook.
antiAffinity: none
resources:
  requests: {cpu: 20m, memory: 64Mi}
config:
  timings: {tick: 100ms, heartbeat: 1s, electionMin: 10s, electionMax: 20s, diskStall: 2m}
auth: {rootPasswordSecret: root}
etcd: {enabled: true}
