/** The schemas of the bodies of requests and responses. Those of requests also check them. */
import { type TObject, type TProperties, Type } from "@sinclair/typebox";
import { bytes, closed, named, oneOf, text, truth } from "../../json/schema.ts";
import { transactionSchemas } from "../../json/statements.ts";

const whole = Type.Integer({ minimum: 0, format: "int64" });
const leaseId = Type.String({ pattern: "^[0-9a-f]{16}$" });
const textOrNull = Type.Unsafe({ type: ["string", "null"] });
const listOf = Type.Array;

/** Returns the schema of a response object. It allows unknown fields, because later versions may add some. */
function open(required: TProperties, optional: TProperties = {}): TObject {
  return Type.Object({ ...required, ...Type.Partial(Type.Object(optional)).properties });
}

const record = {
  ...bytes("key"),
  ...bytes("value"),
  created: whole,
  modified: whole,
  count: whole,
  lease: leaseId,
  expires: Type.String({ format: "date-time" }),
};
const records = listOf(named("Record"));
const keys = listOf(open({}, bytes("key")));
const origin = { time: record.expires, user: text };
const effects = {
  counts: open({ restore: whole, revert: whole, delete: whole, skip: whole, conflict: whole }),
  keys: listOf(open({ action: oneOf("restore", "revert", "delete", "skip", "conflict") }, bytes("key"))),
};
const space = { keys: whole, liveBytes: whole, historyBytes: whole };
const real = Type.Number();
const rates = {
  readsPerSecond: real,
  writesPerSecond: real,
  eventsPerSecond: real,
  bytesPerSecond: real,
  latencyMs: Type.Optional(real),
  serverMsPerSecond: real,
  grantsPerSecond: real,
  conflictsPerSecond: real,
  history: listOf(real),
};
const sender = { protocol: text, address: text, user: Type.Optional(text), certificate: Type.Optional(text) };

export const schemas = {
  Error: open({
    error: open(
      { code: text, message: text, outcome: oneOf("not-done", "refused", "done", "unknown") },
      { oldestRevision: whole, revision: whole, branch: oneOf("then", "else") },
    ),
  }),
  // Only a new user can get a URL. A schema of its own would rename a type of the generated clients.
  Done: open({ ok: truth }, { url: text }),
  Revision: open({ revision: whole }),
  Record: open({}, record),
  RecordList: open(
    { revision: whole, records, more: truth },
    { folders: keys, next: text, nextQuery: text, count: whole },
  ),
  Deleted: open({ deleted: whole, revisions: listOf(whole) }),
  Rollback: open({ dryRun: truth, to: whole, revision: whole, ...effects }, { deletedUsers: listOf(text) }),
  Undo: open({ dryRun: truth, undone: listOf(whole), revision: whole, ...effects }),
  Changes: open({
    changes: listOf(
      open(
        {
          revision: whole,
          counts: open({ put: whole, delete: whole, expired: whole }),
          keys: listOf(open({ type: oneOf("put", "delete", "expired") }, bytes("key"))),
        },
        origin,
      ),
    ),
    more: truth,
  }),
  History: open({
    versions: listOf(open({ type: oneOf("put", "delete"), revision: whole }, { ...record, ...origin })),
    more: truth,
  }),
  ...transactionSchemas,
  TransactionResult: open({
    branch: oneOf("then", "else"),
    revision: whole,
    results: listOf(Type.Unsafe({ type: ["object", "null"] })),
  }),
  Lease: open({ id: leaseId, ttlMs: whole }, { remainingMs: whole, keyCount: whole, keys }),
  Leases: open({ leases: listOf(named("Lease")), more: truth }),
  Locks: open({
    locks: listOf(
      open(
        { holder: named("Record"), waiters: records },
        { ...bytes("name"), user: text, since: record.expires },
      ),
    ),
    more: truth,
  }),
  HeldLock: open({ fence: whole }, bytes("key")),
  Status: open(
    {
      leader: textOrNull,
      nodes: listOf(
        open(
          { address: text, reachable: truth },
          {
            error: text,
            nodeId: text,
            name: text,
            role: text,
            term: whole,
            applied: whole,
            revision: whole,
            version: text,
            conditions: listOf(
              open({ code: text, severity: text, message: text, remedy: text }, { sinceMs: whole }),
            ),
            warnings: listOf(text),
            findings: listOf(text),
          },
        ),
      ),
    },
    { self: text },
  ),
  Members: open(
    {
      clusterId: text,
      leader: textOrNull,
      members: listOf(
        open(
          { nodeId: text, address: text, role: oneOf("voter", "incoming", "outgoing", "learner") },
          { name: text, lag: whole, active: truth },
        ),
      ),
    },
    { reserved: listOf(open({ nodeId: text, address: text, role: oneOf("voter", "learner") })) },
  ),
  Figures: open(
    {
      members: whole,
      reads: whole,
      writes: whole,
      refusals: whole,
      latency: open({ boundsMs: listOf(Type.Number()), counts: listOf(whole) }),
    },
    { dataBytes: whole, keys: whole },
  ),
  Activity: open({
    members: listOf(open({ address: text }, { name: text, error: text })),
    total: open(rates),
    leases: whole,
    watches: Type.Optional(whole),
    watchHolders: Type.Optional(listOf(open({ ...sender, watches: whole }))),
    prefixes: listOf(open(rates, bytes("prefix"))),
    otherPrefixes: listOf(open(rates, bytes("prefix"))),
    keys: listOf(open({ ...rates, isCut: truth }, bytes("key"))),
    clients: listOf(open({ ...rates, ...sender })),
    slowRequests: listOf(
      open(
        {
          ...sender,
          member: text,
          timeMs: real,
          kind: text,
          requests: whole,
          bytes: whole,
          durationMs: whole,
          stages: listOf(open({ name: text, ms: whole })),
        },
        { ...bytes("prefix"), ...bytes("otherPrefix") },
      ),
    ),
  }),
  Usage: open({
    ...space,
    prefixes: listOf(open(space, bytes("prefix"))),
    omittedPrefixes: whole,
    otherPrefixes: listOf(open(space, bytes("prefix"))),
    omittedOtherPrefixes: whole,
    largestKeys: listOf(open(space, bytes("key"))),
    diskBytes: whole,
  }),
  Auth: open(
    { usersOn: truth, writesAllowed: truth },
    { user: text, isAdmin: truth, isSecure: truth, permissions: listOf(named("Permission")) },
  ),
  Login: closed({ user: text, password: text }),
  Token: open({ token: text, lifeMs: whole }),
  Users: open({
    users: listOf(
      open({ name: text, roles: listOf(text), hasPassword: truth, isRotating: Type.Optional(truth) }),
    ),
  }),
  NewUser: closed({ name: text, password: Type.Optional(text), url: Type.Optional(truth) }),
  Password: closed({ password: text }),
  OwnPassword: closed({ present: text, password: text }),
  Roles: open({ roles: listOf(open({ name: text, permissions: listOf(named("Permission")) })) }),
  NewRole: closed({ name: text }),
  Permission: closed({
    access: oneOf("read", "write", "readwrite"),
    ...bytes("key"),
    ...bytes("prefix"),
    ...bytes("start"),
    ...bytes("end"),
    all: Type.Optional(Type.Boolean({ description: "true, for all keys in a request" })),
  }),
  Version: open({ version: text, commit: text, runtime: text }),
};

export type SchemaName = keyof typeof schemas;
