/** Servers in this process, on real ports, and the dials that tests try on them. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import type { TlsOptions } from "../../../src/client/client-options.ts";
import { credentialsOf } from "../../../src/client/client-tls.ts";
import { type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { realClientEnv } from "../../../src/env/client-env.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { withCredentials } from "../../../src/rpc/dial-credentials.ts";
import { type Hello, makeHello, noId } from "../../../src/rpc/hello.ts";
import { connectAll } from "../../../src/rpc/try-connect.ts";
import { KVServer } from "../../../src/server/kv-server.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { until } from "../../support/wait.ts";

export const host = "127.0.0.1";

export interface Running {
  readonly server: KVServer;
  readonly config: ServerConfig;
  readonly port: number;
  readonly peerPort: number;
  readonly lines: string[];
  /** Waits for a line of the log that has this text. */
  logs(text: string): Promise<string>;
}

/** Returns an entry of the setting `servers` with free ports. */
export function listed(name?: string) {
  const [port, peerPort] = freePorts(2);
  return { ip: host, port: port!, peerPort: peerPort!, name };
}

export class Stage {
  readonly directory = mkdtempSync(`${tmpdir()}/kvraft-tls-`);
  readonly #servers: KVServer[] = [];
  readonly #clients: { close(): Promise<void> }[] = [];

  /** Starts a server with the settings of a configuration file. By default it is the only one of its cluster. */
  start(settings: Record<string, unknown>, joinPort?: number): Running {
    const dataDir = `${this.directory}/data${this.#servers.length}`;
    const { config } = parseServerConfig(
      JSON.stringify({ me: 0, servers: [listed()], dataDir, ...settings }),
      "test.yml",
    );
    const lines: string[] = [];
    const join = joinPort === undefined ? {} : { join: { host, port: joinPort } };
    const server = KVServer.start(config, { log: (_, line) => lines.push(line), ...join });
    this.#servers.push(server);
    const { port, peerPort = port } = server.address;
    const logs = (text: string) =>
      until(
        `the log has "${text}"`,
        () => lines.find((line) => line.includes(text)),
        20_000,
        () => lines.join("\n"),
      );
    return { server, config, port, peerPort, lines, logs };
  }

  client(port: number, tls?: TlsOptions): KVClient {
    const client = makeKVClient(`${host}:${port}`, { tls, timeoutMs: 30_000 });
    this.#clients.push(client);
    return client;
  }

  /** Dials once, by default as a client. Returns the connection, or why there is none. */
  async dial(port: number, tls?: TlsOptions, fields: Partial<Hello> = {}): Promise<ClientEnd | string> {
    const { clock, net } = realClientEnv();
    const hello = makeHello({
      clusterId: noId,
      nodeId: noId,
      role: "client",
      purpose: "client",
      level: supportedLevel,
      ...fields,
    });
    const env = { clock, net: withCredentials(net, tls && credentialsOf(tls)) };
    const result = await connectAll(env, { host, port }, hello, 30_000);
    if (!result.ok) return result.text;
    this.#clients.push(result.end);
    return result.end;
  }

  /** Like `dial`, but throws if there is no connection. */
  async connect(...dial: Parameters<Stage["dial"]>): Promise<ClientEnd> {
    const end = await this.dial(...dial);
    if (end instanceof ClientEnd) return end;
    throw new Error(end);
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await Promise.all(this.#servers.map((server) => server.stop()));
    rmSync(this.directory, { recursive: true, force: true });
  }
}
