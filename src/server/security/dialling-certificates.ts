import type { ServerConfig } from "../../config/config.ts";
import type { TlsContext } from "../../env/crypto/tls.ts";
import { TlsFiles, type TlsSources } from "../../env/crypto/tls-files.ts";
import { KvraftError } from "../../lib/error.ts";

type Setting = "standby" | "backup";

/**
 * Follows the certificate files with which a server reaches the other site and the backup storage, for their expiry. The
 * clients that use these files load them themselves, and report what is wrong with them.
 */
export class DiallingCertificates {
  readonly #sources = new Map<Setting, TlsSources>();
  readonly #files = new Map<Setting, TlsFiles>();

  constructor({ standby, backup }: Pick<ServerConfig, "standby" | "backup">) {
    if (standby?.tls !== undefined) this.#sources.set("standby", { ...standby.tls });
    if (backup?.ca !== undefined) this.#sources.set("backup", { ca: backup.ca });
    this.reload();
  }

  get isEmpty(): boolean {
    return this.#sources.size === 0;
  }

  contextOf(setting: Setting): TlsContext | undefined {
    return this.#files.get(setting)?.context;
  }

  reload(): void {
    for (const [setting, sources] of this.#sources)
      try {
        if (this.#files.has(setting)) this.#files.get(setting)!.reload();
        else this.#files.set(setting, new TlsFiles(sources));
      } catch (error) {
        if (!(error instanceof KvraftError)) throw error;
      }
  }
}
