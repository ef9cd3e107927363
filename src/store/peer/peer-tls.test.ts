import { once } from "node:events";
import net from "node:net";
import tls from "node:tls";
import { afterEach, beforeAll, expect, test } from "vitest";
import { disableTimeouts } from "../../../test/support/disable-timeouts.ts";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { silentConnection } from "../../../test/support/silent-connection.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { recordingLogger } from "../../base/testing/recording-logger.ts";
import { MessageType } from "../raft/message.ts";
import { PeerListener, type PeerListenTls } from "./peer-listener.ts";
import { aMessage } from "./testing/any-message.ts";
import { makeCertificate, type Pair } from "./testing/certificates.ts";
import { isConnected, startMember, type TestMember } from "./testing/test-member.ts";

ignoreStalls();

const fastLimits = { idleTimeoutMs: 300, dialTimeoutMs: 1000, minRedialMs: 10, maxRedialMs: 40 };

let ours: Pair;
let renewed: Pair;
let foreign: Pair;
const members: TestMember[] = [];

beforeAll(async () => {
  const names = ["ours", "renewed", "foreign"];
  [ours, renewed, foreign] = (await Promise.all(names.map(makeCertificate))) as [Pair, Pair, Pair];
});

afterEach(async () => {
  await Promise.all(members.splice(0).map((member) => member.close()));
});

/** Returns mutual TLS options. Each certificate is its own CA. */
function listenTls(pair: Pair, ca: readonly Pair[]): PeerListenTls {
  const authorities = ca.map(({ cert }) => cert);
  return { options: { ...pair, ca: authorities, requestCert: true, rejectUnauthorized: true } };
}

function dialTls(pair: Pair | undefined, ca: readonly Pair[]) {
  return { ...pair, ca: ca.map(({ cert }) => cert) };
}

async function start(
  id: bigint,
  listen: PeerListenTls,
  tls: ReturnType<typeof dialTls>,
): Promise<TestMember> {
  const member = await startMember(id, { listenTls: listen, tls, limits: fastLimits });
  members.push(member);
  return member;
}

function introduce(one: TestMember, two: TestMember): void {
  one.transport.addPeer(two.id, [two.url]);
  two.transport.addPeer(one.id, [one.url]);
}

test("members with certificates from the same CA exchange messages", async () => {
  const one = await start(1n, listenTls(ours, [ours]), dialTls(ours, [ours]));
  const two = await start(2n, listenTls(ours, [ours]), dialTls(ours, [ours]));
  introduce(one, two);
  await expect.poll(() => isConnected(one) && isConnected(two)).toBe(true);
  one.transport.send([aMessage({ type: MessageType.heartbeat, from: 1n, to: 2n, commit: 6 })]);
  await expect.poll(() => two.handler.messages).toHaveLength(1);
});

test("streams carry messages when the peer URLs have host names", async () => {
  const tls = { ...dialTls(ours, [ours]), checkServerIdentity: () => undefined };
  const one = await start(1n, listenTls(ours, [ours]), tls);
  const two = await start(2n, listenTls(ours, [ours]), tls);
  // Only the lowercase name is dialed without a look-up.
  one.transport.addPeer(two.id, [two.url.replace("127.0.0.1", "LOCALHOST")]);
  two.transport.addPeer(one.id, [one.url.replace("127.0.0.1", "LOCALHOST")]);
  await expect.poll(() => isConnected(one) && isConnected(two)).toBe(true);
  one.transport.send([aMessage({ type: MessageType.heartbeat, from: 1n, to: 2n, commit: 6 })]);
  await expect.poll(() => two.handler.messages).toHaveLength(1);
});

test("rejects peers with no certificate, an untrusted certificate or no TLS", async () => {
  const one = await start(1n, listenTls(ours, [ours]), dialTls(ours, [ours, foreign]));
  const bare = await start(2n, listenTls(ours, [ours]), dialTls(undefined, [ours]));
  const stranger = await start(3n, listenTls(foreign, [foreign]), dialTls(foreign, [ours]));
  const plain = await startMember(4n, { limits: fastLimits });
  members.push(plain);
  for (const other of [bare, stranger, plain]) {
    other.transport.addPeer(1n, [one.url.replace("https", other === plain ? "http" : "https")]);
    one.transport.addPeer(other.id, [other.url]);
    other.transport.send([aMessage({ type: MessageType.heartbeat, from: other.id, to: 1n })]);
  }
  await expect
    .poll(() => [bare, stranger, plain].every(({ handler }) => handler.unreachable.length > 0))
    .toBe(true);
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(one.handler.messages).toEqual([]);
  for (const other of [bare, stranger, plain]) {
    expect(other.transport.health()[0]?.activeSinceMs).toBeUndefined();
  }
});

