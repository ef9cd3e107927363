import { once } from "node:events";
import { text } from "node:stream/consumers";
import { describe, expect, test } from "vitest";
import { Forwarding, siteWays } from "../../../../test/support/forwarding.ts";

const half = "x".repeat(100_000);

/** Starts a response, of which the app sends the first half. */
async function begin(type = "text/html") {
  const door = await Forwarding.open("domain", { compress: true });
  const headers = { "content-type": type, "content-length": 2 * half.length };
  const { server } = await door.add("a", (_, reply) => reply.writeHead(200, headers).write(half));
  const started = door.start({ headers: { "accept-encoding": "gzip" } });
  const [, reply] = await once(server, "request");
  return { door, started, reply };
}

describe.runIf(siteWays.includes("domain"))("a text that arrives in pieces", () => {
  test("is marked as complete if it ends in time", async () => {
    const { started, reply } = await begin();
    reply.end(half);
    const response = await started;
    expect([response.headers["portal-compress"], await text(response)]).toEqual(["1", half + half]);
  });

  test("continues as a partial one if the app pauses", async () => {
    const { door, started, reply } = await begin();
    const response = await door.passUntil(started);
    reply.end(half);
    expect(response.headers["portal-compress"]).toBe("<partial>");
    expect(await text(response)).toBe(half + half);
  });

  test("is never marked as complete if it is cut off", async () => {
    const { started, reply } = await begin();
    reply.socket.end();
    const response = await started;
    expect(response.headers["portal-compress"]).toBe("<partial>");
    await expect(text(response)).rejects.toThrow("aborted");
  });

  test("is the only kind of response that waits", async () => {
    const { started, reply } = await begin("video/mp4");
    const response = await started;
    reply.end(half);
    expect(await text(response)).toBe(half + half);
  });
});
