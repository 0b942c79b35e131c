import type { WatchUpdate } from "../../../client/kv-client.ts";
import { type Bytes, toUtf8 } from "../../../lib/bytes.ts";
import { eventJson } from "../../json/records.ts";
import { asOneLine, isOnePiece, jsonLineStream } from "./large-json.ts";
import type { ApiCall } from "./route.ts";

/** A batch is written once it has this many characters. */
const batchLength = 32 * 1024;

/** The bytes of each update that has one event and was written alone. All streams that send that update share them. */
const encoded = new WeakMap<WatchUpdate, Bytes>();

/** Joins the server-sent events of a watch, because a chunk for each costs both sides more than the event itself. */
export class EventBatch {
  readonly #call: ApiCall;
  readonly #write: (bytes: Bytes) => Promise<void>;
  #text = "";

  constructor(call: ApiCall, write: (bytes: Bytes) => Promise<void>) {
    this.#call = call;
    this.#write = write;
  }

  addText(text: string): void {
    this.#text += text;
  }

  /** Adds one event of an update. `isLast` says that no further update waits. The caller must await a returned write. */
  add(update: WatchUpdate, at: number, isLast: boolean): Promise<void> | undefined {
    const { revision, events } = update;
    const isAlone = isLast && events.length === 1 && this.#text === "";
    const shared = isAlone ? encoded.get(update) : undefined;
    if (shared !== undefined) return this.#write(shared);
    const json = eventJson(events[at]!);
    this.#text += `id: ${at === events.length - 1 ? revision : `${revision}.${at + 1}`}\ndata: `;
    if (!isOnePiece(json)) return this.#writeInPieces(json);
    this.#text += `${JSON.stringify(json)}\n\n`;
    if (!isAlone) return this.#text.length < batchLength ? undefined : this.flush();
    const bytes = this.#take();
    encoded.set(update, bytes);
    return this.#write(bytes);
  }

  flush(): Promise<void> | undefined {
    return this.#text === "" ? undefined : this.#write(this.#take());
  }

  async #writeInPieces(json: object): Promise<void> {
    await this.flush();
    await jsonLineStream(this.#call, json)(this.#write);
    await this.#write(toUtf8("\n"));
  }

  #take(): Bytes {
    const bytes = toUtf8(asOneLine(this.#text));
    this.#text = "";
    return bytes;
  }
}
