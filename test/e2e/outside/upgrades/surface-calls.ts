/** What surface-facts.ts asks of each release, in this order. Add a command here once the previous release has it. */

export const files = {
  "plain.yml": "me: 0\nservers: [{ip: 127.0.0.1, port: 5001}]\n",
  "then.txt": "if missing t\nthen\nput t 1\nincrement n\nget a\n",
  "else.txt": "if missing t\nthen\ndelete t\nelse\nget t\n",
  "keys.csv": "key,value\napp/port,1\n",
};

/** Words in capitals are replaced. */
export const commandLines = [
  ...["put a 1", "put a 2 --ttl 1h", "put b text", "undo 4 --yes", "put c text --lease LEASE"],
  ...["get a", "get a c", "get missing", "get a --stale", "list", "list --count"],
  ...["increment n", "increment c", "cas a 9 3", "txn then.txt", "txn else.txt"],
  ...["history a", "watch a --from 2 --limit 2 --previous", "ttl a", "persist a", "expire a 1h"],
  ...["rollback a --to 2 --dry-run", "export", "import keys.csv", "delete t", "du"],
  ...["lease grant 1h", "lease list", "lease show LEASE", "lease renew LEASE", "lease revoke LEASE"],
  ...["lock job --ttl 1h -- true", "lock job --ttl 1h -- ./missing"],
  ...["member remove missing", "leader transfer MEMBER", "standby verify"],
  ...[
    "user add ann --no-password",
    "role add app",
    "role grant app read --prefix app/",
    "user grant ann app",
  ],
  ...["user show ann", "user list", "role show app", "role list", "auth status", "auth enable"],
  ...["snapshot save b.kvraft", "compact", "get a --revision 2", "scrub", "health --wait 50s"],
  ...["set s 1", "incr s", "ls", "rm s", "get s --default none", "get a --wait 10s --json"],
  ...[
    "user add shop --prefix shop/ --url",
    "user rotate shop",
    "user rotate shop --finish",
    "compact --purge --yes",
  ],
];

export const httpRequests = [
  ...["PUT /v1/kv/h 1", "GET /v1/kv/h", "GET /v1/kv/missing", "GET /v1/kv?limit=1", "GET /v1/kv?unknown=1"],
  ...['POST /v1/txn {"then":[{"type":"get","key":"h"}]}', "GET /v1/history/h", "DELETE /v1/kv/h"],
  ...["POST /v1/leases?ttl=1h", "GET /v1/leases", "GET /v1/locks", "GET /v1/members"],
  ...["GET /v1/auth", "GET /v1/users", "GET /v1/roles", "GET /version"],
];

export const etcdRequests = [
  ...['POST /v3/kv/put {"key":"ZQ==","value":"MQ=="}', 'POST /v3/kv/range {"key":"ZQ=="}'],
  ...['POST /v3/lease/grant {"TTL":3600}', "POST /v3/cluster/member/list {}", "GET /version"],
];

/** These run after the server has stopped. */
export const offlineLines = [
  ...[
    "get a --timeout 100ms",
    "unknown",
    "version",
    "doctor data/server1",
    "server --check-config plain.yml",
  ],
  ...[
    "snapshot inspect b.kvraft",
    "snapshot list .",
    "snapshot restore b.kvraft plain.yml --data-dir restored",
  ],
  ...["cert ca", "cert client ann", "cert show certs/ann.crt"],
];
