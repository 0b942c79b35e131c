import { toUtf8 } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { DecodeError } from "../lib/codec.ts";

/**
 * Identifies who wrote an automatic backup, full or incremental, from feature level 8 on. A cluster on a copy of another's
 * disks has the same ids and makes the same file names, so only the writer tells their files apart.
 */
export interface Writer {
  /** A random id, which the cluster committed to its log before the file was written. */
  readonly id: string;
  /** The place of `id` among all ids that the cluster has committed, from 1. */
  readonly number: number;
  /** The name of the machine, and the address of the server. */
  readonly host: string;
  /** Only in a full backup: the ids just before `id`, the oldest first. */
  readonly earlier?: readonly string[];
  /** Only in a full backup: the `clusterKeyOf` of each incarnation from which this one has forked, the oldest first. */
  readonly parents?: readonly string[];
  /** Only in a full backup: the writer ids that the cluster had committed when it last forked into a new incarnation. */
  readonly atFork?: WriterList | undefined;
  /** Only in a full backup: the cluster's incarnation. The file's name has it too, but the file may be renamed. */
  readonly incarnation?: string | undefined;
}

/** The most recent writer ids that a cluster has committed. */
export type WriterList = Pick<Writer, "id" | "number" | "earlier">;

/** Returns JSON behind its CRC-32. The checksum of a backup covers only its state. */
export function encodeWriter(writer: Writer): string {
  const json = JSON.stringify(writer);
  return `${crc32(toUtf8(json))} ${json}`;
}

/** The reverse of `encodeWriter`. Throws DecodeError. */
export function decodeWriter(text: string): Writer {
  const [, checksum, json = ""] = /^(\d+) (\{.*)$/s.exec(text) ?? [];
  const writer = Number(checksum) === crc32(toUtf8(json)) ? parsed(json) : {};
  const { host, parents = [], incarnation = "", atFork = writer } = writer;
  if (isWriterList(writer) && isWriterList(atFork) && areTexts([host, incarnation]) && areTexts(parents))
    return writer as Writer;
  throw new DecodeError("the record of which server wrote the backup is corrupt");
}

/** Whether the cluster of `later` has committed the id of `writer`. Undefined if `later` cannot tell. */
export function hasCommitted(later: WriterList, writer: Writer): boolean | undefined {
  const id = [...(later.earlier ?? []), later.id].at(writer.number - later.number - 1);
  return writer.number > later.number || id === undefined ? undefined : id === writer.id;
}

function parsed(json: string): Partial<Writer> {
  try {
    return JSON.parse(json);
  } catch {
    return {};
  }
}

function isWriterList(list: Partial<WriterList> | null): boolean {
  return areTexts([list?.id]) && Number.isSafeInteger(list?.number) && areTexts(list?.earlier ?? []);
}

function areTexts(list: unknown): boolean {
  return Array.isArray(list) && list.every((each) => typeof each === "string");
}
