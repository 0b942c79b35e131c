## Every setting of a server, with its default. kvraft config example prints this file.

## Durations are written like 50ms, 5s or 1h30m, or as a number of milliseconds. Sizes are written like 8GB (powers of
## 1000), 8GiB or 8Gi (powers of 1024), or as a number of bytes. A path may begin with ~/ for the home directory, but
## variables such as $HOME are not expanded. An address to listen on such as ":8001" means 0.0.0.0:8001.

## Each setting is also an environment variable: KVRAFT_ and its path in capitals, such as KVRAFT_DATADIR,
## KVRAFT_LIMITS_KEYBYTES, KVRAFT_SERVERS_0_PORT or KVRAFT_SERVERS=db1:5001,db2:5001,db3:5001. A variable overrides
## the file, and a flag overrides both. With KVRAFT_SERVERS and KVRAFT_ME, a server needs no file.

## A line without a value and an empty variable are refused if the setting chooses the cluster, a login, a path, a
## protection or what is retained, as dataDir, tls and backup.keep do. So are backup: {}, standby: {} and a name
## without a value in braces. To get the default, remove the line or the variable, or write null. Other empty settings
## count as absent.

## SIGHUP makes a server without a terminal read its file again. The log names the changes that need a restart. A
## release refuses a setting that it does not know, so remove newer ones before a rollback.

## This server's index in servers, from 0. With hostname, it is the entry whose name or ip is the machine's host name,
## or else one of its addresses. Default: 0 with one server; required with more.
me: 0

## All servers, at most 15, in the same order on each. An entry is host:port, or a mapping with ip (or a host name)
## and port. A missing port is 5001. A mapping may also have a name for messages and commands, and a peerPort that
## only members use. Default: none; it is required.
servers: ["127.0.0.1:5001"]

## The local address for clients. 0.0.0.0:5001 and "[::]:5001" mean all interfaces. Default: this server's ip and
## port.
# listen: null

## The local address for members, or a list of them. Default: this server's ip and peerPort.
# peerListen: null

## What the main port speaks: native, and any of http and etcd. [native] keeps the other two off it. Without secure:
## true, the other two need a main port on loopback. Default: all three with secure: true, else also those that have
## their own port on loopback. Since 0.17.0.
# protocols: null

## The port for health checks, metrics, the JSON API and the console (docs/http.md). The short form http: 8001 listens
## on loopback, and http: HOST:PORT on that address.
# http:
##   The address, such as 127.0.0.1:8001. Default: no HTTP port.
#   listen:
##   Allows writes without authentication even if other machines can reach the port.
#   allowWrites: false
##   Further names for the Host header, which is checked while authentication and TLS are off. Default: none.
#   hosts:
##   The most client connections. By default, ulimit -n and the memory decide.
#   connections: 1000000

## The port for etcd's API (docs/etcd.md). It uses the setting tls. The short form etcd: 2379 listens on loopback, and
## etcd: HOST:PORT on that address. These settings also apply to etcd's API on the main port, for which a secure
## server needs no listen.
# etcd:
##   An address such as 127.0.0.1:2379, or URLs with http, https, unix or unixs. Only https and unixs use tls then.
##   Default: no etcd port.
#   listen:
##   Further URLs, which serve only the gateway, the probes and the metrics. Default: none.
#   httpListen:
##   An HTTP request without TLS must name one of these hosts. Default: any host.
#   hosts: null
##   The client URL in the list of members, such as https://db1:2379. Default: this server's ip with the port of listen.
#   advertise:
##   How often a quiet watch gets a progress notification, if it asks for them.
#   progressInterval: 10m
##   The largest write. limits.valueBytes grows with it, unless that is set.
#   requestBytes: 1536KiB
##   The most operations in a transaction.
#   transactionOperations: 128
##   The most client connections. By default, ulimit -n and the memory decide.
#   connections: 1000000
##   A token expires this long after its last use. If set with nativeClients, kvraft's own tokens expire this long after
##   the login.
#   tokenTtl: 1h
##   With false, a token expires tokenTtl after the login.
#   tokenRenewal: true
##   Serves etcd's JSON gateway.
#   gateway: true
##   kvraft's own clients use listen too, and the ports in servers are only for members. Names in servers may then be
##   any text. It needs membership.peerUrls.
#   nativeClients: false
##   The format that etcdctl snapshot save gets: kvraft or etcd.
#   snapshotFormat: kvraft
##   Keeps the data in dataDir/member, and imports what etcdutl snapshot restore has made there.
#   importDataDir: false
##   forceNewCluster keeps the revision, as etcd does.
#   keepRevision: false
##   An exceeded quota does not shorten the history, as in etcd.
#   keepHistory: false
##   The log, its advice and the probes use etcd's words, and a learner is not ready.
#   dialect: false
##   Where importDataDir finds etcd's WAL. Default: dataDir/member/wal.
#   walDir: null

