import { parseListenUrl } from "../../address/listen-url.ts";
import { BunNet } from "../../env/net/bun-net.ts";
import { boundHost } from "./cluster-flags.ts";
import { type EtcdFlagName, GivenFlags } from "./given-flags.ts";

/** For each flag of listeners, the flags that advertise them. */
const advertisers: ReadonlyMap<EtcdFlagName, readonly EtcdFlagName[]> = new Map([
  ["listen-client-urls", ["advertise-client-urls"]],
  ["listen-client-http-urls", []],
  ["listen-metrics-urls", []],
  ["listen-peer-urls", ["initial-advertise-peer-urls", "initial-cluster"]],
]);
const portZero = /(?<=(?:^|=)https?:.*):0\/?$/i;

/** Replaces port 0 by free ports before the server starts, because a member must know the addresses that it advertises. */
export class ChosenPorts {
  /** The chosen ports, by flag name and URL. They are kept so that a configuration reload gets the same ports. */
  readonly #ports = new Map<string, number>();

  async fillIn(flags: GivenFlags): Promise<GivenFlags> {
    const net = new BunNet();
    const unchosen = [...advertisers.keys()].flatMap((name) =>
      (flags.list(name) ?? []).filter((url) => portZero.test(url) && !this.#ports.has(name + url)),
    );
    await net.ownNames.lookUp(
      [],
      unchosen.flatMap((url) => boundHostOf(url) ?? []),
    );
    using held = new DisposableStack();
    const values = new Map(flags.values);
    const replace = (name: EtcdFlagName, portOf: (url: string) => number): void => {
      const urls = flags.list(name);
      if (!urls?.some((url) => portZero.test(url))) return;
      const text = urls.map((url) => url.replace(portZero, () => `:${portOf(url)}`)).join(",");
      values.set(name, { ...values.get(name)!, text });
    };
    for (const [name, others] of advertisers) {
      let first = 0;
      replace(name, (url) => {
        const port = this.#ports.get(name + url) ?? choose(net, url, held);
        this.#ports.set(name + url, port);
        first ||= port;
        return port;
      });
      for (const other of others) replace(other, () => first);
    }
    // What is left has no listener with port 0. Kubernetes' tests advertise such a URL because it reaches nobody.
    const advertised = values.get("advertise-client-urls");
    if (advertised !== undefined) {
      const urls = advertised.text.split(",").filter((url) => !portZero.test(url.trim()));
      values.set("advertise-client-urls", { ...advertised, text: urls.join(",") });
    }
    return new GivenFlags(values);
  }
}

function boundHostOf(text: string): string | undefined {
  const url = parseListenUrl(text.replace(portZero, ":1"));
  return url !== undefined && "host" in url ? boundHost(url.host) : undefined;
}

/** Returns a free port on the URL's host, and keeps it bound until `held` is disposed. Returns 0 for an invalid URL. */
function choose(net: BunNet, url: string, held: DisposableStack): number {
  const host = boundHostOf(url);
  if (host === undefined) return 0;
  const acceptor = net.listen(host, 0, () => {
    throw new Error("a port that is closed within its turn accepts nothing");
  });
  held.defer(() => acceptor.close());
  return acceptor.port;
}
