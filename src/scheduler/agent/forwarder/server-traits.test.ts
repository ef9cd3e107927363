// Tests which servers get a slow chunked request with its length, and which get it as a stream.

import { once } from "node:events";
import type { RequestListener } from "node:http";
import { text } from "node:stream/consumers";
import { describe, expect, test } from "vitest";
import { Forwarding, head, readUntil, siteWays } from "../../../../test/support/forwarding.ts";

const closing = { Connection: "close" };
const gunicorn = { ...closing, Server: "gunicorn" };
const runserver = { Server: "WSGIServer/0.2 CPython/3.11.2" };
const upload = (...fields: string[]) =>
  `${head("POST /", "Transfer-Encoding: chunked", ...fields)}3\r\none\r\n`;
const rest = "3\r\ntwo\r\n0\r\n\r\n";

/** Reports the body's length, or echoes a chunked body as it arrives. */
function app(headers: Record<string, string>): RequestListener {
  return (sent, reply) => {
    reply.writeHead(200, headers);
    if (sent.headers["transfer-encoding"]) sent.pipe(reply);
    else reply.end(`length ${sent.headers["content-length"]};`);
  };
}

/** Advances the clock after round trips that the forwarder answers without an instance. */
async function pass(door: Forwarding, ms: number) {
  for (let count = 0; count < 3; count++) await text(door.raw(head("OPTIONS *")));
  door.clock.advance(ms);
}

describe.each(siteWays)("a slow chunked request through a %s", (way) => {
  test.each([
    [closing, []],
    [runserver, []],
    [gunicorn, ["Trailer: Digest"]],
  ])("waits for its length after a response with %j", async (headers, fields) => {
    const door = await Forwarding.open(way);
    await door.add("a", app(headers));
    await door.ask();
    const client = door.raw(upload(...fields));
    await pass(door, 50_000);
    client.write("1\r\n-\r\n");
    await pass(door, 50_000);
    client.write(rest);
    expect(await readUntil(client, /length|one/)).toContain("length 7;");
    expect(await door.passUntil(text(door.raw(upload())))).toContain(" 408 ");
  });

  test.each([gunicorn, runserver])(
    "waits as the first request of each instance with %j",
    async (headers) => {
      const door = await Forwarding.open(way);
      for (const name of ["a", "b"]) {
        const instance = await door.add(name, app(headers));
        const methods: unknown[] = [];
        instance.server.on("request", ({ method }) => methods.push(method));
        const clients = [door.raw(upload()), door.raw(upload())];
        await pass(door, 3_500);
        await once(instance.server, "request");
        await pass(door, 50_000);
        for (const client of clients) {
          client.write(rest);
          expect(await readUntil(client, /length|one/)).toContain("length 6;");
        }
        expect(methods).toEqual(["HEAD", "POST", "POST"]);
        instance.set("draining");
        await door.drained();
      }
    },
  );

  test.each<[string, RequestListener]>([
    ["keeps connections open", app({})],
    ["is Gunicorn with threads", app({ Server: "gunicorn" })],
    ["closes the connections of its streams", app(closing)],
    ["ignores HEAD", (sent, reply) => sent.method === "HEAD" || sent.pipe(reply)],
    ["drops HEAD", (sent, reply) => (sent.method === "HEAD" ? reply.destroy() : sent.pipe(reply))],
  ])("streams to a server that %s", async (_, listener) => {
    const door = await Forwarding.open(way);
    await door.add("a", listener);
    for (let count = 0; count < 2; count++) {
      const client = door.raw(upload());
      expect(await door.passUntil(readUntil(client, /one|408/))).toContain(" 200 ");
    }
  });

  test("streams to any server with streamRequests: true", async () => {
    const door = await Forwarding.open(way, { streamRequests: true });
    await door.add("a", app(gunicorn));
    await door.ask();
    await readUntil(door.raw(upload()), /one/);
  });
});
