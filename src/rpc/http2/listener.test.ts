import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import http2 from "node:http2";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { disableTimeouts } from "../../../test/support/disable-timeouts.ts";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { silentConnection } from "../../../test/support/silent-connection.ts";
import { logTo } from "../../base/log/text-log.ts";
import { patience } from "../../base/testing/patience.ts";
import { systemClock } from "../../io/time/clock.ts";
import { makeSelfSigned } from "../../store/config/tls/self-signed.ts";
import type { ClientSession } from "./client-session.ts";
import { connect } from "./connect.ts";
import type { HttpHandler } from "./http-handler.ts";
import { type Listener, type ListenOptions, listen } from "./listener.ts";
import { Recorder, replyAtEnd, requestHeaders } from "./testing/raw-peer.ts";
import type { Http2Session } from "./types.ts";

ignoreStalls();

const closers: (() => Promise<void> | void)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function open(options: ListenOptions): Promise<Listener> {
  const listener = await listen({
    onGrpcStream: (stream) => replyAtEnd(stream),
    httpHandler: (request, reply) => {
      const { method, path, body, secure } = request;
      reply.send(200, { "content-type": "text/plain" }, `${method} ${path} ${body} ${secure}`);
    },
    ...options,
  });
  closers.push(() => listener.close(0));
  return listener;
}

async function dial(options: Parameters<typeof connect>[0]): Promise<ClientSession> {
  const session = await connect(options, {});
  closers.push(() => session.destroy());
  return session;
}

async function grpcCall(session: ClientSession, body = Buffer.from("hi")): Promise<Recorder> {
  const recorder = new Recorder();
  const done = new Promise<void>((resolve) => {
    recorder.onEnded = resolve;
  });
  const stream = session.request(requestHeaders, false, recorder);
  const onData = recorder.onData.bind(recorder);
  recorder.onData = (source, start, end, endStream) => {
    onData(source, start, end, endStream);
    stream.consume(end - start);
  };
  stream.sendMessage(body, 0, body.length, true);
  await done;
  return recorder;
}

function http1Get(options: http.RequestOptions, body?: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = http.request({ ...options, agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("end", () => resolve(`${response.statusCode} ${text}`));
    });
    request.on("error", reject);
    request.end(body);
  });
}

/** Creates a self-signed certificate for localhost. */
async function makeCertificate(): Promise<{ key: string; cert: string }> {
  const { key, certificate } = await makeSelfSigned(["localhost"], 1, new Date());
  return { key, cert: certificate };
}

test("serves gRPC, HTTP/2 and HTTP/1.1 on one port", async () => {
  const { port } = await open({});
  const session = await dial({ port });
  expect((await grpcCall(session)).body).toBe("\0\0\0\0\x02ok");
  const page = new Recorder();
  const done = new Promise<void>((resolve) => {
    page.onEnded = resolve;
  });
  const list = [":method", "GET", ":scheme", "http", ":path", "/health", ":authority", "x"];
  session.request(list, true, page);
  await done;
  expect(page.body).toBe("GET /health  false");
  expect(await http1Get({ port, path: "/health" })).toBe("200 GET /health  false");
  expect(await http1Get({ port, path: "/x", method: "POST" }, "abc")).toBe("200 POST /x abc false");
});

test("serves Node's HTTP/2 client", async () => {
  const { port } = await open({});
  const client = http2.connect(`http://127.0.0.1:${port}`);
  closers.push(() => client.destroy());
  const texts = await Promise.all(
    Array.from(
      { length: 50 },
      (_, i) =>
        new Promise<string>((resolve, reject) => {
          const request = client.request({ ":method": "POST", ":path": `/${i}`, "x-no": `${i}` });
          let text = "";
          request.on("data", (chunk: Buffer) => {
            text += chunk.toString();
          });
          request.on("end", () => resolve(text));
          request.on("error", reject);
          request.end("b".repeat(i * 1_000));
        }),
    ),
  );
  expect(texts).toEqual(
    Array.from({ length: 50 }, (_, i) => `POST /${i} ${"b".repeat(i * 1_000)} false`),
  );
});

test("transfers megabytes in both directions over real sockets", async () => {
  const big = Buffer.alloc(8 << 20, "z");
  const { port } = await open({
    onGrpcStream: (stream) => {
      const recorder = replyAtEnd(stream, big);
      const onData = recorder.onData.bind(recorder);
      recorder.onData = (source, start, end, endStream) => {
        onData(source, start, end, endStream);
        stream.consume(end - start);
      };
      return recorder;
    },
  });
  const session = await dial({ port });
  const calls = await Promise.all([1, 2, 3].map(() => grpcCall(session, big)));
  for (const call of calls) expect(call.bytes).toBe(big.length + 5);
});

test("supports ALPN, client certificates and replacing the certificate without a restart", async () => {
  const first = await makeCertificate();
  const second = await makeCertificate();
  const sessions: Http2Session[] = [];
  const listener = await open({
    tls: { ...first, ca: first.cert, requestCert: true, rejectUnauthorized: false },
    onSession: (session) => {
      sessions.push(session);
      return true;
    },
  });
  const { port } = listener;
  const tls = { ca: first.cert, servername: "localhost", key: first.key, cert: first.cert };
  const session = await dial({ port, tls });
  expect((await grpcCall(session)).ended).toBe(true);
  expect(sessions[0]?.peerCertificate()?.subject.O).toBe("Portal");
  expect(session.secure).toBe(true);
  listener.setSecureContext({ ...second, ca: first.cert });
  await expect(dial({ port, tls })).rejects.toThrow();
  const renewed = await dial({ port, tls: { ...tls, ca: second.cert } });
  expect((await grpcCall(renewed, Buffer.alloc(300_000))).ended).toBe(true);
});

