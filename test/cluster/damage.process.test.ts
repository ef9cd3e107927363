// Damages the WAL of a single member. A torn last write is repaired. After a flipped byte or a
// truncated earlier segment, the member refuses to start and reports the file and the offset.
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { connect } from "../support/etcd-client.mjs";
import { isLong } from "../support/length.ts";
import { ServerStartError, startPortal } from "../support/servers.mjs";

const root = mkdtempSync(join(tmpdir(), "portal-damage-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const sectorBytes = 512;
const valueBytes = 4_000;
const everyKey = { key: Buffer.of(0), rangeEnd: Buffer.of(0), countOnly: true };

interface RangeResponse {
  readonly count: number;
  readonly kvs: readonly { readonly value: Uint8Array }[];
}

test("a torn last write is truncated and all earlier writes survive", async () => {
  const dataDir = join(root, "torn");
  await fill(dataDir, 20, valueBytes);
  const [segment] = segmentsOf(dataDir);
  const bytes = readFileSync(segment!);
  const end = endOfRecords(bytes);
  const tornFrom = (Math.floor(end / sectorBytes) - 2) * sectorBytes;
  bytes.fill(0, tornFrom);
  writeFileSync(segment!, bytes);

  const server = await startPortal({ dataDir });
  const client = connect(server.endpoint);
  const { count } = await client.call<RangeResponse>("range", everyKey);
  expect(Number(count)).toBe(19);
  await client.call("put", { key: Buffer.from("after"), value: Buffer.from("repair") });
  client.close();
  await server.kill();

  const again = await startPortal({ dataDir });
  const other = connect(again.endpoint);
  expect(Number((await other.call<RangeResponse>("range", everyKey)).count)).toBe(20);
  other.close();
  await again.terminate();
});

test("a flipped byte in the middle of the WAL prevents startup, and the error names the file and offset", async () => {
  const dataDir = join(root, "flipped");
  await fill(dataDir, 20, valueBytes);
  const [segment] = segmentsOf(dataDir);
  const bytes = readFileSync(segment!);
  const offset = Math.floor(endOfRecords(bytes) / 2);
  bytes[offset]! ^= 0x40;
  writeFileSync(segment!, bytes);
  await expectStartFailure(dataDir, segment!);
});

test.runIf(isLong)(
  "a truncated earlier segment prevents startup, and the error names the file and offset",
  async () => {
    const dataDir = join(root, "short");
    // Values that together need more than one segment of 64 MB.
    await fill(dataDir, 66, 1_000_000);
    const segments = segmentsOf(dataDir);
    expect(segments.length).toBeGreaterThan(1);
    const [first] = segments;
    truncateSync(first!, 40_000_000);
    await expectStartFailure(dataDir, first!);
  },
);

/** Writes `count` keys one after another and kills the member at once, so that the last ones are only in the log. */
async function fill(dataDir: string, count: number, bytes: number) {
  // With this interval the memtable is flushed only when it is full, however slow the test is.
  const server = await startPortal({ dataDir, args: ["--backend-batch-interval=1h"] });
  const client = connect(server.endpoint);
  for (let index = 0; index < count; index += 1) {
    await client.call("put", {
      key: Buffer.from(`key-${index}`),
      value: Buffer.alloc(bytes, 1 + index),
    });
  }
  client.close();
  await server.kill();
}

function segmentsOf(dataDir: string): string[] {
  const folder = join(dataDir, "member/wal");
  return readdirSync(folder)
    .filter((name) => name.endsWith(".wal"))
    .sort()
    .map((name) => join(folder, name));
}

/** Returns the offset at which the segment's preallocated zeros begin. */
function endOfRecords(bytes: Buffer): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end -= 1;
  return end;
}

async function expectStartFailure(dataDir: string, segment: string) {
  const failure = await startPortal({ dataDir }).then(
    async (server) => {
      await server.kill();
      return undefined;
    },
    (error: unknown) => error,
  );
  expect(failure).toBeInstanceOf(ServerStartError);
  const { status, output } = failure as ServerStartError;
  expect(status).not.toBe(0);
  expect(output).toContain(segment.split("/").at(-1));
  expect(output).toMatch(/damaged at byte \d+/);
}
