import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { SimProcess } from "./sim-process.ts";

export const httpPort = 8001;

/** Sends one put with an idempotency key. `done` gets the status and the body, or nothing if the connection breaks. */
export function sendPut({ clock, net }, host: string, { key, value }, done): () => void {
  const head = `PUT /v1/kv/${key} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nIdempotency-Key: ${value}\r\n`;
  let unsent = Buffer.from(`${head}Content-Length: ${value.length}\r\n\r\n${value}`);
  let [socket, received, isOver] = [undefined, "", false];
  const end = () => {
    if (isOver) return;
    isOver = true;
    socket?.terminate();
    const [, status, body] = /^HTTP\/1.1 (\d+) .*\r\n\r\n(\{.*\})\n?$/s.exec(received) ?? [];
    done(status && { status: Number(status), body });
  };
  const drain = () => {
    if (isOver) socket.terminate();
    else if (unsent.length > 0) unsent = unsent.subarray(Math.max(0, socket.write(unsent)));
  };
  const data = (bytes) => {
    received += Buffer.from(bytes).toString();
  };
  const opened = (given) => {
    socket = given;
    clock.soon(drain);
    return { data, drain, ended: end, closed: end };
  };
  net.connect(host, httpPort, opened, end);
  return end;
}

/**
 * A client of the HTTP API that repeats each put with its idempotency key, at any member, until it has an answer. At
 * random it hangs up early, or repeats a put that has succeeded. `StateChecker` finds a put that is applied twice.
 */
export class SimHttpClient {
  active = 0;
  readonly counts = { httpRepeats: 0 };
  readonly #world;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  #isStopped = false;

  constructor(world, prng: Prng) {
    [this.#world, this.#prng] = [world, prng];
    this.#process = new SimProcess(world.timeline, { name: "w1" });
  }

  start(): void {
    this.active = 1;
    this.#process.soon(() => void this.#run().catch((error) => this.#world.loop.fail(error.message)));
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run() {
    const { timeline, history, keys } = this.#world;
    for (let number = 1; number <= 30 && !this.#isStopped; number++) {
      const put = { operation: "put", key: `k${this.#prng.int(1, keys)}`, value: `w1.${number}` };
      const start = timeline.stamp();
      const first = await this.#untilAnswered(put);
      history.push({ ...put, client: "w1", start, end: timeline.stamp(), outcome: first ? "ok" : "unknown" });
      await this.#sleep(this.#prng.pick([0, 5, 300, 1000]));
      const again = first && this.#prng.chance(1, 2) && (await this.#untilAnswered(put));
      if (!again) continue;
      assert(again === first, `the repeat of ${put.value} gets the first answer ${first}: found ${again}`);
      this.counts.httpRepeats++;
    }
    this.active = 0;
  }

  async #untilAnswered(put) {
    const { net, machines, slownessMs, trace } = this.#world;
    const env = { clock: this.#process, net: net.of(this.#process, this.#process.name) };
    for (let left = 8; left > 0 && !this.#isStopped; left--, await this.#sleep(100)) {
      const { promise, resolve } = Promise.withResolvers();
      const hangUp = sendPut(env, this.#prng.pick(machines).host, put, resolve);
      const timer = this.#process.after(
        this.#prng.chance(1, 4) ? this.#prng.int(0, 20) : 1500 + slownessMs,
        hangUp,
      );
      const answer = await promise;
      timer.cancel();
      trace.add(() => `w1 put ${put.value} ${answer?.status}`);
      assert(answer?.status !== 422, `the key of ${put.value} is not taken for another request`);
      if (answer?.status < 300) return `${answer.status} ${answer.body}`;
    }
    return undefined;
  }

  #sleep(ms: number) {
    return new Promise((resume) => this.#process.after(ms, resume));
  }
}
