// Texts that a domain keeps in DNS (TXT records), asked for at the name servers themselves.

import { nodeDns } from "../node-modules.ts";

export interface TextRecords {
  /**
   * One text for each record; none when the name has no such records. Rejects when no server answers, and when `signal`
   * aborts.
   */
  textsOf(name: string, signal: AbortSignal): Promise<readonly string[]>;
}

/** `servers`: "address" or "address:port". Default: those of the process. */
export function createTextRecords(servers?: readonly string[]): TextRecords {
  return {
    async textsOf(name, signal) {
      const dns = nodeDns();
      const resolver = new dns.promises.Resolver();
      resolver.setServers(servers ?? dns.getServers());
      const cancel = () => resolver.cancel();
      signal.addEventListener("abort", cancel, { once: true });
      try {
        const answer = resolver.resolveTxt(name);
        if (signal.aborted) cancel();
        // A record is cut into pieces of 255 bytes.
        return (await answer).map((strings) => strings.join(""));
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === "ENODATA" || code === "ENOTFOUND") return [];
        throw error;
      } finally {
        signal.removeEventListener("abort", cancel);
      }
    },
  };
}
