import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { Repository, type Snapshot, timeOf, type Writer } from "./repository.ts";
import { thinOut } from "./retention.ts";
import { createTestRepository, hasBackupPrograms } from "./testing/test-repository.ts";

vi.mock("../../io/disk/no-space.ts", { spy: true });

const snapshot: Snapshot = { short_id: "0a1b2c3d", time: "", hostname: "one", paths: [] };
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "portal-repository-"));
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

const writer = (...tags: string[]): Writer => ({ tags, warn() {} });

describe.skipIf(!hasBackupPrograms)("retention", () => {
  const own = ["id=one", "cluster=new"];

  /** Saves a snapshot for each day and hour of a month, and returns the times that are left. */
  async function thin(saved: Record<string, string[]>, workers: string[] = []) {
    const options = createTestRepository(folder);
    const variables = { ...options.variables, TZ: "UTC" };
    const repository = new Repository({ ...options, variables });
    writeFileSync(join(folder, "file"), "");
    for (const [time, tags] of Object.entries(saved)) {
      const words = ["--host=one", `--time=2020-01-${time}:00:00`, join(folder, "file")];
      await repository.save(words, writer(...tags));
    }
    await thinOut(repository, writer(...own), workers);
    // restic 0.17 and later also keep the oldest snapshot while a rule has room for it.
    const left = (await repository.list()).map((it) => timeOf(it).slice(8, 13).replace("T", " "));
    return left.filter((time) => time !== "01 11");
  }

  test("deletes a server's old snapshots, but none of a server or cluster that is gone", async () => {
    const gone = { "01 09": ["id=gone", "cluster=new"], "01 10": ["id=one", "cluster=old"] };
    const times = ["01 11", "01 12", "01 13", "09 11", "09 12"];
    const saved = { ...gone, ...Object.fromEntries(times.map((time) => [time, own])) };
    expect(await thin(saved)).toEqual(["01 09", "01 10", "01 13", "09 11", "09 12"]);
  });

  test("spares the last good backup of an app whose data is absent, unless it was deleted", async () => {
    const saved = {
      "01 11": own,
      "01 12": [...own, "data=shop"],
      "01 13": [...own, "data=deleted"],
      "01 14": [...own, "data=shop", "damaged"],
      "01 15": [...own, "data=shop", "partial=shop"],
      "01 16": own,
      "09 11": own,
    };
    expect(await thin(saved, ["shop"])).toEqual(["01 12", "01 15", "01 16", "09 11"]);
  });
});

describe.skipIf(!hasBackupPrograms)("a download", () => {
  async function openSilentServer(signal?: AbortSignal) {
    const server = createServer((socket) => socket.on("error", () => {}).resume());
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    const { port } = server.address() as AddressInfo;
    const variables = {
      RESTIC_REPOSITORY: `s3:http://127.0.0.1:${port}/bucket`,
      AWS_ACCESS_KEY_ID: "id",
      AWS_SECRET_ACCESS_KEY: "secret",
    };
    const options = { location: "there", variables, key: "key", cacheFolder: folder, signal };
    return { repository: new Repository(options), connected: once(server, "connection") };
  }

  test("from a server that never answers ends", async () => {
    const { repository, connected } = await openSilentServer();
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    let failure: unknown;
    const ended = repository.download(snapshot, folder).catch((error) => {
      failure = error;
    });
    await Promise.race([connected, ended]);
    await expect
      .poll(() => vi.advanceTimersByTime(300_000) && String(failure))
      .toContain("it timed out");
  });

  test("ends with its signal", async () => {
    const controller = new AbortController();
    const { repository, connected } = await openSilentServer(controller.signal);
    const download = repository.download(snapshot, folder);
    await connected;
    controller.abort(new Error("interrupted"));
    await expect(download).rejects.toThrow("interrupted");
  });

  test("to a full disk is not blamed on the repository", async () => {
    const repository = new Repository(createTestRepository(folder));
    await expect(repository.download(snapshot, folder)).rejects.toThrow("cannot read from");
    vi.mocked(freeBytesIn).mockResolvedValueOnce(0);
    await expect(repository.download(snapshot, folder)).rejects.toThrow("disk is full");
  });
});

test.skipIf(!hasBackupPrograms)("a save names the files that restic could not read", async () => {
  const repository = new Repository(createTestRepository(folder));
  writeFileSync(join(folder, "file"), "");
  // Reading the start of this file fails even for root.
  const path = `/proc/${process.pid}/mem`;
  const { id, unread } = await repository.save([join(folder, "file"), path], writer("id=one"));
  expect(unread.map((it) => it.path)).toEqual([path]);
  expect((await repository.list()).map((it) => it.short_id)).toEqual([id]);
});
