# Every key of a server's configuration. What is commented out stands at its default.
# Durations are written like 50ms, 5s, 1h30m, or as a number of milliseconds;
# sizes like 8GB (powers of 1000), 8GiB or 8Gi (powers of 1024), or as a number of bytes.
# A path may begin with ~/ for the home folder. Variables such as $HOME are not expanded, and give a warning.
# An address to listen on such as ":8001" means 0.0.0.0:8001.
#
# Each setting can also be an environment variable: KVRAFT_ and its path in capitals, such as KVRAFT_ME, KVRAFT_DATADIR,
# KVRAFT_LIMITS_KEYBYTES, KVRAFT_SERVERS_0_PORT, or KVRAFT_SERVERS=db1:5001,db2:5001,db3:5001. It overrides this file,
# and the flag --me overrides both. A server whose environment has KVRAFT_SERVERS and KVRAFT_ME needs no file.

# This server's place in the list below, from 0. The only key that differs between the servers.
# With "me: hostname" the server takes the entry whose name or ip is the host name of its machine.
me: 0

# All servers of the cluster, in the same order on each of them. 3 servers survive the failure of 1, 5 of 2, 7 of 3.
# An even number survives no more failures than one server fewer. At most 15.
#
# A server with only ip and port may be written as "host:port".
# Two more keys of a server are optional, and are part of the list that has to be the same on each server:
# - peerPort: 6001   a port for the other servers alone, so that a firewall can keep clients away from it. Without it they
#                    use the port for clients.
# - name: alpha      what people call the server, in messages and commands: "kvraft member replace alpha=delta". A letter,
#                    then letters, digits, -, _ or .
servers:
  - ip: 127.0.0.1 # an IP address or a host name
    port: 5001
  - ip: 127.0.0.1
    port: 5002
  - ip: 127.0.0.1
    port: 5003

# What this server listens on, when that is not its ip and port above: one address of this machine, or all of them as
# 0.0.0.0:5001 or "[::]:5001". What stands above is what the others and clients are told, and can be none of these two.
# listen: 127.0.0.1:5001

# With a peerPort, "peerListen: 0.0.0.0:6001" says the same for that port. The default is this server's ip and peerPort.
# It may be a list.

# Where this server keeps its data, relative to the folder it is started in. The default is data/server<me + 1>.
# dataDir: data/server1

# A file for one line of JSON for each change of users or members, and for each refusal (docs/reference/permissions.md).
# auditLog: none

# With rejoin, a server whose data directory is empty, damaged or set back replaces its own member (docs/members.md#self-repair). A new
# cluster then needs "kvraft form", once. Beyond loopback, this needs clusterKey or peerTls.
# rejoin: false
# A server that would rejoin more often than this within 24 hours stops instead: its disk is bad.
# rejoinsPerDay: 5

# The same as --force-new-cluster: this server becomes the only member of a new cluster, with its data (docs/backup.md#disaster-recovery).
# It counts once, until a start without it.
# forceNewCluster: false

# For members that etcd's tools add and remove (docs/members.md).
# membership:
#   peerUrls: []        # such as https://db1:2380; listed as given. With them, only peer ports of others are dialled
#   clientUrls: []      # listed instead of etcd.advertise
#   state: new          # existing: an empty folder claims the member that "etcdctl member add" has reserved
#   formation: all      # majority: empty folders form their cluster without the absent servers, which join later
#   token: ""           # a new or restored folder waits while the others have another token; none matches any
#   reservedOnly: false # true: a server joins only with a reservation, or in the place of its lost member
#   healthyFor: 0s      # adding and removing count only voters that have been connected for so long
#   learnersMax: 1000   # "etcdctl member add --learner" adds no learner beyond this number
#   whenRemoved: stop   # wait: a removed server stays, and sets its data aside when its address is reserved again

# The server reads and checks all its files in the background, to find damage early.
# scrub:
#   every: 24h          # 0s: only when "kvraft scrub" asks

# tick <= heartbeat < electionMin < electionMax. Best the same on every server.
# If you give heartbeat, electionMin or electionMax, the defaults of these three are 50ms, 300ms and 600ms.
# timings:
#   tick: 10ms          # the unit in which the others are counted
#   heartbeat: 100ms    # how often a leader says that it lives
#   electionMin: 1s     # a follower that hears of no leader for this long, drawn anew each time
#   electionMax: 2s     # between the two, asks for votes
#   diskStall: 5s       # a leader whose disk hangs, or is much slower than the others, for this long gives way

