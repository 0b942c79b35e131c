// Runs a plan of requests with Node's client, whose nghttp2 ends the session if a window is exceeded.
import assert from "node:assert";
import { once } from "node:events";
import { connect } from "node:http2";

const { port, window, requests } = JSON.parse(process.argv[2]);
const session = connect(`http://127.0.0.1:${port}`, {
  settings: { initialWindowSize: window },
  maxSessionMemory: 1000,
  maxOutstandingSettings: 100,
});

async function ask({ bytes, echo, settings, isCancelled }, before) {
  const body = Buffer.alloc(bytes, echo);
  const stream = session.request({ ":method": "POST", "x-echo": echo }).end(body);
  const trailers = once(stream, "trailers");
  // A stream with an empty body can close before it is read, and `toArray` of Node.js 26.10 then fails.
  const closed = new Promise((resolve) => stream.on("close", resolve));
  await once(stream, "response");
  if (settings) session.settings(settings);
  if (isCancelled) return stream.destroy();
  await before;
  const chunks = [];
  stream.on("data", (chunk) => chunks.push(chunk));
  await closed;
  assert.ok(Buffer.concat(chunks).equals(body));
  assert.equal((await trailers)[0]["x-echo"], echo);
}

const eager = Promise.all(requests.filter(({ isLate }) => !isLate).map((request) => ask(request)));
await Promise.all([eager, ...requests.filter(({ isLate }) => isLate).map((request) => ask(request, eager))]);
console.log(`${requests.length} requests`);
session.destroy();
