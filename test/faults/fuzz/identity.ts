/** The identity file. A corrupt file must be refused without a change, and must never be read as another identity. */
import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, concatBytes } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { readU32 } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import {
  type DirectoryIdentity,
  readIdentity,
  writeIdentity,
} from "../../../src/replica/datadir/identity.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { ensure, ensureEqual, type FuzzTarget, withinMemory } from "./fuzzer.ts";
import { mutate, randomOrMutated } from "./mutate.ts";
import { encoded, randomIdentity } from "./values.ts";

const directory = "data";
const path = `${directory}/identity`;

function diskWith(content: Bytes): MemoryDisk {
  const disk = new MemoryDisk();
  disk.createFolder(directory);
  disk.open(path, "create").write(0, content);
  return disk;
}

/** Reads a file with this content. Returns undefined when it is refused with the documented error. */
function read(content: Bytes): DirectoryIdentity | undefined {
  const disk = diskWith(content);
  const steps = disk.steps;
  let identity: DirectoryIdentity | undefined;
  try {
    withinMemory(content.length, () => {
      identity = readIdentity(disk, directory);
    });
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    ensure(["CORRUPTION", "FORMAT"].includes(error.code), `an identity is refused as ${error.code}`);
    ensure(error.message.includes(directory), "a refusal names the directory");
  }
  ensure(disk.steps === steps, "reading an identity changes nothing");
  return identity;
}

function written(identity: DirectoryIdentity): Bytes {
  const disk = new MemoryDisk();
  disk.createFolder(directory);
  writeIdentity(disk, directory, identity);
  return disk.read(path) ?? new Uint8Array(0);
}

/** Returns the content with a correct checksum, so that the reader looks at the rest. */
function resealed(content: Bytes): Bytes {
  if (content.length < 9) return content;
  const body = content.subarray(0, content.length - 4);
  return concatBytes([body, encoded((writer) => writer.u32(crc32(body, readU32(content, 0))))]);
}

export const identityTarget: FuzzTarget = {
  name: "identity",
  run(prng: Prng, note) {
    const identity = randomIdentity(prng);
    const whole = written(identity);
    ensureEqual(read(whole), identity, "an identity is read as it was written");
    const damaged = randomOrMutated(prng, () => whole);
    note(damaged);
    const found = read(damaged);
    if (found !== undefined) ensureEqual(found, identity, "a corrupt identity is never another one");
    const forged = resealed(mutate(prng, whole));
    note(forged);
    const other = read(forged);
    if (other !== undefined && !JSON.stringify(other).includes("\ufffd"))
      ensureEqual(read(written(other)), other, "what is read as an identity can be written and read");
  },
};
