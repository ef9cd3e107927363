// Forwards real connections on the loopback interface.

import { once } from "node:events";
import { Agent, createServer, type RequestListener, request } from "node:http";
import net, { type AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { Wakeup } from "../../base/async/wakeup.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { EndpointRecord } from "../model/endpoint-records.ts";
import { StableAddress } from "./stable-address.ts";

const host = "127.0.0.1";

async function open(wantedPort?: number, clock: Clock = systemClock) {
  const port = wantedPort ?? ((await freePorts(1))[0] as number);
  const changed = new Wakeup();
  const address = new StableAddress(
    { worker: "web", machine: "here" },
    {
      network: systemNetwork,
      clock,
      log: silentLogger,
      onChange: () => changed.wake(),
    },
  );
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => {
    agent.destroy();
    return address.close();
  });
  const until = async (isDone: () => unknown) => {
    while (!isDone()) await changed.wait();
  };
  const common = { generation: 1, fencingToken: 1, machine: "here", host, keys: [] };
  /** An id is "agent/slot", or just the agent's name. */
  const set = (id: string, target: number, more: Partial<EndpointRecord> = {}) =>
    address.update(
      { id, agent: id.split("/")[0] as string },
      { ...common, state: "ready", expose: { host, port }, port: target, ...more },
      7,
    );
  set("starting", 1, { state: "unready" });
  await until(() => address.report?.addresses.length);
  /** Resolves to the body, followed by "+" if the request reused the client's connection. */
  const ask = (method = "GET", body?: Buffer) =>
    new Promise<string>((resolve, reject) => {
      const sent = request({ host, port, agent, method }, async (response) => {
        resolve(`${await response.toArray()}${sent.reusedSocket ? "+" : ""}`);
      });
      sent.on("error", reject).end(body);
    });
  return { port, address, set, until, ask };
}

async function listen(server: net.Server): Promise<number> {
  await once(server.listen(0, host), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

const serve = (listener: RequestListener) => listen(createServer(listener));
const answer = (text: string) => serve((_, response) => response.end(text));

test("a drain finishes the request in flight, then moves the open connection to another instance", async () => {
  const { address, set, until, ask } = await open();
  let drain = () => {};
  const old = await serve((_, response) => {
    drain();
    response.end("old");
  });
  set("old", old);
  expect(await ask()).toBe("old");
  set("new", await answer("new"));
  let during: unknown;
  drain = () => {
    set("old", old, { state: "draining" });
    during = address.report;
  };
  expect(await ask("POST")).toBe("old+");
  expect(during).toMatchObject({ revision: 7, busy: ["old"] });
  await until(() => address.report?.busy.length === 0);
  expect(await ask("POST")).toBe("new+");
});

test("a request waits for a ready instance, and skips those that refuse or are out of reach", async () => {
  const { set, ask } = await open();
  const reply = ask("POST");
  set("refusing", (await freePorts(1))[0] as number);
  set("loopback of another machine", await answer("wrong"), { machine: "there" });
  set("good", await answer("good"));
  expect(await reply).toBe("good");
});

test("repeats an unanswered GET once, and never a POST", async () => {
  const { set, ask } = await open();
  const seen: string[] = [];
  const crash: RequestListener = ({ method = "", socket }) => {
    seen.push(method);
    socket.destroy();
  };
  for (const id of ["a", "b", "c"]) set(id, await serve(crash));
  await expect(ask("POST")).rejects.toThrow();
  await expect(ask("GET")).rejects.toThrow();
  expect(seen).toEqual(["POST", "GET", "GET"]);
  for (const id of ["b", "c"]) set(id, 1, { state: "unready" });
  set("good", await answer("good"));
  expect(await ask("GET")).toBe("good");
});

test("repeats a request on another agent, because a lost agent's instances stop together", async () => {
  const { set, ask } = await open();
  const seen: string[] = [];
  for (const id of ["lost/0", "lost/1"]) {
    const exiting: RequestListener = ({ socket }) => {
      seen.push(id);
      socket.destroy();
    };
    set(id, await serve(exiting));
  }
  set("healthy/2", await answer("healthy"));
  expect([await ask(), seen]).toEqual(["healthy", ["lost/0"]]);
});

test("repeats a GET when the record of its silent instance expires, and lets a POST wait", async () => {
  const { address, set, ask } = await open();
  const good = await answer("good");
  const expiring = await serve(({ method }, response) => {
    set("good", good);
    address.update({ id: "lost", agent: "lost" }, undefined, 8);
    if (method === "POST") response.end("late");
  });
  set("lost", expiring);
  expect(await ask("GET")).toBe("good");
  set("lost", expiring);
  set("good", 1, { state: "unready" });
  expect(await ask("POST")).toBe("late+");
});

test("keeps a client connected for the announced keep-alive time after its instance has closed", async () => {
  const clock = new ManualClock();
  const { set, ask } = await open(undefined, clock);
  let upstream!: net.Socket;
  const port = await serve(({ socket }, response) => {
    upstream = socket;
    response.end("a");
  });
  set("a", port);
  expect(await ask()).toBe("a");
  await once(upstream.end(), "close");
  clock.advance(4_999);
  expect(await ask("POST")).toBe("a+");
});

test("forwards another protocol in both directions, with a greeting and a half-close", async () => {
  const { port, set } = await open();
  const echo = net.createServer({ allowHalfOpen: true }, (socket) => {
    socket.write("hello\n");
    socket.pipe(socket);
  });
  set("echo", await listen(echo));
  const client = net.connect(port, host);
  expect(String(await once(client, "data"))).toBe("hello\n");
  const sent = Buffer.alloc(16 << 20, "0123456");
  client.end(sent);
  expect(Buffer.concat(await client.toArray()).equals(sent)).toBe(true);
});

test("a second agent on the machine takes over the address", async () => {
  const first = await open();
  const second = await open(first.port);
  second.set("a", await answer("a"));
  expect(second.address.report?.addresses).toMatchObject([{ error: { code: "EADDRINUSE" } }]);
  await first.address.close();
  await second.until(() => !second.address.report?.addresses[0]?.error);
  expect(await second.ask()).toBe("a");
});