## With true, all traffic is encrypted and every client must log in, which needs only clusterKey (docs/security.md).
## With false, whoever reaches a port may use it, unless tls or authentication restricts that. Default: none; it is
## required beyond loopback. Since 0.16.0.
# secure: null

## Further names in the certificate of a secure server, such as that of a load balancer. Default: none. Since 0.16.0.
# certificateHosts:

## TLS for clients (docs/reference/tls.md). Changed files are read again. Turning it on or off needs a restart. SIGHUP
## applies a change.
# tls:
##   The PEM file with this server's certificate. Default: no TLS.
#   cert: null
##   The PEM file with the key of that certificate. Default: no TLS.
#   key: null
##   The PEM file with the CAs of the clients. Default: none.
#   clientCa: null
##   Whether a client needs a certificate: none, optional or required. Default: required with clientCa, and none
##   without.
#   clientAuth:
##   The PEM file with a revocation list for each CA. Default: none.
#   crl: null
##   The name in a client's certificate counts as a login.
#   certificateLogin: true
##   The other side's certificate needs one of these common names. Default: any name.
#   allowedNames: null
##   The other side's certificate needs one of these hosts. Default: any host.
#   allowedHosts: null
##   The oldest version of TLS: 1.2 or 1.3.
#   minVersion: 1.2
##   The newest version of TLS: 1.2 or 1.3.
#   maxVersion: 1.3
##   The cipher suites for TLS 1.2, such as [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]. Default: all supported suites.
#   ciphers: null
##   If cert is missing or has expired, a start makes cert and key, valid for this long. 0 disables that.
#   selfSigned: 0ms
##   With entries, the date and the signature of a revocation list do not matter, as in etcd.
#   crlCheck: strict

## Mutual TLS between the members, each of which needs a peerPort. Turning it or clientCert on or off, and a change of
## verify or selfSigned, need a restart. SIGHUP applies a change.
# peerTls:
##   The PEM file with this server's certificate. Default: no TLS.
#   cert: null
##   The PEM file with the key of that certificate. Default: no TLS.
#   key: null
##   The PEM file with the CAs of the members. Default: none.
#   ca: null
##   The PEM file with a revocation list for each CA. Default: none.
#   crl: null
##   What a peer's certificate must match: its member's name (name), the address from which it dials (address), or only
##   the CA (ca). With none, a peer needs no certificate.
#   verify: name
##   Another certificate for dialling. Default: cert.
#   clientCert: null
##   The key of clientCert. Default: key.
#   clientKey: null
##   The other side's certificate needs one of these common names. Default: any name.
#   allowedNames: null
##   The other side's certificate needs one of these hosts. Default: any host.
#   allowedHosts: null
##   The oldest version of TLS: 1.2 or 1.3.
#   minVersion: 1.2
##   The newest version of TLS: 1.2 or 1.3.
#   maxVersion: 1.3
##   The cipher suites for TLS 1.2, such as [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]. Default: all supported suites.
#   ciphers: null
##   If cert is missing or has expired, a start makes cert and key, valid for this long. 0 disables that.
#   selfSigned: 0ms
##   With entries, the date and the signature of a revocation list do not matter, as in etcd.
#   crlCheck: strict

## The file with a key that authenticates members, or a list: the first is used, and all are accepted. Turning it on
## or off needs a restart. Default: none. SIGHUP applies a change.
# clusterKey: null

## The data directory, relative to the working directory. Default: data/server1 for me 0, and so on.
# dataDir: null

## A file with one line of JSON for each change of users or members, and each refusal (docs/reference/permissions.md).
# auditLog: none

