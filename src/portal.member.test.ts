import { once } from "node:events";
import http from "node:http";
import { expect, test } from "vitest";
import { Portal, type PortalOptions } from "./portal.ts";
import { ConfigError } from "./store/config/config-error.ts";

test("rejects an invalid flag value with a ConfigError that names the flag", async () => {
  const starting = Portal.start({ memory: true, flags: { "max-wals": "many" } });
  await expect(starting).rejects.toBeInstanceOf(ConfigError);
  await expect(starting).rejects.toThrow('"many" for --max-wals: it must be a whole number');
});

const foreign = { origin: "https://other.example" };
const rebound = { origin: "http://other.example:80", host: "other.example:80" };

/** Calls the JSON gateway with the headers that a browser would add, and returns the status. */
async function call(portal: Portal, method: string, headers: Record<string, string>) {
  const url = `${portal.endpoints[0]}/v3/kv/${method}`;
  const request = http.request(url, { method: "POST", headers, agent: false });
  const [response] = await once(request.end(JSON.stringify({ key: btoa("k") })), "response");
  return (response as http.IncomingMessage).resume().statusCode;
}

test.each([{}, { flags: { cors: null, name: "a" } }, { listen: null, flags: null }])(
  "refuses web pages but serves programs with the options %j",
  async (options) => {
    await using portal = await Portal.start({ memory: true, ...(options as PortalOptions) });
    for (const method of ["range", "put"]) {
      for (const origin of [foreign.origin, "null", "http://127.0.0.1", "http://localhost:3000"])
        expect(await call(portal, method, { origin }), origin).toBe(403);
      expect(await call(portal, method, rebound)).toBe(421);
    }
    expect(await portal.client.get("k")).toBeUndefined();
    for (const headers of [{}, { host: "localhost" }, { origin: `${portal.endpoints[0]}` }])
      expect(await call(portal, "put", headers)).toBe(200);
  },
);

test.each<[PortalOptions, number, number]>([
  [{ listen: "127.0.0.1:0" }, 200, 200],
  [{ flags: { "listen-client-urls": "http://127.0.0.1:0" } }, 200, 200],
  [{ flags: { cors: "*" } }, 200, 200],
  [{ flags: { cors: "" } }, 200, 200],
  [{ flags: { cors: "https://own.example" } }, 403, 200],
  [{ flags: { "host-whitelist": "127.0.0.1,other.example" } }, 403, 200],
  [{ flags: { "advertise-client-urls": "http://other.example:80" } }, 403, 200],
])("keeps the access that the caller chose with %j", async (options, ...statuses) => {
  await using portal = await Portal.start({ memory: true, ...options });
  expect([await call(portal, "put", foreign), await call(portal, "put", rebound)]).toEqual(
    statuses,
  );
});
