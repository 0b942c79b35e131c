import { afterAll, expect, test } from "bun:test";
import { DATA, frame, framed, greeting, HEADERS, requestBlock } from "../../support/http2-frames.ts";
import { administrator } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs } from "../../support/wait.ts";
import { requestFrames } from "../../unit/protocols/http/raw-http2.ts";
import { pathOf } from "../etcd/clients.ts";
import { asRoot, etcdClientOf, patiently, started } from "./main-port-cluster.ts";
import { askHttp1, askLikeHttp1, open } from "./main-port-stranger.ts";

afterAll(cleanUp);

test.each(["HTTP/1.1", "HTTP/2"])(
  "at 1,024 descriptors, a crowd on %s keeps out neither a member nor an administrator",
  async (version) => {
    const isHttp2 = version === "HTTP/2";
    const ask = isHttp2 ? askLikeHttp1 : askHttp1;
    const wrapper = ["sh", "-c", 'ulimit -n 1024; exec "$@"', "sh"];
    // Members share the main port with the crowd.
    await using cluster = await started({ nodes: 3, wrapper, sharesPort: true });
    const leader = await cluster.pinLeader();
    const port = cluster.ports[leader];
    const metrics = (await askHttp1(port, {}, "GET /metrics", asRoot)).body;
    expect(Number(/^kvraft_client_connections_max (\d+)/m.exec(metrics)[1])).toBeGreaterThan(580);
    const { token } = JSON.parse(
      (await askHttp1(port, {}, "POST /v1/login", { body: JSON.stringify(administrator) })).body,
    );
    const sockets = [];
    const answers = [];
    const crowd = async (count, bytes, awaited = "data") => {
      for (let done = 0; done < count; done += 50)
        await Promise.all(
          Array.from({ length: 50 }, () => {
            const socket = open(port, {}).on("error", () => {});
            sockets.push(socket.on("data", (answer) => answers.push(answer.toString())));
            socket.write(bytes);
            return new Promise((resolve) => socket.on(awaited, resolve).on("close", resolve));
          }),
        );
    };
    const admitsMemberAndAdministrator = async () => {
      await cluster.kill9(2);
      cluster.restart(2);
      expect((await cluster.cli(["-e", cluster.address(leader), "put", "a", "1", patiently])).stdout).toBe(
        "OK\n",
      );
      await cluster.awaitCaughtUp(2, hangMs);
    };
    // gRPC's health watch needs no login, and a call needs no request to begin.
    const call = (path, headers, ...more) =>
      Buffer.concat([greeting, frame(HEADERS, 4, 1, requestBlock(path, headers)), ...more]);
    for (const bytes of ["", "GET /"]) await crowd(500, bytes, "secureConnect");
    await admitsMemberAndAdministrator();
    await crowd(500, call("/grpc.health.v1.Health/Watch", {}, frame(DATA, 1, 1, framed(Buffer.alloc(0)))));
    await crowd(500, call(pathOf("Range"), { token: "none" }));
    // A call that needs no login, and a stream that never ends.
    const health = frame(DATA, 1, 1, framed(Buffer.alloc(0)));
    if (isHttp2)
      await crowd(1000, call("/grpc.health.v1.Health/Watch", {}, health, requestFrames(3, "GET /version")));
    await admitsMemberAndAdministrator();
    expect((await ask(port, {}, "GET /v1/kv/a", asRoot)).body).toBe("1");
    using client = await etcdClientOf(cluster, leader);
    await client.watch({ key: "a" });

    const [line, Authorization] = ["GET /v1/watch?prefix=a", `Bearer ${token}`];
    await crowd(
      500,
      isHttp2
        ? Buffer.concat([greeting, requestFrames(1, line, { Authorization })])
        : `${line} HTTP/1.1\r\nHost: a\r\nAuthorization: ${Authorization}\r\n\r\n`,
    );
    await admitsMemberAndAdministrator();
    expect((await ask(port, {}, "GET /readyz")).status).toBe(200);
    expect(answers.some((answer) => answer.includes("connections have open calls"))).toBe(true);
    expect(cluster.logOf(leader)).not.toContain("EMFILE");
    for (const socket of sockets) socket.destroy();
  },
  240_000,
);
