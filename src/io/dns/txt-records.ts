// Looks up DNS TXT records by querying the name servers directly.

import { nodeDns } from "../node-modules.ts";

export interface TextRecords {
  /**
   * Returns one string per record, or an empty list if the name has no TXT records. Rejects if no
   * server answers or `signal` aborts.
   */
  textsOf(name: string, signal: AbortSignal): Promise<readonly string[]>;
}

/**
 * Each of `servers` is "address" or "address:port". The default is the name servers of this
 * process.
 */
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
        // A record consists of strings of at most 255 bytes.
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