test("serves on a Unix socket", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-http2-"));
  closers.push(() => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, "socket");
  await open({ path });
  expect((await grpcCall(await dial({ path }))).ended).toBe(true);
  expect(await http1Get({ socketPath: path, path: "/v" })).toBe("200 GET /v  false");
});

test("closes a connection with an unknown protocol", async () => {
  disableTimeouts();
  const { port } = await open({});
  const socket = net.connect(port, "127.0.0.1", () => socket.write("HELO example\r\n"));
  const received = await new Promise<number>((resolve, reject) => {
    let bytes = 0;
    socket.on("data", (chunk: Buffer) => {
      bytes += chunk.length;
    });
    socket.on("end", () => resolve(bytes));
    socket.on("error", reject);
  });
  expect(received).toBe(0);
});

test("close lets a request finish and then refuses connections", async () => {
  disableTimeouts();
  let finish: () => void = () => {};
  let begun: () => void = () => {};
  const hasBegun = new Promise<void>((resolve) => {
    begun = resolve;
  });
  const listener = await open({
    httpHandler: (_request, reply) =>
      new Promise<void>((resolve) => {
        begun();
        finish = () => {
          reply.send(200, {}, "late");
          resolve();
        };
      }),
  });
  const answer = http1Get({ port: listener.port, path: "/" });
  await hasBegun;
  const session = await dial({ port: listener.port });
  await grpcCall(session);
  const closed = listener.close(5_000);
  await session.whenClosed;
  finish();
  expect(await answer).toBe("200 late");
  await closed;
  await expect(dial({ port: listener.port })).rejects.toThrow("ECONNREFUSED");
});

test("close does not wait for idle keep-alive connections", async () => {
  disableTimeouts();
  const listener = await open({});
  const agent = new http.Agent({ keepAlive: true });
  closers.push(() => agent.destroy());
  const { port } = listener;
  await new Promise<void>((resolve) => {
    http.get({ port, agent }, (response) => response.resume().on("end", resolve));
  });
  await listener.close(10_000);
});

test("close ends a connection that has sent nothing", async () => {
  disableTimeouts();
  const listener = await open({});
  const { accepted, closed } = await silentConnection(listener.port);
  await listener.close(10_000);
  expect(accepted.destroyed).toBe(true);
  await closed;
});

test("rejects an address in use, and an aborted connection attempt", async () => {
  const { port } = await open({});
  await expect(listen({ port })).rejects.toThrow("EADDRINUSE");
  const signal = AbortSignal.abort(new Error("enough"));
  await expect(connect({ port, signal }, {})).rejects.toThrow("enough");
});

test("runs an HTTP handler and its abort listeners in their own async context", async () => {
  const storage = new AsyncLocalStorage<string>();
  const aborted: (string | undefined)[] = [];
  const { port } = await open({
    httpHandler({ path, signal }, reply) {
      if (storage.getStore() === undefined) storage.enterWith(path);
      signal.addEventListener("abort", () => aborted.push(storage.getStore()));
      if (!path.endsWith("/hang")) reply.send(200, {}, storage.getStore() ?? "");
    },
  });
  const client = http2.connect(`http://127.0.0.1:${port}`);
  closers.push(() => client.destroy());
  const get = async (path: string) => {
    let text = "";
    for await (const chunk of client.request({ ":path": path })) text += chunk;
    return text;
  };
  expect(await Promise.all(["/a", "/b"].map(get))).toEqual(["/a", "/b"]);
  expect(await get("/c")).toBe("/c");
  for (const path of ["/d/hang", "/e/hang"]) {
    const request = client.request({ ":path": path });
    request.on("error", () => {});
    await get("/after");
    request.close(8);
  }
  await expect.poll(() => aborted).toEqual(["/d/hang", "/e/hang"]);
});

test("logs the failures of an HTTP handler once per second, without the query string", async () => {
  const lines: string[] = [];
  const record = (line: string) => void lines.push(line);
  let nowMs = 0;
  const clock = Object.create(systemClock, { now: { value: () => nowMs } });
  const fail = (message: string) => () => {
    throw new Error(message);
  };
  const httpHandler = Object.assign(fail("no database"), { refusal: fail("no template") });
  const listener = await listen(
    { httpHandler, httpBodyBytesMax: 1 },
    { clock, log: logTo({ warn: record, error: record }) },
  );
  closers.push(() => listener.close(0));
  const { port } = listener;
  expect(await http1Get({ port, path: "/page?token=hunter2" })).toMatch(/^500 .*internal error/);
  nowMs += 1_000;
  expect(await http1Get({ port, method: "POST" }, "too long")).toMatch(/^413 /);
  expect(lines).toEqual([
    expect.stringMatching(/path='\/page' error='no database' stack=/),
    expect.stringMatching(/error='no template'.*suppressed=1/),
  ]);
});

test("does not log the abort of an HTTP request as a failure", async () => {
  const lines: string[] = [];
  const record = (line: string) => void lines.push(line);
  let aborted: Promise<unknown> | undefined;
  const httpHandler: HttpHandler = async ({ signal }) => {
    aborted = once(signal, "abort");
    await aborted;
    signal.throwIfAborted();
  };
  const listener = await listen({ httpHandler }, { log: logTo({ warn: record, error: record }) });
  closers.push(() => listener.close(0));
  const request = http.get({ port: listener.port, agent: false }).on("error", () => {});
  await expect.poll(() => aborted !== undefined, patience).toBe(true);
  request.destroy();
  await aborted;
  await new Promise(setImmediate);
  expect(lines).toEqual([]);
});
