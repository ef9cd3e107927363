// Tests the download of a database between real transports on loopback.
import { expect, onTestFinished, test } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { requestDatabase } from "./database-transfer.ts";
import { identityHeaders, paths } from "./peer-protocol.ts";
import { requestPeer } from "./peer-request.ts";
import { startMember, testClusterId } from "./testing/test-member.ts";
import type { DatabaseRequest, TransportHandler } from "./types.ts";

const request = {
  clusterId: testClusterId,
  memberId: 2n,
  committed: { index: 5, term: 2 },
  isProbe: false,
  isInvited: true,
  held: { file: 4096 },
};
const description = { index: 7, raftTerm: 3, isLeader: true, sizeBytes: 99 };

async function startDonor(chunks: () => AsyncIterable<Uint8Array>) {
  const member = await startMember(1n);
  onTestFinished(() => member.close());
  const calls: { asked: DatabaseRequest; signal: AbortSignal }[] = [];
  (member.handler as TransportHandler).offerDatabase = async (asked, signal) => {
    calls.push({ asked, signal });
    return { ...description, chunks: chunks() };
  };
  const abort = new AbortController();
  const { dialer, identity } = member.transport.context;
  const download = (asked: DatabaseRequest = request) =>
    requestDatabase(dialer, member.url, asked, abort.signal);
  return { member, dialer, identity, calls, abort, download };
}

async function collect(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const chunk of chunks) parts.push(Buffer.from(chunk));
  return Buffer.concat(parts);
}

async function* endless() {
  for (;;) yield Buffer.alloc(65_536);
}

test("streams chunks that share one buffer", async () => {
  const buffer = Buffer.alloc(2 << 20);
  const { download, calls } = await startDonor(async function* () {
    for (const byte of [1, 2, 3]) yield buffer.fill(byte);
  });
  const { chunks, ...offer } = await download();
  expect(offer).toEqual(description);
  expect(calls[0]?.asked).toMatchObject(request);
  const expected = Buffer.concat([1, 2, 3].map((byte) => Buffer.alloc(buffer.length, byte)));
  expect((await collect(chunks)).equals(expected)).toBe(true);
});

test("a donor's failure does not look like the end of the archive", async () => {
  const { download } = await startDonor(async function* () {
    yield Buffer.alloc(10);
    throw new Error("damaged");
  });
  await expect(download().then(({ chunks }) => collect(chunks))).rejects.toThrow();
});

test("a request for history carries its span, and an invalid span is refused", async () => {
  const { download, calls } = await startDonor(async function* () {});
  const history = { main: 2 ** 53 - 2, sub: 3, revision: 2 ** 53 - 1, compactRevision: -1 };
  await download({ ...request, history });
  expect(calls[0]?.asked.history).toEqual(history);
  for (const wrong of [{ main: 0 }, { sub: 2 ** 32 }, { revision: 2 ** 53 }])
    await expect(download({ ...request, history: { ...history, ...wrong } })).rejects.toThrow(
      "malformed",
    );
  await expect(download({ ...request, history, clusterId: 7n })).rejects.toThrow("cluster ID");
  expect(calls).toHaveLength(1);
});

test("the refusal of a damaged donor keeps its status", async () => {
  const { download } = await startDonor(() => {
    throw new StatusError(Status.DATA_LOSS, "its database is damaged too");
  });
  await expect(download()).rejects.toMatchObject({ code: Status.DATA_LOSS });
});

test("a slow receiver buffers little", async () => {
  const { download } = await startDonor(endless);
  let totalBytes = 0;
  for await (const { length } of (await download()).chunks) {
    expect(length).toBeLessThan(2 << 20);
    totalBytes += length;
    if (totalBytes > 3 << 20) break;
    await delay(systemClock, 30);
  }
});

test("releases the database when the receiver leaves", async () => {
  const { download, calls, abort } = await startDonor(endless);
  await download();
  expect(calls[0]?.signal.aborted).toBe(false);
  abort.abort();
  await expect.poll(() => calls[0]?.signal.aborted).toBe(true);
});

test("refuses another cluster, a GET, a web page and a malformed request", async () => {
  const { download, calls, dialer, identity, member } = await startDonor(endless);
  await expect(download({ ...request, clusterId: 9n })).rejects.toThrow("cluster ID mismatch");
  await expect(download({ ...request, held: { file: -1 } })).rejects.toThrow("malformed");
  const statusOf = async (method: "GET" | "POST", more = {}) => {
    const headers = {
      ...identityHeaders(identity),
      "x-portal-archive": "2",
      "x-portal-database": "0,0,0,0",
      ...more,
    };
    return (
      await requestPeer(dialer, member.url, {
        method,
        path: paths.database,
        headers,
        body: Buffer.from("{}"),
        timeoutMs: 10_000,
      })
    ).status;
  };
  expect(await statusOf("GET")).toBe(405);
  expect(await statusOf("POST", { origin: "http://page.test" })).toBe(403);
  expect(await statusOf("POST", { "x-portal-database": "-1,x" })).toBe(400);
  expect(calls).toEqual([]);
});

test("names the limit that a list of held files exceeds", async () => {
  const { download } = await startDonor(endless);
  const held = { file: 1, ["x".repeat(16 << 20)]: 1 };
  await expect(download({ ...request, held })).rejects.toThrow("exceeds 16777216 bytes");
});

test("recognizes a member without the endpoint", async () => {
  const { download, member } = await startDonor(endless);
  member.server.handle = (_, response) => Boolean(response.writeHead(404).end());
  await expect(download()).rejects.toMatchObject({ code: Status.UNIMPLEMENTED });
});
