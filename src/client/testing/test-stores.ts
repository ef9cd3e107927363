// Runs a suite against an embedded member, or against the store that PORTAL_TEST_STORE names.

import { afterAll, beforeAll, beforeEach, describe, onTestFinished } from "vitest";
import type { Clock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import { connectTransport, type Transport } from "../connection/grpc-transport.ts";
import { allKeys, Client } from "../index.ts";

export interface TestStore {
  /** A client in the suite's namespace, which is emptied before each test. */
  readonly client: Client;
  /** Returns another such client for this test. `intercept` returns replacements for its calls. */
  connect(intercept?: (real: Transport) => Interceptors, clock?: Clock): Client;
}

type Interceptors = { [Service in "kv" | "lease"]?: Partial<Transport[Service]> } & Pick<
  Transport,
  "keepsOrder"
>;

export function describeStores(namespace: string, define: (store: TestStore) => void): void {
  const { PORTAL_TEST_STORE: etcd } = process.env;
  describe(etcd ? "on etcd" : "on a Portal member", () => {
    const options = { namespace, timeoutMs: 60_000 };
    let portal: Portal | undefined;
    let client: Client;
    beforeAll(async () => {
      if (!etcd) portal = await Portal.start({ memory: true });
      client = new Client({ ...options, endpoints: portal?.endpoints ?? String(etcd) });
    });
    beforeEach(async () => void (await client.delete(allKeys)));
    afterAll(() => client.close().then(() => portal?.close()));
    define({
      get client() {
        return client;
      },
      connect(intercept, clock) {
        const real = connectTransport({
          endpoints: client.endpoints,
          tls: undefined,
          holdsProcess: false,
          connectTimeoutMs: 60_000,
          maxReceiveMessageBytes: 1 << 24,
          token: () => undefined,
        });
        const { kv, lease, ...rest } = intercept?.(real) ?? {};
        const transport = {
          ...real,
          ...rest,
          kv: { ...real.kv, ...kv },
          lease: { ...real.lease, ...lease },
        };
        const other = new Client(options, { transport, ...(clock && { clock }) });
        onTestFinished(() => other.close());
        return other;
      },
    });
  });
}
