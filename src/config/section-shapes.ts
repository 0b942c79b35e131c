import { formatAddress } from "../address/address.ts";
import { parseListenAddress } from "./scalars.ts";
import type { Setting } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** Turns `http: 8001` and `etcd: HOST:PORT` into their long forms, and refuses any other section that is no mapping. */
export function spellOutSections(file: Mapping): void {
  for (const [key, { keys, example }] of Object.entries<Setting>(serverSettings)) {
    if (keys === undefined) continue;
    const isPort = key === "http" || key === "etcd";
    const wanted = `${isPort ? "a port, HOST:PORT or " : ""}a mapping, as in ${key}: ${example}`;
    file.spellOut(key, wanted, (text) => {
      const address = isPort && parseListenAddress(/^\d+$/.test(text) ? `127.0.0.1:${text}` : text);
      return address ? { listen: formatAddress(address) } : undefined;
    });
  }
}
