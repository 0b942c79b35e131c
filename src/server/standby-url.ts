/** The setting `standby.urlFile`, whose URL gives the servers, the login and the CAs of the other site. */
import { formatAddress } from "../address/address.ts";
import { type ClientUrl, parseClientUrl } from "../client/client-url.ts";
import type { ServerConfig, StandbySettings } from "../config/config.ts";
import { readGivenFile } from "../env/disk/read-given-file.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import { savedText } from "../lib/saved-text.ts";
import type { ReadFile } from "./security/cluster-key-files.ts";

const urlBytesMax = 64 * 1024;

type UrlWithLogin = ClientUrl & { readonly login: NonNullable<ClientUrl["login"]> };

/** Fills in the servers of `standby.urlFile`, unless `standby.of` names them. Throws CONFIG if the file cannot be used. */
export function withStandbyServers(config: ServerConfig): ServerConfig {
  const { standby } = config;
  if (standby?.urlFile === undefined) return config;
  const { servers } = readStandbyUrl(standby.urlFile);
  if (standby.servers.length > 0) return config;
  return {
    ...config,
    standby: { ...standby, servers, of: `kvraft://${servers.map(formatAddress).join(",")}` },
  };
}

/**
 * Returns settings whose login and CAs are those that `url` gives at each use, so that a new URL needs no restart. The
 * server's own CAs count too, because the URL of a site with the same key would otherwise expire with that key.
 */
export function followingUrl(
  standby: StandbySettings,
  url: () => UrlWithLogin,
  ownCa = (): string => "",
): StandbySettings {
  return {
    ...standby,
    get user() {
      return url().login.user;
    },
    get tls() {
      const { tls } = url();
      // A URL without a CA means the public ones, which any listed CA would replace.
      const ca = tls?.ca && tls.ca + ownCa();
      return (tls ?? standby.tls) && { ...(ca && { ca }), ...standby.tls };
    },
  };
}

/** Throws CONFIG if the file cannot be used. The setting may hold the URL itself, so its value is not shown. */
export function readStandbyUrl(path: string, readFile: ReadFile = readGivenFile): UrlWithLogin {
  try {
    const content = readFile(path, urlBytesMax);
    if (content === undefined) throw new Error("there is no such file");
    const { login, ...url } = parseClientUrl(savedText(content, (problem) => new Error(problem)));
    if (login === undefined) throw new Error("its URL has no login");
    return { ...url, login };
  } catch (error) {
    throw new KvraftError(
      "CONFIG",
      `Cannot use standby.urlFile: ${messageOf(error)}; name a file with the URL of an administrator of the other site, ` +
        'from "kvraft user add NAME --url"',
    );
  }
}