## Automatic backups (docs/backup.md). Give all servers the same.
# backup:
##   A directory, or s3://bucket/prefix. Credentials come from AWS_ACCESS_KEY_ID and so on, or ~/.aws/credentials.
##   Default: no backups.
#   to: null
##   The time between full backups.
#   every: 1h
##   At least this many backups stay, covering at least (keep - 1) times every.
#   keep: 48
##   Also saves the changes, after at most this long, such as 5s. Default: only full backups.
#   continuous: null
##   How often the cluster tests its own restore. 0 disables that.
#   testEvery: 1d
##   The file from kvraft snapshot keygen. Its first key encrypts the backups, and all its keys decrypt. Default: no
##   encryption.
#   keyFile: null
##   Asks S3 to encrypt with this key (SSE-KMS), such as alias/backups. Default: none.
#   kmsKey: null
##   The S3 server's URL. Default: from the environment, or AWS.
#   endpoint: null
##   The region of the bucket. Default: from the environment.
#   region:
##   A private CA of the S3 server. Default: the public CAs.
#   ca: null

## Makes empty servers a standby (docs/standby.md), but never a primary. Give all servers the same.
# standby:
##   The source, such as kvraft://db1:5001,db2:5001, or the URLs of etcd with http:// or https://. A secure server logs
##   in at a kvraft source with its cluster key, unless urlFile, user, cert, ca or tls is set. Default: no standby.
#   of: null
##   For a source with another cluster key: a file with the URL of an administrator there, from kvraft user add --url.
##   It gives the servers, the login and the CA, unless of and ca name others. Each connection rereads it. Default:
##   none. Since 0.16.0.
#   urlFile: null
##   Passes the writes of etcd's API on to a source that is etcd.
#   forward: false
##   Whether a source that is kvraft is reached with TLS. Default: true with https://, ca, cert or secure: true.
#   tls: null
##   The PEM file with the source's CA. Default: the public CAs.
#   ca: null
##   The PEM file with the standby's certificate at the source. Default: none.
#   cert: null
##   The PEM file with the key of that certificate. Default: none.
#   key: null
##   A user of the source with the role admin, or root in etcd. Default: no login.
#   user: null
##   A file with that user's password. Default: none.
#   passwordFile: null

## tick <= heartbeat < electionMin < electionMax, best the same on all servers. A missing electionMax is twice
## electionMin. A missing electionMin is at most half of a given electionMax, and a missing heartbeat at most a fifth
## of electionMin.
# timings:
##   The unit in which the other timings are counted.
#   tick: 10ms
##   The time between two heartbeats of a leader.
#   heartbeat: 100ms
##   A follower campaigns when it has heard no leader for a random time from electionMin to electionMax. Unless one of
##   these two or the heartbeat is given, 400ms suffice while heartbeats have been punctual.
#   electionMin: 1s
##   The longest election timeout.
#   electionMax: 2s
##   A leader steps down if its disk hangs, or is much slower than those of a majority, for this long.
#   diskStall: 5s

## A put with the longest key and value must fit into clientOutputBytes, clientBytes, segmentBytes and
## uncommittedBytes. With less than 2GiB of memory, some defaults are lower (docs/reference/deployment.md).
# limits:
##   The longest key.
#   keyBytes: 64KiB
##   The longest value, at most 16MiB.
#   valueBytes: 8MiB
##   The most client connections. By default, ulimit -n and the memory decide. SIGHUP applies a change.
#   connections: 1000000
##   The most requests that wait for an answer. A further one is refused as busy. SIGHUP applies a change.
#   requestsInFlight: 65536
##   A client that leaves more bytes of replies unread is disconnected.
#   clientOutputBytes: 32MiB
##   The memory for the clients of each port. Beyond it, those that hold the most are disconnected.
#   clientBytes: 256MiB
##   The size at which a memtable is flushed at the latest.
#   memtableBytes: 64MiB
##   The size of a file of the Raft log. With a quota below 32MiB, the default is a quarter of the quota.
#   segmentBytes: 16MiB
##   The entries that a compaction of the log keeps, so that a lagging follower needs no snapshot. SIGHUP applies a
##   change.
#   logTailEntries: 100000
##   The members compare the hashes of their states once in so many entries. 0 disables that.
#   agreementEntries: 4096
##   The most bytes of logTailEntries. SIGHUP applies a change.
#   logTailBytes: 64MiB
##   The most bytes of commands that are proposed and not yet applied. A further one is refused as busy. SIGHUP applies
##   a change.
#   uncommittedBytes: 64MiB
##   Beyond this size of the log and the store, writes that need space are refused. 0 means no quota. SIGHUP applies a
##   change.
#   quotaBytes: 0B
##   How fast this server sends its state, to all members and backups together. SIGHUP applies a change.
#   transferBytesPerSecond: 256MiB

