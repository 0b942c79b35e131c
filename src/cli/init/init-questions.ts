import {
  type Address,
  defaultServerPort,
  isLoopbackAddress,
  parseAddress,
  parseFindableAddress,
  placeOf,
} from "../../address/address.ts";
import { serversMax } from "../../config/config.ts";
import { byHostName, placesOfHost } from "../../config/own-place.ts";
import { beginsWithVariable } from "../../config/scalars.ts";

/** A question that `kvraft init` asks. The user can also give the answer on the command line, with `flag`. */
export interface Question<Answer> {
  readonly flag: "servers" | "me" | "data-dir" | "http";
  readonly text: string;
  /** The default answer, used when the user just presses Enter. Undefined when there is no safe default. */
  readonly proposal: string | undefined;
  /** Describes the valid answers. */
  readonly wanted: string;
  /** Returns undefined for an invalid answer. */
  parse(text: string): Answer | undefined;
}

const defaultHttpPort = 8001;

export const serversQuestion: Question<Address[]> = {
  flag: "servers",
  text:
    "Which servers form the cluster? Press Enter for one server on this machine,\n" +
    "or list them in the same order on each machine, such as db1,db2,db3.",
  proposal: "127.0.0.1",
  wanted: `1 to ${serversMax} different servers as HOST or HOST:PORT, with commas between them`,
  parse: (text) => {
    const words = text.split(/[\s,]+/).filter((word) => word !== "");
    const servers = words.flatMap((word) => serverOf(word) ?? []);
    const count = new Set(servers.map(placeOf)).size;
    return count === words.length && count >= 1 && count <= serversMax ? servers : undefined;
  },
};

function serverOf(word: string): Address | undefined {
  return parseFindableAddress(word) ?? parseFindableAddress(`${word}:${defaultServerPort}`);
}

export type Me = number | typeof byHostName;

export function meQuestion(servers: readonly Address[], hostName: string): Question<Me> {
  const onlyPlaceOf = (name: string) => {
    const places = placesOfHost(servers, name, () => []);
    return places.length === 1 ? places[0] : undefined;
  };
  const hosts = new Set(servers.map(({ host }) => host));
  const isOnePerMachine = hosts.size === servers.length && !servers.some(isLoopbackAddress);
  const choices = `its host, its index from 0 to ${servers.length - 1}, or "${byHostName}" to decide at each start`;
  return {
    flag: "me",
    text: `Which of them is this machine? (${choices})`,
    proposal: servers.length === 1 ? "0" : isOnePerMachine ? byHostName : onlyPlaceOf(hostName)?.toString(),
    wanted: `one of the servers: ${choices}`,
    parse: (text) => {
      if (text === byHostName) return byHostName;
      if (/^\d+$/.test(text)) return Number(text) < servers.length ? Number(text) : undefined;
      const address = parseAddress(text);
      const place = servers.findIndex(
        (server) => address !== undefined && placeOf(server) === placeOf(address),
      );
      return place >= 0 ? place : onlyPlaceOf(text);
    },
  };
}

export function dataDirQuestion(proposal: string): Question<string> {
  return {
    flag: "data-dir",
    text: "In which directory does this server keep its data?",
    proposal,
    wanted: "a path without ~ or a variable",
    parse: (text) => (text === "" || text.startsWith("~") || beginsWithVariable(text) ? undefined : text),
  };
}

/**
 * Returns the question for the HTTP address. Servers on one host need different ports. So the suggested port is the default
 * port plus `earlierServers`, the number of servers on this host that are listed before this one.
 */
export function httpQuestion(servers: readonly Address[], earlierServers: number): Question<Address | "off"> {
  return {
    flag: "http",
    text: 'Where does it serve the web console, metrics and health checks? (HOST:PORT or "off")',
    proposal: `127.0.0.1:${defaultHttpPort + earlierServers}`,
    wanted: 'HOST:PORT with another port than those of the servers, or "off"',
    parse: (text) => {
      if (text === "off") return text;
      const address = parseAddress(text);
      return servers.some(({ port }) => port === address?.port) ? undefined : address;
    },
  };
}
