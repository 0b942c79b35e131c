/** A receiver of OTLP over gRPC that can misbehave. test/e2e/outside/tracing.test.ts has the real one. */
import { readFileSync } from "node:fs";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { until } from "../../support/wait.ts";

/** Returns the values of a field of a protobuf message: bytes or numbers. */
function field(message, number) {
  const values = [];
  for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
    const [found, type] = reader.tag();
    if (found !== number) reader.skip(type);
    else values.push(type === WireType.Varint ? Number(reader.int64()) : Buffer.from(reader.bytes()));
  }
  return values;
}

function attributesOf(message, number) {
  const plain = ([value]) => field(value, 1)[0]?.toString() ?? field(value, 3)[0];
  return Object.fromEntries(field(message, number).map((pair) => [field(pair, 1), plain(field(pair, 2))]));
}

function spansOf(request) {
  const [group] = field(request, 1);
  return field(field(group, 2)[0], 2).map((span) => ({
    traceId: field(span, 1)[0].toString("hex"),
    traceState: field(span, 3)[0]?.toString(),
    parentId: field(span, 4)[0]?.toString("hex"),
    name: field(span, 5).toString(),
    isError: field(field(span, 15)[0], 3)[0] === 2,
    ...attributesOf(field(group, 1)[0], 1),
    ...attributesOf(span, 9),
  }));
}

export const answerWith = (response) => (call) => call.write(response, () => call.end());
export const accept = answerWith(Buffer.alloc(0));

export async function startReceiver({ port = 0, tls = undefined } = {}) {
  const server = new Server();
  const receiver = {
    port,
    requests: [],
    answer: accept,
    spans: () => receiver.requests.flatMap(spansOf),
    span: (name) => until(`the span ${name}`, () => receiver.spans().find((span) => span.name === name)),
    [Symbol.dispose]: () => server.forceShutdown(),
  };
  const handle = (call) => {
    receiver.requests.push(call.request);
    receiver.answer(call);
  };
  const path = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
  server.register(path, handle, Buffer.from, Buffer.from, "serverStream");
  const pair = tls && { cert_chain: readFileSync(tls.cert), private_key: readFileSync(tls.key) };
  const security = pair ? ServerCredentials.createSsl(null, [pair]) : ServerCredentials.createInsecure();
  receiver.port = await new Promise((resolve, reject) =>
    server.bindAsync(`127.0.0.1:${port}`, security, (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  return receiver;
}
