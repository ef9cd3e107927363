import { expect, test } from "vitest";
import { HttpExchanges } from "./http-exchanges.ts";

const get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const chunked = "Transfer-Encoding: chunked\r\n\r\n5;x=y\r\n0\r\n\r\n\r\n0\r\nTrailer: 1\r\n\r\n";

/** Feeds the texts in pieces of `size` bytes, and returns `isIdle` after each piece. */
function idleAfterEach(request: string, response: string, size: number): boolean[] {
  const exchanges = new HttpExchanges();
  const idle: boolean[] = [];
  for (const [text, side] of [
    [request, "fromClient"],
    [response, "fromServer"],
  ] as const) {
    for (let at = 0; at < text.length; at += size) {
      exchanges[side](Buffer.from(text.slice(at, at + size), "latin1"));
      idle.push(exchanges.isIdle);
    }
  }
  return idle;
}

test.each([
  ["a content length", get, ok],
  ["chunks", `POST / HTTP/1.1\r\n${chunked}`, `HTTP/1.1 200 OK\r\n${chunked}`],
  ["a body that looks like a request", `PUT / HTTP/1.1\r\ncontent-length:27\r\n\r\n${get}`, ok],
  ["HEAD", "HEAD / HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"],
  ["status 304", get, "HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n"],
  ["an interim response", get, `HTTP/1.1 100 Continue\r\n\r\n${ok}`],
  ["pipelining", get + get, ok + ok],
  ["HTTP/1.0 with keep-alive", "GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", ok],
])("with %s, a connection is idle exactly after the last byte", (_, request, response) => {
  for (const size of [1, 2, 7, 1_000]) {
    const idle = idleAfterEach(request, response, size);
    expect(idle.indexOf(true)).toBe(idle.length - 1);
  }
});

test.each([
  ["an upgrade", get, "HTTP/1.1 101 Switching Protocols\r\n\r\n"],
  ["a tunnel", "CONNECT a:1 HTTP/1.1\r\n\r\n", ok],
  ["a body without a length", get, "HTTP/1.1 200 OK\r\n\r\n"],
  ["Connection: close", "GET / HTTP/1.1\r\nConnection: close\r\n\r\n", ok],
  ["two lengths", `POST / HTTP/1.1\r\nContent-Length: 0\r\n${chunked}`, ok],
  ["a very long line", `GET /${"a".repeat(70_000)} HTTP/1.1\r\n\r\n`, ok],
  ["HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", ok],
  ["a server that speaks first", "", "220 ready\r\n"],
])("with %s, a connection is never idle", (_, request, response) => {
  expect(idleAfterEach(request, response, 5)).not.toContain(true);
});