## How much of the past can be read. The leader's lowest limit applies. The last minute is always kept, and for some
## minutes what clients are reading. SIGHUP applies a change.
# history:
##   The most revisions. Each write makes one.
#   revisions: 1000000
##   The age of the oldest revision.
#   age: 1h
##   The most bytes of keys and values in all writes.
#   bytes: 256MiB
##   With false, only clients compact, as Kubernetes does, unless the quota is reached (see etcd.keepHistory).
#   automatic: true

## error, warn, info or debug. SIGHUP applies a change.
# logLevel: info

## text, or json for one object on each line.
# logFormat: text

## A request that takes this long is logged. 0 logs none.
# slowRequest: 500ms

## As the leader, this server raises the feature level no further. For a rollback, use upgrade.finalizeAfter instead.
# levelMax: 65535

## When an upgrade to a new feature level becomes final.
# upgrade:
##   After the last member was upgraded, the cluster waits this long before it raises its feature level, which ends the
##   possibility of a rollback. The longest wait of all members counts. With never, only kvraft upgrade finalize does
##   it.
#   finalizeAfter: 7d

## A server whose data directory is empty, corrupt or reverted replaces its own member (docs/members.md#self-repair).
## A new cluster then needs kvraft form, once. Beyond loopback, this needs clusterKey or peerTls.
# rejoin: false

## A server that would rejoin more often stops instead.
# rejoinsPerDay: 5

## Makes this server the only member of a new cluster, with its data (docs/backup.md#disaster-recovery). It acts once,
## until a start without it.
# forceNewCluster: false

## Checks all files in the background, to find corruption early.
# scrub:
##   The pause between two checks. With 0, only kvraft scrub checks.
#   every: 1d

## For members that etcd's tools or the chart add and remove (docs/members.md).
# membership:
##   The peer URLs in the list of members, such as [https://db1:2380]. With them, only peer ports are dialled. Default:
##   none.
#   peerUrls:
##   The client URLs in the list of members. Default: etcd.advertise.
#   clientUrls:
##   With existing, an empty data directory claims the member that etcdctl member add has reserved.
#   state: new
##   With majority, a new cluster forms without the absent servers, which join later.
#   formation: all
##   A new or restored server waits while the others have another token. An empty one matches any.
#   token: ""
##   A server joins only with a reservation, or to replace its lost member.
#   reservedOnly: false
##   Adding and removing members counts only the voters that have been connected for so long.
#   healthyFor: 0ms
##   etcdctl member add --learner adds no learner beyond this number.
#   learnersMax: 1000
##   With wait, a removed server keeps running, and sets its data aside when its address is reserved again.
#   whenRemoved: stop

## A listener with only /metrics, /health, /livez and /readyz, which need no login there.
# metrics:
##   An address for plain HTTP, such as 127.0.0.1:2381, or URLs as in etcd.listen. Default: no such listener.
#   listen:

## Lets members connect without authentication, although tls is set or peerTls.verify is none. Whoever reaches the
## port for members can then read and change all data.
# insecurePeers: false

## Hashes new passwords by bcrypt with this cost (4 to 14), so that etcd can use them. Only 72 bytes of each count.
## Default: argon2id.
# bcryptCost:

## stderr, stdout, the path of a file, or a list of these. Default: stderr.
# logTo: null

## When systemd hears that a unit with Type=notify has started: listening, or ready to answer requests.
# notifyWhen: listening

## What ends a prefix in top, du, the console and completion. A key is divided at the first of these characters that
## it contains, so /roles/system:node has only the prefix /roles/. Give all servers the same. Default: "/:".
# keySeparators:

## OpenTelemetry spans for the calls on the etcd and HTTP ports (docs/monitoring.md).
# tracing:
##   A receiver of OTLP over gRPC, with http:// or https://, such as http://localhost:4317. Default: no tracing.
#   endpoint:
##   The sampled share of the requests that bring no sampling decision, from 0 to 1.
#   sampleRate: 0
##   The service.name of the spans.
#   serviceName: kvraft
##   The service.instance.id of the spans. Default: the member's name, or its address.
#   instanceId:
