import { until } from "../../support/wait.ts";

export function base64(text: string): string {
  return Buffer.from(text).toBase64();
}

/** Calls a method of etcd's JSON gateway, such as "kv/put". */
export async function callGateway(url: string, method: string, body: object = {}) {
  const response = await fetch(`${url}/v3/${method}`, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${method} has failed: ${await response.text()}`);
  return response.json();
}

/** Returns the index of the leader in `urls`, once all members name it. */
export async function gatewayLeader(urls: readonly string[]): Promise<number> {
  const find = async (): Promise<number | undefined> => {
    const all = await Promise.all(urls.map((url) => callGateway(url, "maintenance/status")));
    const at = all.findIndex(({ header }) => all.every(({ leader }) => leader === header.member_id));
    return at < 0 ? undefined : at;
  };
  return until("a leader", () => find().catch(() => undefined), 60_000);
}