test("does not connect to a peer whose server certificate is untrusted", async () => {
  const one = await start(1n, listenTls(ours, [ours]), dialTls(ours, [ours]));
  const two = await start(2n, listenTls(foreign, [ours]), dialTls(ours, [ours]));
  introduce(one, two);
  await expect.poll(() => two.transport.streamsWith(1n)).toBeGreaterThanOrEqual(2);
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(one.transport.streamsWith(2n)).toBe(2); // Only the streams that the peer opened.
});

test("rejects a peer that fails the certificate check", async () => {
  const seen: (string | undefined)[] = [];
  const refuses: PeerListenTls["refuses"] = async (certificate, remote) => {
    seen.push(certificate?.subjectaltname, remote);
    return "not one of ours";
  };
  const one = await start(1n, { ...listenTls(ours, [ours]), refuses }, dialTls(ours, [ours]));
  const two = await start(2n, listenTls(ours, [ours]), dialTls(ours, [ours]));
  introduce(one, two);
  await expect.poll(() => seen.length > 0 && isReading(one)).toBe(true);
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(two.transport.streamsWith(1n)).toBe(2);
  expect(seen.slice(0, 2)).toEqual(["IP Address:127.0.0.1", "127.0.0.1"]);
});

function isReading(member: TestMember): boolean {
  return member.transport.health().every(({ id }) => member.transport.streamsWith(id) >= 2);
}

test("replacing certificates at runtime keeps existing connections open", async () => {
  const one = await start(1n, listenTls(ours, [ours]), dialTls(ours, [ours]));
  const two = await start(2n, listenTls(ours, [ours]), dialTls(ours, [ours]));
  introduce(one, two);
  await expect.poll(() => isConnected(one) && isConnected(two)).toBe(true);
  const since = one.transport.health()[0]?.activeSinceMs;
  for (const member of [one, two]) {
    member.listener.setTls(listenTls(renewed, [renewed]));
    member.transport.setTls(dialTls(renewed, [renewed]));
  }
  const three = await start(3n, listenTls(renewed, [renewed]), dialTls(renewed, [renewed]));
  introduce(one, three);
  await expect.poll(() => one.transport.streamsWith(3n)).toBe(4);
  await expect.poll(() => three.transport.streamsWith(1n)).toBe(4);
  expect(one.transport.streamsWith(2n)).toBe(4);
  expect(one.transport.health()[0]?.activeSinceMs).toBe(since);
});

test("a pending handshake does not keep the listener from closing", async () => {
  const listener = await PeerListener.open({
    host: "127.0.0.1",
    tls: listenTls(ours, [ours]),
    server: undefined,
    log: silentLogger,
  });
  disableTimeouts();
  const { accepted, closed } = await silentConnection(listener.port);
  const closing = listener.close();
  expect(accepted.destroyed).toBe(true);
  await Promise.all([closing, closed]);
});

test.each([
  ["peer", 2],
  ["listener", 0],
])("two new connections that the %s closes cause %d warnings", async (closer, count) => {
  const { logger: log, lines } = recordingLogger();
  const host = "127.0.0.1";
  const options = { host, tls: listenTls(ours, [ours]), server: undefined, log };
  const listener = await PeerListener.open(options);
  const { port } = listener;
  const inHandshake = net.connect(port, host).on("error", () => {});
  await new Promise((resolve) => inHandshake.write("\x16", resolve));
  const unused = tls.connect({ host, port, ...dialTls(ours, [ours]) }).on("error", () => {});
  // The server sends a session ticket when it has finished the handshake.
  await once(unused.resume(), "session");
  if (closer === "peer") {
    for (const socket of [inHandshake, unused]) socket.destroy();
    await expect.poll(() => lines("rejected")).toHaveLength(count);
  }
  await listener.close();
  // The sockets emit their last events after the listener has closed.
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(lines("rejected")).toHaveLength(count);
});
