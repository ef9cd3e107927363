// Tests that the default endpoint applies only if the caller has named no other address. A client
// connects on its first call, and these tests make none.

import { parse } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { Client, DEFAULT_ENDPOINT } from "./index.ts";

class Settings {
  timeoutMs = 1_000;
  get hosts() {
    return "prod:2379";
  }
}

async function endpointsOf(options: unknown): Promise<readonly string[]> {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  await using client = new Client(options as never);
  return client.endpoints;
}

test.each<[unknown]>([
  [{ hosts: "prod:2379" }],
  [{ hosts: ["127.0.0.1:2379", "prod"], credentials: { rootCertificate: "ca" } }],
  [{ hosts: "prod", endpoints: undefined }],
  [{ endpoint: "prod" }],
  [{ Endpoints: new Set(["prod"]) }],
  [{ endpionts: "prod" }],
  [{ host: "prod", port: 2379 }],
  [{ host: "localhost", port: 2380 }],
  [{ url: new URL("https://127.0.0.1:2379") }],
  [{ address: "prod" }],
  [{ servers: [{ host: "prod" }] }],
  [{ etcd: { hosts: "prod" } }],
  [{ ETCD_URLS: "prod" }],
  [{ store: "prod:2379" }],
  [new Settings()],
  [parse("http://prod:1")],
  [new URL("http://prod:2379")],
  [2380],
])("rejects an address that is not given as endpoints: %j", async (options) => {
  await expect(endpointsOf(options)).rejects.toMatchObject({
    reason: "invalidArgument",
    message: expect.stringContaining("endpoints"),
  });
});

test.each([[""], [[]], [[""]]])("rejects the empty endpoints %j", async (endpoints) => {
  await expect(endpointsOf({ endpoints })).rejects.toThrow(/endpoint/);
});

test.each<[unknown]>([
  [undefined],
  [{ endpoints: undefined }],
  [{ endpoints: null }],
  [{ hosts: undefined, url: "" }],
  [{ hosts: ["http://localhost:2379/"] }],
  [{ host: "127.0.0.1", port: 2379 }],
  [{ region: "west", nodes: 3, server: true, databaseUrl: "postgres://db:5432" }],
  [{ namespace: "prod:2379/" }],
])("uses the default if no other address is named: %j", async (options) => {
  expect(await endpointsOf(options)).toEqual([DEFAULT_ENDPOINT]);
});

test.each([
  ["a:1", ["a:1"]],
  ["", [DEFAULT_ENDPOINT]],
  [
    ["a:1", "b"],
    ["a:1", "b"],
  ],
  ["a:1, [::1]:2,", ["a:1", "[::1]:2"]],
  [{ endpoints: "http://a,http://b" }, ["http://a", "http://b"]],
  ["unix:/run/a,b.sock,unix:/run/c,d:1", ["unix:/run/a,b.sock", "unix:/run/c", "d:1"]],
])("takes the endpoints %j", async (given, endpoints) => {
  expect(await endpointsOf(given)).toEqual(endpoints);
});

test("rejects options that follow the endpoints", () => {
  expect(() => new Client("a:1", { tls: {} } as never)).toThrow("{ endpoints, tls }");
});

test("ignores other addresses if endpoints is set", async () => {
  expect(await endpointsOf({ endpoints: "prod", hosts: "a", port: 80 })).toEqual(["prod"]);
});
