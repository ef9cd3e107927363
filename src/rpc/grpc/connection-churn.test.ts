// Callers are not affected when connections are replaced, or by other calls that share their
// connection.

import http2 from "node:http2";
import net from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { Status } from "../../base/status.ts";
import { Metadata } from "./metadata.ts";
import { listenOnLoopback, never, openText, serveText } from "./testing/loopback.ts";
import { ask, MemoryServices, settle } from "./testing/memory-services.ts";

/**
 * Starts a node:http2 server. `onRequest` receives the request's number on its connection, and
 * returns false to leave it unanswered.
 */
function nodeHttp2Server(
  onRequest: (session: http2.ServerHttp2Session, count: number) => unknown,
  settings: http2.Settings = {},
) {
  const server = http2.createServer({ settings, maxSessionMemory: 1_000 });
  server.on("session", (session) => {
    let count = 0;
    session.on("error", () => {});
    session.on("stream", (stream) => {
      stream.on("error", () => {});
      if (onRequest(session, ++count) === false) return;
      stream.resume().on("end", () => {
        if (stream.destroyed || stream.closed) return;
        stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
        stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
        stream.end(Buffer.alloc(5));
      });
    });
  });
  return listenOnLoopback(server);
}

const renewing = (settings?: http2.Settings) =>
  nodeHttp2Server((session, count) => count !== 3 || session.close(), settings);

it.each(["pick_first", "round_robin"])(
  "fails no calls when the server rotates its connections: %s",
  async (balancer) => {
    for (const settings of [{}, { maxConcurrentStreams: 2 }]) {
      const { client } = openText(await renewing(settings), { balancer });
      for (let i = 0; i < 40; i++) expect(await client.one("x")).toBe("");
      const texts = Array.from({ length: 50 }, (_, i) => "x".repeat(i % 10 === 9 ? 400_000 : 1));
      expect(await Promise.all(texts.map((text) => client.one(text)))).toHaveLength(50);
    }
  },
);

function memoryServices() {
  const services = new MemoryServices();
  onTestFinished(() => services.close());
  return services;
}

it("reconnects immediately each time a server restarts", async () => {
  const services = memoryServices();
  services.serve("a:1");
  const channel = services.open(["a:1"]);
  for (let i = 0; i < 20; i++) {
    expect(await ask(channel)).toBe("a:1");
    services.cut("a:1");
    await settle();
  }
});

it("limits reconnects to one per second if the server drops every connection, and queues calls meanwhile", async () => {
  const services = memoryServices();
  services.serve("a:1");
  const channel = services.open(["a:1"], { balancer: "round_robin" });
  channel.connect();
  for (let i = 0; i < 20; i++) {
    await settle();
    services.cut("a:1");
  }
  expect(services.connects).toHaveLength(8);
  const asked = ask(channel);
  services.clock.advance(1_000);
  expect(await asked).toBe("a:1");
});

it("retries an endpoint whose backoff ended while another attempt was hanging", async () => {
  const services = memoryServices();
  let giveUp = (_error: Error) => {};
  const hanging = new Promise<never>((_, reject) => {
    giveUp = reject;
  });
  const connect: MemoryServices["connect"] = (to) =>
    to.host === "b" ? hanging : services.connect(to);
  const channel = services.open(["a:1", "b:1"], {}, { network: { listen: never, connect } });
  const asked = ask(channel, { waitForReady: true });
  await settle();
  services.clock.advance(5_000);
  services.serve("a:1");
  giveUp(new Error("unreachable"));
  expect(await asked).toBe("a:1");
});

it("fails calls with the reason of an error GOAWAY, even if the server keeps the connection open", async () => {
  const { client } = openText(
    await nodeHttp2Server((session, count) => {
      if (count === 2) session.goaway(2, 0, Buffer.from("out of order"));
      return count !== 2;
    }),
  );
  await client.one("x");
  const message = expect.stringMatching(/INTERNAL_ERROR.*out of order/);
  await expect(client.one("x")).rejects.toMatchObject({ code: Status.UNAVAILABLE, message });
  expect(await client.one("x")).toBe("");
});

it("fails only the call whose metadata exceeds the server's limit, whether advertised or not", async () => {
  const metadata = new Metadata({ token: "a".repeat(200_000) });
  const failure = { code: Status.RESOURCE_EXHAUSTED, message: expect.stringContaining("metadata") };
  const own = openText((await serveText()).address);
  for (const { client } of [own, openText(await nodeHttp2Server(() => true))]) {
    await expect(client.one("", { metadata })).rejects.toMatchObject(failure);
    expect(await client.one("")).toBe("");
  }
  expect(own.channel.statistics().subchannels[0]?.connections).toMatchObject([{ id: 1 }]);
});

it("keeps the connection usable while streams go unread at either end", async () => {
  const chunk = "x".repeat(100_000);
  const { server, address } = await serveText({
    up: never,
    async *down() {
      for (;;) yield chunk;
    },
  });
  const { client } = openText(address);
  for (let i = 0; i < 12; i++) {
    client.down("");
    const up = client.up();
    for (let n = 0; n < 10; n++) await up.write(chunk);
  }
  const sent = () => server.statistics().connections[0]?.messagesSent;
  await expect.poll(sent).toBeGreaterThanOrEqual(120);
  expect(await client.one("still")).toBe("still");
});

it("lets clients reconnect after a listener drains, and rejects calls to a removed method", async () => {
  const { server, listener, address } = await serveText({
    one: (_, { headers }) => headers.join(),
  });
  const { client } = openText(address);
  expect(await client.one("", { authority: "shop", encoding: "deflate" })).toMatch(
    /:authority,shop,.*grpc-encoding,deflate/,
  );
  await listener.drain(Number.POSITIVE_INFINITY);
  for (let i = 0; i < 3; i++) await client.one("");
  expect(server.statistics().connections).toMatchObject([{ id: 2 }]);
  expect(server.removeMethod("/test.Text/One")).toBe(true);
  await expect(client.one("")).rejects.toMatchObject({ code: Status.UNIMPLEMENTED });
});

it("serves connections that were accepted elsewhere", async () => {
  const { server } = await serveText();
  const { accept } = server.acceptor();
  const { client } = openText(await listenOnLoopback(net.createServer(accept)));
  expect(await client.one("x")).toBe("x");
});
