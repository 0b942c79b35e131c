/** Every flag of etcd 3.5 to 3.7, and how kvraft treats it. docs/reference/etcd-flags.md is generated from this table. */

export interface EtcdFlag {
  readonly name: string;
  readonly isBoolean: boolean;
  readonly fate: "translated" | "without effect" | "refused";
  /** Depending on `fate`: the settings that the flag maps to, why it has no effect, or what to use instead. */
  readonly note: string;
}

/** Names, separated by spaces, and their note. `?` marks a boolean, and `*` a flag that also exists as `experimental-`. */
type Rows = readonly (readonly [names: string, note: string])[];

const translated = [
  ["config-file", "read in place of all other flags and `ETCD_*` variables"],
  ["name initial-cluster", "`servers`, `me`"],
  ["data-dir", "`dataDir`"],
  ["wal-dir", "`etcd.walDir`, only to import a restored directory; kvraft's log is in `dataDir`"],
  ["listen-client-urls", "`etcd.listen`; each URL serves gRPC and HTTP"],
  ["listen-client-http-urls", "`etcd.httpListen`"],
  ["host-whitelist", "`etcd.hosts`"],
  ["listen-peer-urls", "`peerListen`"],
  ["listen-metrics-urls", "`metrics.listen`"],
  ["advertise-client-urls", "`membership.clientUrls`"],
  ["initial-advertise-peer-urls", "`membership.peerUrls`; members dial the first"],
  ["initial-cluster-state", "`membership.state`"],
  ["initial-cluster-token", "`membership.token`"],
  ["force-new-cluster?", "`forceNewCluster`, with `etcd.keepRevision`; it counts once"],
  ["strict-reconfig-check?", "`membership.healthyFor`"],
  ["max-learners*", "`membership.learnersMax`"],
  ["heartbeat-interval election-timeout", "`timings`"],
  ["quota-backend-bytes", "`limits.quotaBytes`; 0 is no quota"],
  ["snapshot-catchup-entries*", "`limits.logTailEntries`"],
  ["max-txn-ops", "`etcd.transactionOperations`, at most 10,000"],
  ["max-request-bytes", "`etcd.requestBytes`, at most 16 MiB"],
  ["watch-progress-notify-interval*", "`etcd.progressInterval`"],
  ["enable-grpc-gateway?", "`etcd.gateway`"],
  ["auto-compaction-mode auto-compaction-retention", "`history`"],
  ["cert-file key-file trusted-ca-file client-crl-file client-cert-allowed-hostname", "`tls`"],
  ["client-cert-auth?", "`tls.certificateLogin`"],
  ["peer-cert-file peer-key-file peer-client-cert-file peer-client-key-file peer-crl-file", "`peerTls`"],
  ["peer-trusted-ca-file peer-client-cert-auth?", "`peerTls.ca`; without it, `insecurePeers`"],
  ["peer-cert-allowed-cn peer-cert-allowed-hostname", "`peerTls.allowedNames`, `peerTls.allowedHosts`"],
  ["peer-skip-client-san-verification?*", "`peerTls.verify`"],
  ["auto-tls? peer-auto-tls? self-signed-cert-validity", "`selfSigned` of `tls` and `peerTls`"],
  [
    "cipher-suites tls-min-version tls-max-version",
    "`ciphers`, `minVersion`, `maxVersion` of `tls` and `peerTls`",
  ],
  ["auth-token auth-token-ttl", "`etcd.tokenTtl`, `etcd.tokenRenewal`; `jwt` without `priv-key` is refused"],
  ["bcrypt-cost", "`bcryptCost`, at most 14"],
  ["log-level log-format log-outputs", "`logLevel`, `logFormat`, `logTo`"],
  ["warning-unary-request-duration*", "`slowRequest`"],
  [
    "enable-distributed-tracing?* distributed-tracing-address*",
    "`tracing.endpoint`, by default `localhost:4317`",
  ],
  ["distributed-tracing-sampling-rate*", "`tracing.sampleRate`; the flag is per million"],
  ["distributed-tracing-service-name*", "`tracing.serviceName`, by default `etcd`"],
  ["distributed-tracing-instance-id*", "`tracing.instanceId`"],
] as const satisfies Rows;

