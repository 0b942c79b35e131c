// biome-ignore-all format: a row stays on few lines, so that this reads as a table.
/**
 * Every setting of a server. A row (setting.ts) gives the setting its check, its variable, its field in `ServerConfig`, its
 * reload rule, and its place in the reference and in every-option.yml. Relations between settings are checked by the code of
 * their section.
 */

import { canonicalHost, defaultServerPort, isHost } from "../address/address.ts";
import { isClientUrl, isSocketUrl, parsePeerUrl } from "../address/member-url.ts";
import { isEndpoint, isKmsKey, isRegion, wantedEndpoint, wantedKmsKey, wantedRegion } from "../address/s3-address.ts";
import { defaultKeySeparators } from "../lib/key-separators.ts";
import { defaultTlsRules } from "../lib/tls-rules.ts";
import { httpConnectionsMin, unlimitedConnections } from "./connections.ts";
import { readListen, readPunctuation } from "./scalars.ts";
import { type SettingRows, settingReaders } from "./setting.ts";
import {
  cipherList, clusterToken, collectorUrl, fraction, listenUrls, memberUrls, ofS3, peerAddresses, readBackupTarget,
  readFinalizeAfter, readHosts, readKeyPath, readPathOrNone, readSecretPath, readSourceUser, readTestInterval, serverUrl,
} from "./special-readers.ts";

const { by, inMs, flag, path, whole, size, duration, word, list, scalar } = settingReaders;
const [KiB, MiB, GiB] = [1024, 1024 ** 2, 1024 ** 3];
const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];
const logLevels = ["error", "warn", "info", "debug"] as const;
const protocols = ["native", "http", "etcd"] as const;
const names = list("a list of names", (text) => text || undefined);
const hosts = list("a list of host names or IP addresses", (text) => isHost(text) ? canonicalHost(text) : undefined);
const label = scalar("a text that is not empty", (value) => String(value ?? "") || undefined);
const connections = { is: whole(httpConnectionsMin, unlimitedConnections), preset: unlimitedConnections,
  about: "The most client connections. By default, ulimit -n and the memory decide." };

const http = {
  listen: { is: by((from, key) => readListen(from, key, "127.0.0.1:8001")), mistakes: ["port"], unset: "no HTTP port",
    about: "The address, such as 127.0.0.1:8001." },
  allowWrites: { is: flag, preset: false,
    about: "Allows writes without authentication even if other machines can reach the port." },
  hosts: { is: by(readHosts), unset: "none",
    about: "Further names for the Host header, which is checked while authentication and TLS are off." },
  connections,
} satisfies SettingRows;

const etcd = {
  listen: { is: listenUrls("127.0.0.1:2379"), mistakes: ["port"], unset: "no etcd port",
    about: "An address such as 127.0.0.1:2379, or URLs with http, https, unix or unixs. Only https and unixs use tls " +
      "then." },
  httpListen: { is: listenUrls("127.0.0.1:2382"), unset: "none",
    about: "Further URLs, which serve only the gateway, the probes and the metrics." },
  hosts: { is: list("a list of host names", (text) => text.toLowerCase() || undefined), unset: "any host",
    without: "that any host is accepted", about: "An HTTP request without TLS must name one of these hosts." },
  advertise: { is: serverUrl, unset: "this server's ip with the port of listen",
    about: "The client URL in the list of members, such as https://db1:2379." },
  progressInterval: { is: duration(100, day), preset: 10 * minute,
    about: "How often a quiet watch gets a progress notification, if it asks for them." },
  requestBytes: { is: size(KiB, 16 * MiB), preset: 1.5 * MiB,
    about: "The largest write. limits.valueBytes grows with it, unless that is set." },
  transactionOperations: { is: whole(1, 10_000), preset: 128, about: "The most operations in a transaction." },
  connections,
  tokenTtl: { is: duration(1000, day), default: hour, without: "that tokens last an hour",
    about: "A token expires this long after its last use. If set with nativeClients, kvraft's own tokens expire this long " +
      "after the login." },
  tokenRenewal: { is: flag, default: true, without: "that each use prolongs a token",
    about: "With false, a token expires tokenTtl after the login." },
  gateway: { is: flag, default: true, about: "Serves etcd's JSON gateway." },
  nativeClients: { is: flag, default: false,
    about: "kvraft's own clients use listen too, and the ports in servers are only for members. Names in servers may then " +
      "be any text. It needs membership.peerUrls." },
  snapshotFormat: { is: word(["kvraft", "etcd"]), default: "kvraft",
    about: "The format that etcdctl snapshot save gets: kvraft or etcd." },
  importDataDir: { is: flag, default: false, without: "another place for the data",
    about: "Keeps the data in dataDir/member, and imports what etcdutl snapshot restore has made there." },
  keepRevision: { is: flag, default: false, about: "forceNewCluster keeps the revision, as etcd does." },
  keepHistory: { is: flag, default: false, without: "that a quota shortens the history",
    about: "An exceeded quota does not shorten the history, as in etcd." },
  dialect: { is: flag, default: false,
    about: "The log, its advice and the probes use etcd's words, and a learner is not ready." },
  walDir: { is: path, unset: "dataDir/member/wal", without: "the WAL in dataDir",
    about: "Where importDataDir finds etcd's WAL." },
} satisfies SettingRows;