# A put with the longest key and value must fit into clientOutputBytes, clientBytes, segmentBytes and uncommittedBytes.
# With less than 2GiB of memory, some defaults are lower (docs/reference/deployment.md).
# limits:
#   keyBytes: 64KiB           # the longest key
#   valueBytes: 8MiB          # the longest value, at most 16MiB
#   connections: 1000000      # client connections at one time; a further one is refused. By default, "ulimit -n" and memory decide
#   requestsInFlight: 65536   # requests that wait for an answer; a further one is refused
#   clientOutputBytes: 32MiB  # a client that lets more replies pile up unread is cut off
#   clientBytes: 256MiB       # memory for the clients of each port; when they hold more, those that hold the most are cut off
#   memtableBytes: 64MiB      # the most writes held in memory before they become a sorted run on disk
#   segmentBytes: 16MiB       # a file of the Raft log is followed by the next one at this size
#   logTailEntries: 100000    # entries of the log that stay for followers a little behind, although the store has them,
#   logTailBytes: 64MiB       # or fewer, when they take so many bytes
#   agreementEntries: 4096    # the nodes compare the hashes of their states once in so many entries; 0 for never
#   uncommittedBytes: 64MiB   # commands no majority has stored yet; a further one is refused as busy
#   quotaBytes: 0             # beyond this size of the data directory, writes that need space are refused; 0 for no quota.
#                             # Below 32MiB, the default of segmentBytes is a quarter of it
#   transferBytesPerSecond: 256MiB # how fast this server sends its state, to all members and backups together

# The HTTP port for health checks, metrics, the JSON API and the console (docs/http.md). By default there is none. Its keys:
# - listen: 127.0.0.1:8001
# - allowWrites: false   whether anybody may write while users are off, even if other machines can reach the port
# - hosts: []            further host names that URLs of the API may have while users and TLS are off
# - connections: 1000000    the most connections. By default, "ulimit -n" and memory decide
# http: {}

# The port for etcd's API (docs/etcd.md). It uses the setting tls. By default there is none. Its keys:
# - listen: 127.0.0.1:2379        or a list of URLs with http, https, unix or unixs; only https and unixs use tls then
# - httpListen: URLS              further URLs that serve only the gateway, the probes and the metrics
# - hosts: [db1, localhost]       an HTTP request without TLS must name one of these hosts; by default any
# - nativeClients: false          true: kvraft's own clients use these URLs too, and the ports in servers are for members
#                                 only. Names in servers may be any text. It needs membership.peerUrls
# - gateway: true                 false: no JSON gateway
# - advertise: https://db1:2379   the URL in the list of members; by default this server's ip with the port above
# - progressInterval: 10m         for watches that ask for notices of progress
# - requestBytes: 1536KiB         the largest write; limits.valueBytes grows with it, unless that is set
# - transactionOperations: 128
# - connections: 1000000
# - tokenTtl: 1h                  a token ends so long after its last use; with nativeClients, those of kvraft's own
#                                 protocols end so long after the login
# - tokenRenewal: true            false: a token ends tokenTtl after the login
# - snapshotFormat: kvraft        or etcd: what "etcdctl snapshot save" gets
# - importDataDir: false          keep the data in dataDir/member, and import what "etcdutl snapshot restore" has made there
# - walDir: FOLDER                where that import finds etcd's WAL, if not in dataDir
# - keepRevision: false           true: forceNewCluster keeps the revision, as etcd does
# - keepHistory: false            true: an exceeded quota does not shorten the history
# - dialect: false                true: the log, its advice and the probes use etcd's words, and a learner is not ready
# etcd: {}

# A listener with only /metrics, /health, /livez and /readyz, which need no login there. By default there is none. Its key:
# - listen: 127.0.0.1:2381   plain HTTP; or a list of URLs, as in etcd.listen
# metrics: {}

# OpenTelemetry spans for the calls on the etcd and HTTP ports (docs/monitoring.md). Version 0.10.0 refuses this section.
# - endpoint: http://localhost:4317   a receiver of OTLP over gRPC, or https://; tracing is off without it
# - sampleRate: 0                     the sampled share of the requests that bring no sampling decision, from 0 to 1
# - serviceName: kvraft
# - instanceId: db1                   by default the member's name, or its address
# tracing: {}

# Backups that the cluster makes by itself (docs/backup.md). Give all servers the same. By default there are none. Its keys:
# - to: s3://bucket/prefix   or a folder. Credentials come from AWS_ACCESS_KEY_ID and so on, or from ~/.aws/credentials
# - every: 1h
# - keep: 48                 older ones are removed once newer ones cover (keep - 1) times every
# - continuous: 5s           also save the changes, after at most this long. By default there are only full backups
# - testEvery: 24h           how often the cluster tests its own restore; 0 turns that off
# - keyFile: FILE            secret keys from kvraft snapshot keygen: the first encrypts the backups, and all decrypt
# - kmsKey: alias/backups    asks S3 to encrypt with this key (SSE-KMS)
# - endpoint: URL            the S3 server, if it is not AWS
# - region: NAME
# - ca: FILE                 a private CA of the S3 server
# backup: {}

