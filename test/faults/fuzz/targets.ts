import { clientTarget } from "./client.ts";
import { codecTarget } from "./codec.ts";
import { argumentsTarget, historyTarget, promptTarget, quotingTarget, wordsTarget } from "./command-line.ts";
import { configTarget } from "./config.ts";
import { connectionTarget } from "./connection.ts";
import { entriesTarget } from "./entries.ts";
import { etcdSnapshotTarget } from "./etcd-snapshot.ts";
import { firstBytesTarget } from "./first-bytes.ts";
import { followTarget } from "./follow.ts";
import { framesTarget } from "./frames.ts";
import type { FuzzTarget } from "./fuzzer.ts";
import { httpHeadTarget } from "./http-head.ts";
import { http2Target } from "./http2.ts";
import { identityTarget } from "./identity.ts";
import { impostorTarget } from "./impostor.ts";
import { incrementTarget } from "./increment.ts";
import { kubernetesTarget } from "./kubernetes.ts";
import { messagesTarget } from "./messages.ts";
import { raftLogTarget } from "./raft-log.ts";
import { sqliteTarget, storeTarget } from "./store.ts";
import { tableBlocksTarget } from "./table-blocks.ts";
import { tlsPortTarget } from "./tls-port.ts";
import { writeAheadLogTarget } from "./write-ahead-log.ts";

/** The targets for all code that reads data from outside. */
export const targets: readonly FuzzTarget[] = [
  codecTarget,
  framesTarget,
  messagesTarget,
  connectionTarget,
  clientTarget,
  impostorTarget,
  entriesTarget,
  tlsPortTarget,
  firstBytesTarget,
  identityTarget,
  raftLogTarget,
  writeAheadLogTarget,
  storeTarget,
  sqliteTarget,
  tableBlocksTarget,
  etcdSnapshotTarget,
  incrementTarget,
  followTarget,
  http2Target,
  kubernetesTarget,
  configTarget,
  httpHeadTarget,
  quotingTarget,
  wordsTarget,
  argumentsTarget,
  promptTarget,
  historyTarget,
];