const certificate = {
  cert: { is: path, unset: "no TLS", without: "no TLS", about: "The PEM file with this server's certificate." },
  key: { is: path, unset: "no TLS", without: "no key",
    about: "The PEM file with the key of that certificate." },
} satisfies SettingRows;

const tlsRules = {
  allowedNames: { is: names, unset: "any name", without: "that any name is accepted",
    about: "The other side's certificate needs one of these common names." },
  allowedHosts: { is: names, unset: "any host", without: "that any host is accepted",
    about: "The other side's certificate needs one of these hosts." },
  minVersion: { is: word(["1.2", "1.3"]), default: defaultTlsRules.minVersion, without: "that TLS 1.2 is accepted",
    about: "The oldest version of TLS: 1.2 or 1.3." },
  maxVersion: { is: word(["1.2", "1.3"]), default: defaultTlsRules.maxVersion,
    about: "The newest version of TLS: 1.2 or 1.3." },
  ciphers: { is: cipherList, unset: "all supported suites", without: "that all suites are accepted",
    about: "The cipher suites for TLS 1.2, such as [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]." },
  selfSigned: { is: duration(0, 1000 * 366 * day), default: 0,
    about: "If cert is missing or has expired, a start makes cert and key, valid for this long. 0 disables that." },
  crlCheck: { is: word(["strict", "entries"]), default: defaultTlsRules.crlCheck,
    about: "With entries, the date and the signature of a revocation list do not matter, as in etcd." },
} satisfies SettingRows;

const tls = {
  ...certificate,
  clientCa: { is: path, mistakes: ["ca"], unset: "none", without: "that clients need no certificate",
    about: "The PEM file with the CAs of the clients." },
  clientAuth: { is: word(["none", "optional", "required"]), unset: "required with clientCa, and none without",
    about: "Whether a client needs a certificate: none, optional or required." },
  crl: { is: path, unset: "none", without: "that revoked certificates are accepted",
    about: "The PEM file with a revocation list for each CA." },
  certificateLogin: { is: flag, default: defaultTlsRules.certificateLogin, without: "that a certificate is a login",
    about: "The name in a client's certificate counts as a login." },
  ...tlsRules,
} satisfies SettingRows;

const peerTls = {
  ...certificate,
  ca: { is: path, mistakes: ["clientCa"], unset: "none", without: "no CA",
    about: "The PEM file with the CAs of the members." },
  crl: tls.crl,
  verify: { is: word(["name", "address", "ca", "none"]), default: defaultTlsRules.verify,
    about: "What a peer's certificate must match: its member's name (name), the address from which it dials (address), or " +
      "only the CA (ca). With none, a peer needs no certificate." },
  clientCert: { is: path, unset: "cert", without: "that cert is used",
    about: "Another certificate for dialling." },
  clientKey: { is: path, unset: "key", without: "that key is used",
    about: "The key of clientCert." },
  ...tlsRules,
} satisfies SettingRows;

