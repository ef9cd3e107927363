// A member must start on a full disk, and must be able to free a disk that it has filled itself.
// The tests mount a small tmpfs, which requires root.
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { connect } from "../support/etcd-client.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { isLong } from "../support/length.ts";
import { mainScript, type Server, spawnServer } from "../support/servers.mjs";

const noSpace = { details: "etcdserver: mvcc: database space exceeded" };
const patience = { timeout: patienceMs, interval: 100 };

test.for<"kill" | "terminate">(isLong ? ["kill", "terminate"] : ["kill"])(
  "after %s, a member starts on a full disk, serves logins and reads, and resumes",
  async (stop, { skip }) => {
    const { root, start, call, client } = await setUp("16m", skip);
    const logIn = async () => {
      client.token = undefined;
      client.token = (await call<{ token: string }>("authenticate", user)).token;
    };
    const user = { name: "root", password: "secret" };
    const fill = () => {
      for (const bytes of [1 << 20, 4096])
        expect(() => {
          for (;;) appendFileSync(join(root, "filler"), Buffer.alloc(bytes));
        }).toThrow("ENOSPC");
    };
    let server = await start();
    await call("userAdd", user);
    await call("userGrantRole", { user: "root", role: "root" });
    await call("authEnable");
    await logIn();
    await call("put", { key: Buffer.from("kept"), value: Buffer.from("1") });
    fill();
    // Deletes are always admitted, so they can use up the WAL's preallocated space.
    for (const bytes of [100_000, 3000, 100, 1]) {
      const deleteForever = async () => {
        for (;;) await call("deleteRange", { key: Buffer.alloc(bytes, 1) });
      };
      await expect(deleteForever()).rejects.toMatchObject(noSpace);
    }

    for (const _ of ["first restart", "second restart"]) {
      await server[stop]();
      fill();
      server = await start();
      await logIn();
      expect(await call("range", { key: Buffer.from("kept") })).toMatchObject({ count: 1 });
      await expect(call("put", { key: Buffer.from("refused") })).rejects.toMatchObject(noSpace);
    }

    rmSync(join(root, "filler"));
    await expect.poll(() => call("put", { key: Buffer.from("later") }), patience).toBeDefined();
    await server.kill();
    await start();
    await logIn();
    const all = { key: Buffer.from("a"), rangeEnd: Buffer.from("z") };
    expect(await call("range", all)).toMatchObject({ count: 2 });
  },
);

test.for(isLong ? ["the same disk", "another disk"] : ["the same disk"])(
  "with its WAL on %s, a member frees the disk that it has filled",
  async (place, { skip }) => {
    const { root, start, call } = await setUp("64m", skip);
    const args = place === "the same disk" ? [] : ["--wal-dir", `${root}-wal`];
    const server = await start(args);
    let count = 0;
    // Neighbouring keys belong to different groups, so that every file keeps most of its rows.
    const put = () => {
      const success = Array.from({ length: 100 }, (_, at) => {
        const value = { key: Buffer.from(`${at % 4}/${count + at}`), value: randomBytes(2000) };
        return { request: { $case: "requestPut", value } };
      });
      return call("txn", { success }).then(() => (count += 100));
    };
    const putForever = async () => {
      for (;;) await put();
    };
    await expect(putForever()).rejects.toMatchObject(noSpace);
    await server.kill();
    await start(args);

    const { header } = await call<{ header: { revision: number } }>("deleteRange", {
      key: Buffer.from("0/"),
      rangeEnd: Buffer.from("00"),
    });
    await call("compact", { revision: header.revision, physical: true });
    const sizeBytes = async () => (await call<{ dbSize: number }>("status")).dbSize;
    await expect.poll(sizeBytes, patience).toBeLessThan(0.85 * 2000 * count);
    const all = { key: Buffer.from("0"), rangeEnd: Buffer.from("9"), countOnly: true };
    expect(await call("range", all)).toMatchObject({ count: 0.75 * count });
    await expect.poll(put, patience).toBeDefined();
  },
);

test("many long keys do not make a mostly free disk count as full", async ({ skip }) => {
  const { start, call } = await setUp("20m", skip);
  await start();
  // The keys total 16 MB, but the database shares their prefix and takes about 3 MB.
  for (let count = 0; count < 80_000; count += 100) {
    const success = Array.from({ length: 100 }, (_, at) => {
      const value = { key: Buffer.from(String(count + at).padStart(200, "0")) };
      return { request: { $case: "requestPut", value } };
    });
    // A burst may be refused until it has been flushed.
    await expect.poll(() => call("txn", { success }), patience).toBeDefined();
  }
});

async function setUp(size: string, skip: () => never) {
  const root = mkdtempSync(join(tmpdir(), "portal-full-"));
  onTestFinished(() => {
    spawnSync("umount", ["-l", root]);
    for (const path of [root, `${root}-wal`]) rmSync(path, { recursive: true, force: true });
  });
  if (spawnSync("mount", ["-t", "tmpfs", "-o", `size=${size}`, "tmpfs", root]).status !== 0) skip();
  const [port, peerPort] = await freePorts(2);
  const [url, peerUrl] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peerPort}`];
  const client = connect(`127.0.0.1:${port}`);
  onTestFinished(() => client.close());
  const call = <Response>(name: string, request?: object) =>
    client.call<Response>(name, request, { timeoutMs: patience.timeout });
  const start = async (extra: readonly string[] = []): Promise<Server> => {
    const server = spawnServer({
      name: "portal",
      command: [
        ...[process.execPath, mainScript, "server"],
        ...["--data-dir", join(root, "data"), "--bcrypt-cost", "4", "--listen-native-urls", ""],
        ...["--listen-client-urls", url, "--advertise-client-urls", url],
        ...["--listen-peer-urls", peerUrl, ...extra],
      ],
    });
    onTestFinished(async () => void (await server.kill()));
    let hasExited = false;
    void server.exited.then(() => (hasExited = true));
    await expect
      .poll(async () => hasExited || (await fetch(`${url}/version`)).ok, patience)
      .toBe(true);
    expect(hasExited, server.output).toBe(false);
    await client.connected(patience.timeout);
    return server;
  };
  return { root, start, call, client };
}
