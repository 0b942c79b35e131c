import type { Logger, ServerConfig } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { DecodeError } from "../../lib/codec.ts";
import { openImportProbes } from "../../protocols/etcd/import-probes.ts";
import type { NodeId } from "../../raft/types.ts";
import { frameKind } from "../../rpc/frame.ts";
import { noId } from "../../rpc/hello.ts";
import { refuse } from "../../rpc/listener.ts";
import { method } from "../../rpc/method.ts";
import { supportedLevel } from "../../wire/feature-level.ts";
import type { ReadFile } from "../security/cluster-key-files.ts";
import { ServerSecurity } from "../security/server-security.ts";
import { ServerPorts } from "../server-ports.ts";
import { formatServer } from "./formation-answers.ts";
import { type FormReply, sendFormReply } from "./formation-messages.ts";

interface Preparing {
  readonly env: Env;
  readonly config: ServerConfig;
  readonly log: Logger;
  readonly readFile?: ReadFile;
}

/**
 * Runs `work`, which prepares the data directory and may take minutes. Meanwhile, answers health probes and formation
 * requests. Otherwise a majority of empty servers would assume that this one has no data, and form a cluster without it.
 */
export async function whileAnswering<Result>(
  preparing: Preparing,
  work: () => Promise<Result>,
): Promise<Result> {
  const { env, config, log } = preparing;
  await using open = new AsyncDisposableStack();
  open.adopt(config.metrics && openImportProbes(env, config.metrics, log), (probes) => probes?.close());
  open.adopt(openPorts(preparing, await securityOf(preparing)), (ports) => ports.close());
  return await work();
}

async function securityOf({ env, config, readFile }: Preparing): Promise<ServerSecurity> {
  const { tls, ...forPeers } = config;
  const { peerTls, servers, me } = config;
  // A restored directory has no self-signed certificates yet.
  if (peerTls?.selfSignedMs !== undefined) {
    const { keepSelfSigned } = await import("../../env/crypto/self-signed.ts");
    await keepSelfSigned(
      peerTls,
      [...new Set([servers[me]!.host, "localhost", "127.0.0.1"])],
      peerTls.selfSignedMs,
    );
  }
  return new ServerSecurity(env, tls?.selfSignedMs === undefined ? config : forPeers, () => {}, readFile);
}

function openPorts({ env, config, log }: Preparing, security: ServerSecurity): ServerPorts {
  const ids = { clusterId: noId, nodeId: noId as NodeId };
  const text = `${formatServer(config.servers[config.me]!)} has data, and is still preparing it`;
  const reply: FormReply = {
    ...ids,
    place: config.me,
    backup: "",
    state: "alone",
    stance: "importing",
    accepted: false,
    text,
    level: supportedLevel,
  };
  return new ServerPorts(
    { env, config, security, memberCount: () => 0, openRequestsMax: () => 1 },
    {
      greet: (hello, connection) => {
        const distrust = security.problemOf(connection, hello);
        if (distrust !== undefined) return refuse("credentials", distrust);
        return hello.purpose === "form"
          ? { ...ids, keyBytesMax: 0, valueBytesMax: 0, leader: "" }
          : refuse("state", text);
      },
      frame: (connection, frame) => {
        if (frame.kind !== frameKind.request || frame.method !== method.form)
          throw new DecodeError("a connection for the cluster's bootstrap got a frame of another protocol");
        sendFormReply(connection, frame, reply);
      },
      closed: () => {},
      log: (line) => log("debug", line),
    },
  ).open();
}