const backup = {
  to: { is: by(readBackupTarget), mistakes: ["path", "dir", "folder", "bucket"], unset: "no backups", without: "no backups",
    about: "A directory, or s3://bucket/prefix. Credentials come from AWS_ACCESS_KEY_ID and so on, or ~/.aws/credentials." },
  every: { is: duration(1000, 31 * day), preset: hour, mistakes: ["interval"], without: "a backup each hour",
    about: "The time between full backups." },
  keep: { is: whole(1, 100_000), preset: 48, mistakes: ["retain"], without: "that only 48 backups stay",
    about: "At least this many backups stay, covering at least (keep - 1) times every." },
  continuous: { is: duration(100, hour), unset: "only full backups", without: "only full backups",
    about: "Also saves the changes, after at most this long, such as 5s." },
  testEvery: { is: inMs(readTestInterval), default: day,
    about: "How often the cluster tests its own restore. 0 disables that." },
  keyFile: { is: by(readKeyPath), mistakes: ["key"], unset: "no encryption", without: "unencrypted backups",
    about: "The file from kvraft snapshot keygen. Its first key encrypts the backups, and all its keys decrypt." },
  kmsKey: { is: ofS3(wantedKmsKey, isKmsKey), unset: "none", without: "no SSE-KMS",
    about: "Asks S3 to encrypt with this key (SSE-KMS), such as alias/backups." },
  endpoint: { is: ofS3(wantedEndpoint, isEndpoint), unset: "from the environment, or AWS",
    without: "the S3 server of the environment, or AWS",
    about: "The S3 server's URL." },
  region: { is: ofS3(wantedRegion, isRegion), unset: "from the environment", about: "The region of the bucket." },
  ca: { is: ofS3("the path of a PEM file"), unset: "the public CAs", without: "the public CAs",
    about: "A private CA of the S3 server." },
} satisfies SettingRows;

const standby = {
  of: { mistakes: ["source", "primary", "endpoints"], unset: "no standby", without: "a primary that accepts writes",
    about: "The source, such as kvraft://db1:5001,db2:5001, or the URLs of etcd with http:// or https://. A secure server " +
      "logs in at a kvraft source with its cluster key, unless urlFile, user, cert, ca or tls is set." },
  urlFile: { is: by(readSecretPath), since: "0.16.0", mistakes: ["url"], unset: "none",
    without: "a primary that accepts writes",
    about: "For a source with another cluster key: a file with the URL of an administrator there, from kvraft user add " +
      "--url. It gives the servers, the login and the CA, unless of and ca name others. Each connection rereads it." },
  forward: { is: flag, default: false, about: "Passes the writes of etcd's API on to a source that is etcd." },
  tls: { unset: "true with https://, ca, cert or secure: true", without: "no TLS",
    about: "Whether a source that is kvraft is reached with TLS." },
  ca: { is: by(readSecretPath), mistakes: ["cacert"], unset: "the public CAs", without: "no TLS, or the public CAs",
    about: "The PEM file with the source's CA." },
  cert: { is: by(readSecretPath), unset: "none", without: "no certificate",
    about: "The PEM file with the standby's certificate at the source." },
  key: { is: by(readSecretPath), unset: "none", without: "no key",
    about: "The PEM file with the key of that certificate." },
  user: { is: by(readSourceUser), mistakes: ["username"], unset: "no login", without: "no login",
    about: "A user of the source with the role admin, or root in etcd." },
  passwordFile: { is: by(readSecretPath), mistakes: ["password"], unset: "none", without: "no password",
    about: "A file with that user's password." },
} satisfies SettingRows;

const timings = {
  tick: { is: duration(1, 1000), preset: 10, about: "The unit in which the other timings are counted." },
  heartbeat: { is: duration(1, minute), preset: 100, about: "The time between two heartbeats of a leader." },
  electionMin: { is: duration(1, 10 * minute), preset: 1000,
    about: "A follower campaigns when it has heard no leader for a random time from electionMin to electionMax. " +
      "Unless one of these two or the heartbeat is given, 400ms suffice while heartbeats have been punctual." },
  electionMax: { is: duration(1, 10 * minute), preset: 2000, about: "The longest election timeout." },
  diskStall: { is: duration(10, hour), preset: 5000,
    about: "A leader steps down if its disk hangs, or is much slower than those of a majority, for this long." },
} satisfies SettingRows;

