import { expect } from "bun:test";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import type { Credential } from "../../../src/api/calls/users.ts";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { mayForward } from "../../../src/rpc/request.ts";
import { encodeCommand, usersCommand } from "../../../src/wire/command.ts";
import { nobody, type SessionStamp } from "../../../src/wire/command-head.ts";
import { type KeyRange, rangeOfPrefix } from "../../../src/wire/key-range.ts";
import type { PutOperation, Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import type { Access, UserChange } from "../../../src/wire/users/user-change.ts";
import { encoded } from "../../faults/fuzz/values.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { RawClient, type RawReply } from "../service/raw-client.ts";

export const prefix = (text: string) => rangeOfPrefix(toUtf8(text));
export const range = (start: string, end?: string): KeyRange => ({
  start: toUtf8(start),
  end: end === undefined ? undefined : toUtf8(end),
});
export const passwordOf = (user: string, password = `secret of ${user}`): Credential => ({
  type: "password",
  user,
  password,
});

export function put(key: string, more: Partial<PutOperation> = {}): TxnOperation {
  return { type: "put", key: toUtf8(key), value: toUtf8("value"), returnsPrevious: false, ...more };
}

export function transactionOf(parts: Partial<Transaction> | TxnOperation[]): Transaction {
  const given = Array.isArray(parts) ? { ifTrue: parts } : parts;
  return { continuesAfterFailure: false, comparisons: [], ifTrue: [], ifFalse: [], ...given };
}

export function commandOf(parts: Partial<Transaction> | TxnOperation[], session?: SessionStamp): Bytes {
  const transaction = transactionOf(parts);
  return encoded((writer) =>
    encodeCommand(writer, { type: "transaction", timeMs: 0, session, ...nobody, transaction }),
  );
}

/** Whole servers in virtual time, with users on. Its raw clients send single requests, and never retry or log in again. */
export class UsersStage {
  readonly world: World;
  /** A connection of the administrator "root". */
  root!: RawClient;

  constructor(count = 3, seed = 1) {
    this.world = new World(count, seed);
  }

  async start(config: Partial<ServerConfig> = {}): Promise<this> {
    for (const machine of this.world.machines) machine.start(config);
    await this.elected();
    this.root = this.stranger();
    await this.change(
      { type: "add-user", user: "root", hash: quickHash("secret of root") },
      { type: "grant-role", user: "root", role: "admin" },
      { type: "enable" },
    );
    await this.world.run(120);
    this.root = await this.as("root");
    return this;
  }

  elected(): Promise<void> {
    return this.world.until(() => this.world.leader !== undefined, "a server leads");
  }

  get follower(): Machine {
    return this.world.machines.find((machine) => machine !== this.world.leader)!;
  }

  stranger(machine = this.world.leader!): RawClient {
    return new RawClient(this.world, machine);
  }

  /** The client library, for watches and snapshots. */
  library(user: string, { address } = this.world.leader!): KVClient {
    return new KVClient(clientEndsOf([address], this.world), {
      env: this.world,
      user,
      password: `secret of ${user}`,
    });
  }

  async answered(reply: RawReply): Promise<RawReply> {
    await this.world.until(() => reply.status !== undefined, "the reply has come");
    return reply;
  }

  async status(reply: RawReply): Promise<RawReply["status"]> {
    return (await this.answered(reply)).status;
  }

  /** Runs a transaction, and returns its status. */
  run(client: RawClient, parts: Partial<Transaction> | TxnOperation[]): Promise<RawReply["status"]> {
    return this.status(client.propose(commandOf(parts), mayForward));
  }

  login(credential: Credential, client = this.stranger()): RawReply {
    return client.call(method.login, 5000, (body) => adminCalls.login.request.write(body, credential));
  }

  async tokenOf(user: string): Promise<Credential & { type: "token" }> {
    const { payload } = await this.answered(this.login(passwordOf(user)));
    return { type: "token", token: adminCalls.login.response.read(new ByteReader(payload)).token };
  }

  /** Returns a new connection on which a user has logged in. */
  async as(who: string | Credential, machine?: Machine): Promise<RawClient> {
    const client = this.stranger(machine);
    const reply = await this.answered(this.login(typeof who === "string" ? passwordOf(who) : who, client));
    expect(reply).toMatchObject({ status: "OK", text: "" });
    return client;
  }

  async change(...changes: UserChange[]): Promise<void> {
    const replies = changes.map((change) => this.root.propose(usersCommand(change), mayForward));
    for (const reply of replies) expect(await this.status(reply)).toBe("OK");
  }

  /** Adds a user, and a role of the same name with these permissions. Returns a connection of the user. */
  async add(name: string, ...permissions: [Access, KeyRange][]): Promise<RawClient> {
    await this.change(
      { type: "add-user", user: name, hash: quickHash(`secret of ${name}`) },
      { type: "add-role", role: name },
      { type: "grant-role", user: name, role: name },
      ...permissions.map(
        ([access, range]) => ({ type: "grant-permission", role: name, access, range }) as const,
      ),
    );
    return this.as(name);
  }
}
