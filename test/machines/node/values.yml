# For three members on one emulated processor.
antiAffinity: none
resources:
  requests: {cpu: 50m, memory: 64Mi}
config:
  timings: {tick: 100ms, heartbeat: 1s, electionMin: 10s, electionMax: 20s, diskStall: 2m}
auth: {rootPasswordSecret: root}
etcd: {enabled: true}