const limits = {
  keyBytes: { is: size(1, MiB), preset: 64 * KiB, about: "The longest key." },
  valueBytes: { is: size(1, 16 * MiB), preset: 8 * MiB, about: "The longest value, at most 16MiB." },
  connections: { ...connections, is: whole(1, unlimitedConnections), isLive: true },
  requestsInFlight: { is: whole(1, 1e6), preset: 65_536, isLive: true,
    about: "The most requests that wait for an answer. A further one is refused as busy." },
  clientOutputBytes: { is: size(4096, GiB), preset: 32 * MiB,
    about: "A client that leaves more bytes of replies unread is disconnected." },
  clientBytes: { is: size(4096, 64 * GiB), preset: 256 * MiB,
    about: "The memory for the clients of each port. Beyond it, those that hold the most are disconnected." },
  memtableBytes: { is: size(4096, GiB), preset: 64 * MiB, about: "The size at which a memtable is flushed at the latest." },
  segmentBytes: { is: size(4096, GiB), preset: 16 * MiB,
    about: "The size of a file of the Raft log. With a quota below 32MiB, the default is a quarter of the quota." },
  logTailEntries: { is: whole(0, 1e9), preset: 100_000, isLive: true,
    about: "The entries that a compaction of the log keeps, so that a lagging follower needs no snapshot." },
  agreementEntries: { is: whole(0, 1e9), preset: 4096,
    about: "The members compare the hashes of their states once in so many entries. 0 disables that." },
  logTailBytes: { is: size(0, 1024 * GiB), preset: 64 * MiB, isLive: true, about: "The most bytes of logTailEntries." },
  uncommittedBytes: { is: size(4096, GiB), preset: 64 * MiB, isLive: true,
    about: "The most bytes of commands that are proposed and not yet applied. A further one is refused as busy." },
  quotaBytes: { is: size(0, MiB * GiB), preset: 0, isLive: true, without: "no quota",
    about: "Beyond this size of the log and the store, writes that need space are refused. 0 means no quota." },
  // At a lower rate, the request after the largest value would time out.
  transferBytesPerSecond: { is: size(8 * MiB, 64 * GiB), preset: 256 * MiB, isLive: true,
    about: "How fast this server sends its state, to all members and backups together." },
} satisfies SettingRows;

const history = {
  revisions: { is: whole(0, 1e12), preset: 1e6, without: "a history of 1,000,000 revisions",
    about: "The most revisions. Each write makes one." },
  age: { is: duration(0, 10 * 366 * day), preset: hour, without: "a history of an hour",
    about: "The age of the oldest revision." },
  bytes: { is: size(0, 1024 * GiB), preset: 256 * MiB, without: "a history of 256MiB",
    about: "The most bytes of keys and values in all writes." },
  automatic: { is: flag, preset: true, without: "automatic compactions",
    about: "With false, only clients compact, as Kubernetes does, unless the quota is reached (see etcd.keepHistory)." },
} satisfies SettingRows;

const upgrade = {
  finalizeAfter: { is: inMs(readFinalizeAfter), preset: 7 * day, without: "that no rollback is possible after 7 days",
    about: "After the last member was upgraded, the cluster waits this long before it raises its feature level, which " +
      "ends the possibility of a rollback. The longest wait of all members counts. With never, only kvraft upgrade " +
      "finalize does it." },
} satisfies SettingRows;

const scrub = {
  every: { is: duration(0, 365 * day), default: day,
    about: "The pause between two checks. With 0, only kvraft scrub checks." },
} satisfies SettingRows;

const membership = {
  peerUrls: { is: memberUrls((url) => parsePeerUrl(url) !== undefined || isSocketUrl(url)), unset: "none",
    about: "The peer URLs in the list of members, such as [https://db1:2380]. With them, only peer ports are dialled." },
  clientUrls: { is: memberUrls(isClientUrl), unset: "etcd.advertise", about: "The client URLs in the list of members." },
  state: { is: word(["new", "existing"]), default: "new", without: "a new cluster",
    about: "With existing, an empty data directory claims the member that etcdctl member add has reserved." },
  formation: { is: word(["all", "majority"]), default: "all",
    about: "With majority, a new cluster forms without the absent servers, which join later." },
  token: { is: clusterToken, default: "", without: "that any token matches",
    about: "A new or restored server waits while the others have another token. An empty one matches any." },
  reservedOnly: { is: flag, default: false, without: "that a server joins without a reservation",
    about: "A server joins only with a reservation, or to replace its lost member." },
  healthyFor: { is: duration(0, hour), default: 0,
    about: "Adding and removing members counts only the voters that have been connected for so long." },
  learnersMax: { is: whole(0, 1000), default: 1000,
    about: "etcdctl member add --learner adds no learner beyond this number." },
  whenRemoved: { is: word(["stop", "wait"]), default: "stop",
    about: "With wait, a removed server keeps running, and sets its data aside when its address is reserved again." },
} satisfies SettingRows;