# Makes empty servers a standby of another cluster (docs/standby.md). Give all servers the same. It never turns a primary
# into a standby. By default there is none. Its keys:
# - of: kvraft://db1:5001,db2:5001   the source; for etcd, its URLs with http:// or https://
# - tls: false               true: reach a kvraft source with TLS. https://, ca and cert turn it on, too
# - ca: FILE                 the CA of the source's certificates; by default the public CAs
# - cert: FILE               the standby's certificate at the source
# - key: FILE                the key of that certificate
# - user: NAME               a user of the source with the role admin (in etcd: root)
# - passwordFile: FILE       a file with that user's password
# - forward: false           true: pass the writes of etcd's API on to a source that is etcd (docs/etcd.md)
# standby: {}

# TLS for clients, mutual TLS between the members (each needs a peerPort), and the key that members without TLS share. All
# are off by default. A server reads the files again when they change. docs/reference/tls.md has the steps.
## tls:
##   cert: certs/127.0.0.1.crt
##   key: certs/127.0.0.1.key
##   clientCa: certs/ca.crt
##   clientAuth: required      # none, optional or required; the default is required with clientCa, and none without
##   crl: certs/ca.crl
## peerTls: {cert: certs/127.0.0.1.crt, key: certs/127.0.0.1.key, ca: certs/ca.crt, crl: certs/ca.crl}
## clusterKey: [certs/cluster.key]  # the first is used, all are accepted

# More keys of both tls and peerTls:
# - allowedNames, allowedHosts   the other side's certificate needs one of these common names, and one of these hosts
# - crlCheck: strict             entries: as in etcd, the date and the signature of a revocation list do not matter
# - minVersion, maxVersion       1.2 or 1.3
# - ciphers                      fewer suites for TLS 1.2, such as [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]
# - selfSigned: 365d             at its start the server makes cert and key for so long, if cert is missing or has expired
# Of tls:
# - certificateLogin: true       false: the name in a client's certificate is no login
# Of peerTls:
# - verify: name                 a peer's certificate must be for: its member's name; the address from which it dials
#                                (address); anything, if the CA has signed it (ca). With none it needs no certificate
# - clientCert, clientKey        another certificate for dialling

# true lets members connect without authentication, although tls is set or peerTls.verify is none. Whoever reaches the port
# for members can then read and change all data.
# insecurePeers: false

# With "bcryptCost: 10" (4 to 14), new passwords are hashed by bcrypt and not by argon2id, so that etcd can take them over.
# Only their first 72 bytes count.

# How much of the past can be read, as "kvraft get --revision" and "kvraft history" do. What keeps the least applies. The
# leader's setting counts. The last minute is always kept, and for some minutes what clients are reading: 0 keeps only that.
# history:
#   revisions: 1000000  # each write has a revision
#   age: 1h
#   bytes: 256MiB       # keys and values of all writes
#   automatic: true     # false: only clients compact, as Kubernetes does, unless the quota is reached (see etcd.keepHistory)

# As the leader this server raises the level of the cluster no further than this. By default it raises the level as far as
# all members support. While the level is held back (levelMax: 1), a server can go back to the version before an upgrade.
# levelMax: 65535

# After the last member was upgraded to a release with a new feature level, the cluster waits this long before it raises
# its level, which ends the possibility of a rollback. 0 is at once, and never leaves it to "kvraft upgrade finalize".
# The longest wait of all members counts. Version 0.9.0 refuses this section, so remove it before a rollback.
# upgrade:
#   finalizeAfter: 7d

# error, warn, info or debug. SIGHUP makes a server without a terminal read this file again: logLevel, history,
# connections, requestsInFlight, logTailEntries, logTailBytes, uncommittedBytes, quotaBytes, transferBytesPerSecond
# and the paths of certificates
# and keys change at once, the rest at the next start.
# logLevel: info

# text, or json for one object on each line.
# logFormat: text

# stderr, stdout, the path of a file, or a list of these.
# logTo: stderr

# When a unit of systemd with Type=notify has started: listening, or ready (the server can answer requests).
# notifyWhen: listening

# A request that takes this long is logged with its stages; 0s logs none.
# slowRequest: 500ms

# What ends a prefix in top, du, Tab and the console. A key is divided at the first of these characters that it contains,
# so session:42 has the prefix session: and /roles/system:node has only /roles/. Give all servers the same.
# keySeparators: "/:"
