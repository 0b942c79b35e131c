import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { outputOf } from "../../e2e/outside/programs.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";

export interface WrkRequest {
  readonly method: string;
  readonly path: string;
  readonly body?: string;
}

export interface WrkLoad {
  readonly url: string;
  readonly connections: number;
  /** wrk sends these in a circle. */
  readonly requests: readonly WrkRequest[];
  readonly authorization?: string | undefined;
}

export interface WrkResult {
  readonly count: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly failures: number;
}

const script = `
local requests, at = {}, 0
function init(args)
  for text in io.open(args[1]):read("*a"):gmatch("[^%z]+") do requests[#requests + 1] = text end
end
function request()
  at = at % #requests + 1
  return requests[at]
end
function done(all, latency)
  local errors = all.errors
  print(string.format('{"count":%d,"perSecond":%f,"p99Ms":%f,"failures":%d}', all.requests, all.requests * 1e6 / all.duration,
    latency:percentile(99) / 1000, errors.connect + errors.read + errors.write + errors.status + errors.timeout))
end`;

/** Prepares a load by Debian's wrk. The returned function runs it for whole seconds. */
export async function prepareWrk(load: WrkLoad): Promise<(seconds: number) => Promise<WrkResult>> {
  const { url, connections, requests, authorization } = load;
  const { root, environment } = await installDebianPackages("wrk");
  const directory = temporaryDirectory();
  const [scriptPath, requestsPath] = [join(directory, "load.lua"), join(directory, "requests")];
  const fields = `Host: ${new URL(url).host}\r\n${authorization ? `Authorization: ${authorization}\r\n` : ""}`;
  const textOf = ({ method, path, body }: WrkRequest): string =>
    `${method} ${path} HTTP/1.1\r\n${fields}${body ? `Content-Length: ${body.length}\r\n\r\n${body}` : "\r\n"}`;
  writeFileSync(scriptPath, script);
  writeFileSync(requestsPath, requests.map(textOf).join("\0"));
  return async (seconds) => {
    const flags = ["-t1", `-c${connections}`, `-d${seconds}s`, "--timeout=20s", "-s", scriptPath];
    const command = [join(root, "usr/bin/wrk"), ...flags, url, "--", requestsPath];
    return JSON.parse((await outputOf(command, { env: environment })).trim().split("\n").at(-1));
  };
}