const metrics = {
  listen: { is: listenUrls("127.0.0.1:2381"), mistakes: ["port"], unset: "no such listener",
    about: "An address for plain HTTP, such as 127.0.0.1:2381, or URLs as in etcd.listen." },
} satisfies SettingRows;

const tracing = {
  endpoint: { is: collectorUrl, mistakes: ["address"], unset: "no tracing",
    about: "A receiver of OTLP over gRPC, with http:// or https://, such as http://localhost:4317." },
  sampleRate: { is: fraction, preset: 0, mistakes: ["samplingRate"],
    about: "The sampled share of the requests that bring no sampling decision, from 0 to 1." },
  serviceName: { is: label, preset: "kvraft", about: "The service.name of the spans." },
  instanceId: { is: label, unset: "the member's name, or its address", about: "The service.instance.id of the spans." },
} satisfies SettingRows;

export const serverSettings = {
  me: { unset: "0 with one server; required with more", without: "the first server",
    about: "This server's index in servers, from 0. With hostname, it is the entry whose name or ip is the machine's host " +
      "name, or else one of its addresses." },
  servers: { mistakes: ["port", "host", "ip", "address", "nodes", "peers", "endpoints"], unset: "none; it is required",
    without: "no servers",
    about: "All servers, at most 15, in the same order on each. An entry is host:port, or a mapping with ip (or a host " +
      `name) and port. A missing port is ${defaultServerPort}. A mapping may also have a name for messages and commands, ` +
      "and a peerPort that only members use." },
  listen: { is: by(readListen), mistakes: ["bind"], unset: "this server's ip and port",
    without: "this server's ip and port",
    about: 'The local address for clients. 0.0.0.0:5001 and "[::]:5001" mean all interfaces.' },
  peerListen: { is: peerAddresses, fields: ["peerListen", "morePeerListen"], unset: "this server's ip and peerPort",
    without: "this server's ip and peerPort",
    about: "The local address for members, or a list of them." },
  protocols: { is: list("a list of native, http and etcd", (text) => protocols.find((name) => name === text)),
    since: "0.17.0", unset: "all three with secure: true, else also those that have their own port on loopback",
    without: "that the main port speaks all protocols",
    about: "What the main port speaks: native, and any of http and etcd. [native] keeps the other two off it. Without " +
      "secure: true, the other two need a main port on loopback." },
  http: { keys: http, example: "8001",
    about: "The port for health checks, metrics, the JSON API and the console (docs/http.md). The short form " +
      "http: 8001 listens on loopback, and http: HOST:PORT on that address." },
  etcd: { keys: etcd, example: "2379",
    about: "The port for etcd's API (docs/etcd.md). It uses the setting tls. The short form etcd: 2379 listens on " +
      "loopback, and etcd: HOST:PORT on that address. These settings also apply to etcd's API on the main port, for " +
      "which a secure server needs no listen." },
  secure: { is: flag, since: "0.16.0", unset: "none; it is required beyond loopback", without: "an open server",
    about: "With true, all traffic is encrypted and every client must log in, which needs only clusterKey " +
      "(docs/security.md). With false, whoever reaches a port may use it, unless tls or authentication restricts that." },
  certificateHosts: { is: hosts, since: "0.16.0", unset: "none",
    about: "Further names in the certificate of a secure server, such as that of a load balancer." },
  tls: { keys: tls, example: "{cert: server.crt, key: server.key}", isLive: true, without: "no TLS",
    about: "TLS for clients (docs/reference/tls.md). Changed files are read again. Turning it on or off needs a restart." },
  peerTls: { keys: peerTls, example: "{cert: server.crt, key: server.key, ca: ca.crt}", isLive: true,
    without: "no TLS between the members",
    about: "Mutual TLS between the members, each of which needs a peerPort. Turning it or clientCert on or off, and a " +
      "change of verify or selfSigned, need a restart." },
  clusterKey: { isLive: true, unset: "none", without: "that members need no key",
    about: "The file with a key that authenticates members, or a list: the first is used, and all are accepted. Turning " +
      "it on or off needs a restart." },
  dataDir: { is: path, mistakes: ["dir", "path"], unset: "data/server1 for me 0, and so on",
    without: "a new database in the working directory",
    about: "The data directory, relative to the working directory." },
  auditLog: { is: by(readPathOrNone), default: "none", without: "no audit log",
    about: "A file with one line of JSON for each change of users or members, and each refusal " +
      "(docs/reference/permissions.md)." },
  backup: { keys: backup, example: "{to: backups}", without: "no backups",
    about: "Automatic backups (docs/backup.md). Give all servers the same." },
  standby: { keys: standby, example: "{of: kvraft://db1:5001}", without: "a primary that accepts writes",
    about: "Makes empty servers a standby (docs/standby.md), but never a primary. Give all servers the same." },
  timings: { keys: timings, example: "{heartbeat: 100ms}",
    about: "tick <= heartbeat < electionMin < electionMax, best the same on all servers. A missing electionMax is " +
      "twice electionMin. A missing electionMin is at most half of a given electionMax, and a missing heartbeat at most " +
      "a fifth of electionMin." },
  limits: { keys: limits, example: "{quotaBytes: 8GiB}",
    about: "A put with the longest key and value must fit into clientOutputBytes, clientBytes, segmentBytes and " +
      "uncommittedBytes. With less than 2GiB of memory, some defaults are lower (docs/reference/deployment.md)." },
  history: { keys: history, example: "{age: 24h}", isLive: true,
    about: "How much of the past can be read. The leader's lowest limit applies. The last minute is always kept, and for " +
      "some minutes what clients are reading." },
  logLevel: { is: word(logLevels, { warning: "warn" }), preset: "info", isLive: true, mistakes: ["loglevel"],
    about: "error, warn, info or debug." },
  logFormat: { is: word(["text", "json"]), default: "text", about: "text, or json for one object on each line." },
  slowRequest: { is: duration(0, hour), default: 500, about: "A request that takes this long is logged. 0 logs none." },
  levelMax: { is: whole(8, 65_535), default: 65_535, without: "the highest feature level",
    about: "As the leader, this server raises the feature level no further. For a rollback, use upgrade.finalizeAfter " +
      "instead." },
  upgrade: { keys: upgrade, example: "{finalizeAfter: 7d}",
    about: "When an upgrade to a new feature level becomes final." },
  rejoin: { is: flag, default: false,
    about: "A server whose data directory is empty, corrupt or reverted replaces its own member " +
      "(docs/members.md#self-repair). A new cluster then needs kvraft form, once. Beyond loopback, this needs " +
      "clusterKey or peerTls." },
  rejoinsPerDay: { is: whole(1, 1000), preset: 5, about: "A server that would rejoin more often stops instead." },
  forceNewCluster: { is: flag, default: false,
    about: "Makes this server the only member of a new cluster, with its data (docs/backup.md#disaster-recovery). It acts " +
      "once, until a start without it." },
  scrub: { keys: scrub, example: "{every: 1d}", fields: ["scrubEveryMs"],
    about: "Checks all files in the background, to find corruption early." },
  membership: { keys: membership, example: "{formation: majority}",
    about: "For members that etcd's tools or the chart add and remove (docs/members.md)." },
  metrics: { keys: metrics, example: "{listen: 127.0.0.1:2381}",
    about: "A listener with only /metrics, /health, /livez and /readyz, which need no login there." },
  insecurePeers: { is: flag, default: false,
    about: "Lets members connect without authentication, although tls is set or peerTls.verify is none. Whoever reaches " +
      "the port for members can then read and change all data." },
  bcryptCost: { is: whole(4, 14), unset: "argon2id",
    about: "Hashes new passwords by bcrypt with this cost (4 to 14), so that etcd can use them. Only 72 bytes of each " +
      "count." },
  logTo: { is: list("stderr, stdout, or paths of files", (text) => text || undefined), unset: "stderr",
    without: "that the log goes to stderr",
    about: "stderr, stdout, the path of a file, or a list of these." },
  notifyWhen: { is: word(["listening", "ready"]), default: "listening",
    about: "When systemd hears that a unit with Type=notify has started: listening, or ready to answer requests." },
  keySeparators: { is: by(readPunctuation), unset: JSON.stringify(defaultKeySeparators),
    about: "What ends a prefix in top, du, the console and completion. A key is divided at the first of these " +
      "characters that it contains, so /roles/system:node has only the prefix /roles/. Give all servers the same." },
  tracing: { keys: tracing, example: "{endpoint: http://localhost:4317}",
    about: "OpenTelemetry spans for the calls on the etcd and HTTP ports (docs/monitoring.md)." },
} satisfies SettingRows;
