// Adapts Portal's client to the registry interface that v3 discovery uses to find the members of a
// new cluster.

import { Client, type ClientOptions } from "../../client/client.ts";
import type { DiscoverySettings } from "../../store/config/discovery-settings.ts";
import { readTlsFiles } from "../../store/config/tls/pem-files.ts";
import type { Registry } from "../../store/member/membership/discovery.ts";

export async function openRegistry(settings: DiscoverySettings): Promise<Registry> {
  const { endpoints, user, dialTimeoutMs, requestTimeoutMs } = settings;
  const tls = tlsOf(settings);
  const client = new Client({
    endpoints,
    connectTimeoutMs: dialTimeoutMs,
    timeoutMs: requestTimeoutMs,
    ...(tls && { tls }),
    ...(user && { auth: user }),
  });
  return {
    get: async (key) => (await client.get(key))?.text,
    put: async (key, value) => {
      await client.put(key, value);
    },
    list: async (prefix) => {
      const { kvs } = await client.getAll({ prefix });
      return kvs.map(({ keyText, text, createRevision }) => ({
        key: keyText,
        value: text,
        createRevision,
      }));
    },
    close: () => client.close(),
  };
}

function tlsOf(settings: DiscoverySettings): ClientOptions["tls"] | undefined {
  const { certFile, caFile, isSecure, skipVerify } = settings;
  if (certFile === "" && caFile === "" && !isSecure && !skipVerify) return undefined;
  return readTlsFiles(settings, ["--discovery-cacert", "--discovery-cert", "--discovery-key"]);
}
