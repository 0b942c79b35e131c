/** Reads the server-sent events of a watch. The browser's EventSource cannot send the header with the token. */
import { queryOf, type Scope } from "./access/scope.ts";
import { ApiError, isOutage, noteDenial, request } from "./api.ts";

export interface KeyEvent {
  readonly type: "put" | "delete" | "expired";
  readonly revision: number;
}

/** The place at which a watch continues after a pause or a lost connection. */
export interface Position {
  lastId?: string;
  /** A revision from about the time at which the watch was opened. It begins there if its first connection fails. */
  openedAt?: number | undefined;
  attempts?: number;
  /** The id after which the watch has begun, if that was not with its first connection. */
  lateStart?: string | undefined;
}

interface Listener {
  events(events: KeyEvent[]): void;
  connected(isConnected: boolean): void;
  /** Says why the watch cannot connect, or with undefined that it can again. It keeps trying. */
  delayed(cause: Error | undefined): void;
}

const reconnectMs = 1_000;
/** The server sends an event at least each 15 seconds. After this time without one, the connection counts as lost. */
const silenceMsMax = 35_000;

/**
 * Reports the changes of a scope until `signal` aborts. When a stream ends, a new one continues it.
 * Rejects when kvraft itself refuses a new stream, for example because the history no longer has the next change.
 */
export async function watchScope(
  scope: Scope,
  position: Position,
  signal: AbortSignal,
  listener: Listener,
): Promise<void> {
  const query = queryOf(scope);
  while (!signal.aborted) {
    const silence = new AbortController();
    let timer: number | undefined;
    const heard = () => {
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), silenceMsMax);
    };
    heard();
    try {
      position.attempts = (position.attempts ?? 0) + 1;
      const after = position.lastId ?? (position.attempts > 1 ? position.openedAt : undefined);
      const headers = after === undefined ? {} : { "Last-Event-ID": `${after}` };
      const response = await request("GET", "watch", {
        query,
        headers,
        signal: AbortSignal.any([signal, silence.signal]),
      });
      listener.connected(true);
      listener.delayed(undefined);
      await readEvents(response, position, listener, heard);
    } catch (error) {
      if (signal.aborted) return;
      if (isOutage(error)) listener.delayed(error as Error);
      else if (error instanceof ApiError) throw error;
    } finally {
      clearTimeout(timer);
    }
    listener.connected(false);
    await new Promise((resolve) => setTimeout(resolve, reconnectMs));
  }
}

async function readEvents(
  response: Response,
  position: Position,
  listener: Listener,
  heard: () => void,
): Promise<void> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    heard();
    const blocks = (rest + chunk.value).split("\n\n");
    rest = blocks.pop()!;
    const messages = blocks.map((block) =>
      Object.fromEntries(block.split("\n").map((line) => line.split(/: (.*)/s))),
    );
    listener.events(messages.filter(({ event, data }) => data && !event).map(({ data }) => JSON.parse(data)));
    if (position.lastId === undefined && position.attempts! > 1)
      position.lateStart = messages.find(({ id }) => id)?.id;
    position.lastId = messages.findLast(({ id }) => id)?.id ?? position.lastId;
    const { error } = JSON.parse(messages.find(({ event }) => event === "failure")?.data ?? "{}");
    // A halted standby would accept a new stream for its history, and end it again.
    if (error?.code === "ErrStandby") throw new ApiError(421, error.message, error.code);
    if (error?.code === "ErrPermission") {
      noteDenial();
      throw new ApiError(403, error.message, error.code);
    }
  }
}
