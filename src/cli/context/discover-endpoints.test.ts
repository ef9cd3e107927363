import { expect, test } from "vitest";
import { discoverEndpoints } from "./discover-endpoints.ts";
import { resolveGlobalOptions, type SrvDiscovery } from "./global-options.ts";

const plain = { host: "b.shop", port: 2, priority: 0, weight: 0, secure: false };
const secure = { ...plain, host: "a.shop", port: 1, secure: true };

async function discover(flags: Record<string, unknown>, records = [secure, plain]) {
  const { discovery } = resolveGlobalOptions([flags], { ETCDCTL_DISCOVERY_SRV: "shop" });
  const notes: string[] = [];
  const note = (line: string) => void notes.push(line);
  return {
    ...(await discoverEndpoints(discovery as SrvDiscovery, note, async () => records)),
    notes,
  };
}

test("every discovered endpoint is used by default", async () => {
  expect(await discover({})).toEqual({
    endpoints: ["https://a.shop:1", "http://b.shop:2"],
    notes: [],
  });
});

test("secure discovery uses only TLS endpoints, and verifies them against the domain", async () => {
  expect(await discover({ insecureDiscovery: false })).toEqual({
    endpoints: ["https://a.shop:1"],
    serverName: "shop",
    notes: ['ignoring discovered insecure endpoint "http://b.shop:2"'],
  });
  expect(await discover({ insecureDiscovery: false }, [plain])).not.toHaveProperty("endpoints");
});
