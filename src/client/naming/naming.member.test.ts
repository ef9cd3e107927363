import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { Portal } from "../../portal.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
import { GrpcServer } from "../../rpc/grpc/server/server.ts";
import { channelResolvers, registerEndpoint } from "../index.ts";
import { KeptKeys } from "../lease/kept-keys.ts";
import { decodeEndpoint, encodeEndpoint } from "./endpoint-record.ts";

let portal: Portal;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

/** Starts a server on loopback and registers it as an instance of `service`. */
async function startInstance(service: string) {
  const server = new GrpcServer();
  server.addRawUnary("/t.T/Ask", (call) => {
    // The delay ensures that calls are in flight whenever an instance leaves.
    setTimeout(() => call.reply(Buffer.from(String(port)), 0, String(port).length), 5);
  });
  const { port } = await server.listen({ port: 0 });
  const keys = new KeptKeys({}, { client: portal.client });
  const leave = await registerEndpoint(keys, service, { address: `127.0.0.1:${port}` });
  return {
    port: String(port),
    async stop() {
      await leave();
      await server.shutdown(10_000);
      await keys.close();
    },
  };
}

const ask = async (channel: Channel) =>
  (await channel.rawUnary("/t.T/Ask", new Uint8Array(0), { timeoutMs: 15_000 })).toString();

describe("endpoint records", () => {
  test("match the format of etcd's Go package naming/endpoints", async () => {
    const keys = new KeptKeys({}, { client: portal.client });
    const metadata = { weight: 3 };
    const leave = await registerEndpoint(keys, "go/shop", { address: "10.0.0.1:80", metadata });
    await registerEndpoint(keys, "go/shop", { address: "10.0.0.2:80" });
    const { kvs } = await portal.client.getAll({ prefix: "go/shop/" });
    expect(kvs.map((kv) => [kv.keyText, kv.text])).toEqual([
      ["go/shop/10.0.0.1:80", '{"Op":0,"Addr":"10.0.0.1:80","Metadata":{"weight":3}}'],
      ["go/shop/10.0.0.2:80", '{"Op":0,"Addr":"10.0.0.2:80","Metadata":null}'],
    ]);
    await leave();
    expect((await portal.client.getAll({ prefix: "go/shop/" })).kvs.length).toBe(1);
    await keys.close();
  });

  test("are ignored when they are malformed", () => {
    const decode = (text: string) => decodeEndpoint(Buffer.from(text));
    expect(decode(encodeEndpoint({ address: "a:1", metadata: "x" }))).toEqual({
      address: "a:1",
      metadata: "x",
    });
    expect(decode('{"Addr":"a:1"}')).toEqual({ address: "a:1", metadata: undefined });
    for (const text of ["", "{", "1", "null", "{}", '{"Addr":5}', '{"Op":1,"Addr":"a:1"}']) {
      expect(decode(text), text).toBeUndefined();
    }
    for (const address of ["http://a:1", "unix:/run/x.sock", "unix-abstract:x", "a", "a:1,b:1"]) {
      expect(decode(JSON.stringify({ Op: 0, Addr: address })), address).toBeUndefined();
    }
    expect(decode('{"Addr":"[::1]:5"}')?.address).toBe("[::1]:5");
  });

  test("cannot be written with an unreachable address", () => {
    for (const address of ["0.0.0.0:80", "[::]:80", ":80", "host"]) {
      expect(() => encodeEndpoint({ address }), address).toThrow(
        "at which clients reach the server",
      );
    }
  });
});

describe("portal:/// and etcd:/// targets", () => {
  test("fail no calls while instances join and leave under load", async () => {
    const instances = [await startInstance("shop"), await startInstance("shop")];
    const channel = new Channel("portal:///shop", {
      resolvers: channelResolvers(portal.client),
      balancer: "round_robin",
    });
    const failures: unknown[] = [];
    let answers: string[] = [];
    let isRunning = true;
    const callers = Array.from({ length: 20 }, async () => {
      while (isRunning) {
        await ask(channel).then(
          (port) => answers.push(port),
          (error: unknown) => failures.push(error),
        );
      }
    });
    const seen = async (ports: readonly string[]) => {
      answers = [];
      await vi.waitFor(() => expect(new Set(answers)).toEqual(new Set(ports)), patience);
    };
    await seen(instances.map(({ port }) => port));
    // Perform two full rolling restarts.
    for (let i = 0; i < 4; i++) {
      instances.push(await startInstance("shop"));
      await instances.shift()?.stop();
      await seen(instances.map(({ port }) => port));
    }
    isRunning = false;
    await Promise.all(callers);
    expect(failures).toEqual([]);
    await channel.close();
    await Promise.all(instances.map((instance) => instance.stop()));
  });

  test("fail calls immediately without endpoints, and succeed once one registers", async () => {
    const resolvers = channelResolvers(portal.client);
    const channel = new Channel("etcd:///late/shop", { resolvers });
    await expect(ask(channel)).rejects.toThrow("found no endpoint");
    const instance = await startInstance("late/shop");
    await vi.waitFor(async () => expect(await ask(channel)).toBe(instance.port), patience);
    await channel.close();
    await instance.stop();
  });

  test("include every record under the service's prefix, as in Go", async () => {
    const instance = await startInstance("zoned/eu");
    const resolvers = channelResolvers(portal.client);
    await using channel = new Channel("portal:///zoned", { resolvers });
    expect(await ask(channel)).toBe(instance.port);
    await instance.stop();
  });

  test("fail calls with the cause when the store is unreachable", async () => {
    const resolvers = channelResolvers(portal.client);
    const read = vi.spyOn(portal.client.kv, "pages").mockImplementation(() => {
      throw new Error("the store is away");
    });
    const channel = new Channel("portal:///shop", { resolvers });
    await expect(ask(channel)).rejects.toThrow(
      "cannot read the endpoints of shop: the store is away",
    );
    read.mockRestore();
    await channel.close();
  });
});
