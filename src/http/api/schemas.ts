/** The JSON schemas of the bodies of requests and responses, for the OpenAPI document. */

type Properties = Readonly<Record<string, object>>;

const text = { type: "string" };
const whole = { type: "integer", minimum: 0 };
const truth = { type: "boolean" };
const leaseId = { type: "string", pattern: "^[0-9a-f]{16}$" };
const duration = { type: "string", pattern: "^[0-9]{1,12}(\\.[0-9]+)?(ms|s|m|h|d)$" };

export function named(name: string): object {
  return { $ref: `#/components/schemas/${name}` };
}

function listOf(items: object): object {
  return { type: "array", items };
}

function oneOf(...words: string[]): object {
  return { type: "string", enum: words };
}

/** Returns the schema of a response object. It allows unknown fields, because later versions may add some. */
function open(required: Properties, optional: Properties = {}): object {
  return { type: "object", required: Object.keys(required), properties: { ...required, ...optional } };
}

/** Returns the schema of a request object. It forbids unknown fields. */
function closed(required: Properties, optional: Properties = {}): object {
  return { ...open(required, optional), additionalProperties: false };
}

/** Returns the two alternative fields for a byte string, such as `key` for UTF-8 text and `keyBase64` for other bytes. */
function bytes(name: string): Properties {
  return { [name]: text, [`${name}Base64`]: { type: "string", format: "byte" } };
}

function givenBytes(name: string): Properties {
  return { ...bytes(name), [`${name}Hex`]: { type: "string", pattern: "^([0-9a-fA-F]{2})*$" } };
}

const key = givenBytes("key");
const range = { ...givenBytes("prefix"), ...givenBytes("start"), ...givenBytes("end") };
const operator = oneOf("=", "!=", "<", ">");
const branches = Object.fromEntries([
  ["if", listOf(named("Condition"))],
  ...["then", "else"].map((name) => [name, listOf(named("Operation"))]),
]);
const record = {
  ...bytes("key"),
  ...bytes("value"),
  created: whole,
  modified: whole,
  count: whole,
  lease: leaseId,
  expires: { type: "string", format: "date-time" },
};
const records = listOf(named("Record"));
const keys = listOf(open({}, bytes("key")));

export const schemas = {
  Error: open({
    error: open(
      { code: text, message: text, outcome: oneOf("not-done", "refused", "done", "unknown") },
      { oldestRevision: whole, revision: whole, branch: oneOf("then", "else") },
    ),
  }),
  Done: open({ ok: truth }),
  Revision: open({ revision: whole }),
  Record: open({}, record),
  List: open({ revision: whole, records, more: truth }, { folders: keys, next: text, nextQuery: text }),
  History: open({
    versions: listOf(open({ type: oneOf("put", "delete"), revision: whole }, record)),
    more: truth,
  }),
  Transaction: closed({}, branches),
  Condition: {
    anyOf: [
      closed({ type: oneOf("exists", "missing") }, { ...key, ...range }),
      closed({ type: oneOf("value"), operator }, { ...key, ...range, ...givenBytes("operand") }),
      closed({ type: oneOf("created", "modified", "count"), operator, operand: whole }, { ...key, ...range }),
      closed(
        { type: oneOf("lease"), operator, operand: { anyOf: [leaseId, { const: 0 }] } },
        { ...key, ...range },
      ),
    ],
  },
  Operation: {
    anyOf: [
      closed({ type: oneOf("get", "persist") }, key),
      closed({ type: oneOf("list") }, { ...range, keys: truth, count: truth, limit: whole }),
      closed({ type: oneOf("put") }, { ...key, ...givenBytes("value"), ttl: duration, lease: leaseId }),
      closed({ type: oneOf("expire"), ttl: duration }, key),
      closed({ type: oneOf("delete") }, { ...key, ...givenBytes("prefix"), all: truth }),
      closed({ type: oneOf("increment") }, { ...key, by: { type: "integer", format: "int64" } }),
      closed({ type: oneOf("txn") }, branches),
    ],
  },
  TransactionResult: open({
    branch: oneOf("then", "else"),
    revision: whole,
    results: listOf({ type: ["object", "null"] }),
  }),
  Lease: open({ id: leaseId, ttlMs: whole }, { remainingMs: whole, keyCount: whole, keys }),
  Leases: open({ leases: listOf(named("Lease")), more: truth }),
  Locks: open({
    locks: listOf(open({ holder: named("Record"), waiters: records }, bytes("name"))),
    more: truth,
  }),
  Status: open(
    {
      leader: { type: ["string", "null"] },
      nodes: listOf(
        open(
          { address: text, reachable: truth },
          { error: text, nodeId: text, name: text, role: text, term: whole, applied: whole, revision: whole },
        ),
      ),
    },
    { self: text },
  ),
  Members: open({
    clusterId: text,
    leader: { type: ["string", "null"] },
    members: listOf(
      open(
        { nodeId: text, address: text, role: oneOf("voter", "incoming", "outgoing", "learner") },
        { name: text, lag: whole, active: truth },
      ),
    ),
  }),
  Figures: open({
    ...{ members: whole, reads: whole, writes: whole, refusals: whole },
    latency: open({ boundsMs: listOf({ type: "number" }), counts: listOf(whole) }),
  }),
  Auth: open({ usersOn: truth, writesAllowed: truth }, { user: text }),
  Login: closed({ user: text, password: text }),
  Token: open({ token: text, lifeMs: whole }),
  Users: open({ users: listOf(open({ name: text, roles: listOf(text), hasPassword: truth })) }),
  NewUser: closed({ name: text }, { password: text }),
  Password: closed({ password: text }),
  Roles: open({ roles: listOf(open({ name: text, permissions: listOf(named("Permission")) })) }),
  NewRole: closed({ name: text }),
  Permission: closed(
    { access: oneOf("read", "write", "readwrite") },
    { ...bytes("key"), ...bytes("prefix"), ...bytes("start"), ...bytes("end") },
  ),
  Version: open({ version: text, commit: text, runtime: text }),
};

export type SchemaName = keyof typeof schemas;