const withoutEffect: Rows = [
  ["snapshot-count max-snapshots max-wals", "the log is truncated after each flush of the store"],
  [
    "backend-batch-interval backend-batch-limit backend-bbolt-freelist-type memory-mlock?* compaction-batch-limit* " +
      "compaction-sleep-interval* bootstrap-defrag-threshold-megabytes* experimental-stop-grpc-service-on-defrag? " +
      "experimental-txn-mode-write-with-shared-buffer?",
    "they tune bbolt, and kvraft's store is an LSM tree",
  ],
  ["unsafe-no-fsync?", "kvraft always syncs"],
  ["pre-vote? initial-election-tick-advance?", "an election always begins with a pre-vote"],
  [
    "corrupt-check-time* compact-hash-check-time* experimental-compact-hash-check-enabled? " +
      "experimental-initial-corrupt-check?",
    "members always compare hashes of their state, and check the checksum of all that they read",
  ],
  [
    "experimental-enable-lease-checkpoint? experimental-enable-lease-checkpoint-persist?",
    "deadlines of leases always survive elections and restarts",
  ],
  ["feature-gates", "the gates tune etcd's own parts, or turn on checks that kvraft always makes"],
  [
    "grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout max-concurrent-streams " +
      "raft-read-timeout raft-write-timeout socket-reuse-port? socket-reuse-address?",
    "kvraft has its own keep-alives, socket options and limits for connections",
  ],
  ["cors", "the JSON gateway refuses every web page"],
  ["client-cert-file client-key-file", "the JSON gateway does not dial its own server"],
  ["metrics", "all metrics are always served"],
  ["logger log-rotation-config-json warning-apply-duration*", "kvraft has its own log"],
  ["enable-pprof?", "kvraft has no pprof"],
  ["downgrade-check-time*", "kvraft has feature levels"],
  ["enable-v2? experimental-enable-v2v3 v2-deprecation", "there is no v2 API, as in etcd 3.6"],
  [
    "proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout " +
      "discovery-fallback discovery-proxy discovery-srv-name discovery-token discovery-dial-timeout " +
      "discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout discovery-insecure-transport? " +
      "discovery-insecure-skip-tls-verify? discovery-cert discovery-key discovery-cacert discovery-user discovery-password",
    "they belong to a flag that is refused",
  ],
  [
    "cluster-active-size? cluster-remove-delay? cluster-sync-interval? config? force? max-result-buffer? " +
      "max-retry-attempts? peer-heartbeat-interval? peer-election-timeout? retry-interval? snapshot? v? vv?",
    "etcd ignores them, too",
  ],
];

const refused = [
  [
    "discovery discovery-srv discovery-endpoints",
    "list the members in `--initial-cluster`; a directory with data ignores the flag",
  ],
  ["proxy", "give the clients the addresses of the members, or run etcd's own `grpc-proxy` in front of them"],
  ["enable-log-rotation?", "use logrotate; the server opens the file anew for each line"],
] as const satisfies Rows;

type Words<Text> = Text extends `${infer First} ${infer Rest}` ? First | Words<Rest> : Text;
type Unmarked<Word> = Word extends `${infer Name}${"?" | "*"}` ? Unmarked<Name> : Word;
/** The flags whose values are read. */
export type ReadFlagName = Unmarked<Words<(typeof translated | typeof refused)[number][0]>>;

/** The flags by each of their names. */
export const etcdFlags: ReadonlyMap<string, EtcdFlag> = new Map([
  ...entriesOf(translated, "translated"),
  ...entriesOf(withoutEffect, "without effect"),
  ...entriesOf(refused, "refused"),
]);

function* entriesOf(rows: Rows, fate: EtcdFlag["fate"]): Generator<[string, EtcdFlag]> {
  for (const [names, note] of rows)
    for (const marked of names.split(" ")) {
      const flag = { name: marked.replace(/[?*]+$/, ""), isBoolean: marked.includes("?"), fate, note };
      yield [flag.name, flag];
      if (marked.includes("*")) yield [`experimental-${flag.name}`, flag];
    }
}
