// Declares the tests of the adapters for Keyv, unstorage, express-session and express-rate-limit, which
// use the real libraries.
import { afterAll, beforeAll, beforeEach } from "vitest";
import { Client } from "../../../src/index.ts";
import { keyvTests } from "./keyv-tests.mjs";
import { rateLimitTests } from "./rate-limit-tests.mjs";
import { sessionTests } from "./session-tests.mjs";
import { unstorageTests } from "./unstorage-tests.mjs";

export function testAdapters(start) {
  const store = useStore(start);
  for (const declare of [keyvTests, unstorageTests, sessionTests, rateLimitTests]) declare(store);
  return store;
}

/** `start` starts the store. Each test gets an empty namespace as `store.client`. */
export function useStore(start) {
  const clients = [];
  let [server, shared, tests] = [undefined, undefined, 0];
  const store = {
    newClient(endpoints = server.endpoints) {
      clients.push(new Client({ endpoints, timeoutMs: 60_000 }));
      return clients.at(-1).namespace(store.prefix);
    },
  };
  beforeAll(async () => {
    server = await start();
    store.server = server;
    store.endpoints = server.endpoints;
    shared = server.client ?? new Client({ endpoints: server.endpoints, timeoutMs: 60_000 });
  });
  beforeEach(() => {
    store.prefix = `${tests++}/`;
    store.client = shared.namespace(store.prefix);
  });
  afterAll(async () => {
    await Promise.all([shared, ...clients].map((client) => client.close()));
    await server.stop();
  });
  return store;
}
