import { connect, createServer } from "node:http2";
import { freePorts } from "../../../support/processes/ports.ts";

/** Passes calls of gRPC on. `holds` and `cutsAnswer` choose those that never arrive, and those whose answer is lost. */
export async function startGrpcProxy(address) {
  const [port] = freePorts(1);
  const [sessions, watches] = [new Set(), []];
  const server = createServer().on("session", (near) => {
    const far = connect(`http://${address}`).on("error", () => near.destroy());
    sessions.add(near);
    near.on("error", () => {}).on("close", () => far.destroy());
    near.on("stream", (stream, headers) => {
      const path = headers[":path"];
      stream.on("error", () => {});
      proxy.paths.push(path);
      proxy.lastHeaders.set(path, headers);
      if (proxy.holds(path)) return;
      const onward = far.request({ ...headers }).on("error", () => {});
      let trailers;
      stream.pipe(onward);
      stream.on("close", () => onward.close());
      onward.on("trailers", (given) => (trailers = { ...given }));
      onward.on("response", (given) => {
        if (proxy.cutsAnswer(path)) return near.destroy();
        if (stream.destroyed) return;
        if ("grpc-status" in given) return stream.respond({ ...given }, { endStream: true });
        stream.respond({ ...given }, { waitForTrailers: true });
        if (path.endsWith("/Watch")) watches.push([onward, stream]);
        onward.pipe(stream).on("wantTrailers", () => stream.sendTrailers(trailers ?? {}));
      });
    });
  });
  const proxy = {
    url: `http://127.0.0.1:${port}`,
    paths: [],
    lastHeaders: new Map(),
    holds: (_path) => false,
    cutsAnswer: (_path) => false,
    /** Keeps the events of the open watches back. Returns a function that lets them pass. */
    delayWatches() {
      for (const [onward, stream] of watches) onward.unpipe(stream);
      return () => watches.map(([onward, stream]) => onward.pipe(stream));
    },
    async [Symbol.asyncDispose]() {
      server.close();
      for (const session of sessions) session.destroy();
    },
  };
  await new Promise((listening) => server.listen(port, "127.0.0.1", listening));
  return proxy;
}
