import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import { Repository, type Snapshot, timeOf, type Writer } from "./repository.ts";

const has = (name: string) => !spawnSync(name, ["--help"]).error;
const snapshot: Snapshot = { short_id: "0a1b2c3d", time: "", hostname: "one", paths: [] };
let folder: string;
let warnings: string[];

beforeEach(() => {
  [folder, warnings] = [mkdtempSync(join(tmpdir(), "portal-repository-")), []];
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

function open(variables: Record<string, string>): Repository {
  return new Repository({
    location: "there",
    variables,
    key: "key",
    cacheFolder: join(folder, "cache"),
  });
}

function writer(...tags: string[]): Writer {
  return { tags, warn: (text) => warnings.push(text), isDown: async (host) => host === "dead" };
}

describe.skipIf(!has("restic") || !has("setpriv"))("with restic", () => {
  test("pruning deletes a server's old snapshots, but none of a server or cluster that is gone", async () => {
    const repository = open({ RESTIC_REPOSITORY: join(folder, "repository"), TZ: "UTC" });
    await repository.open(true);
    writeFileSync(join(folder, "file"), "");
    const own = writer("id=one", "cluster=new");
    const saved = [
      ["01 09", writer("id=gone", "cluster=new")],
      ["01 10", writer("id=one", "cluster=old")],
      // restic 0.17 and later also keep the oldest snapshot while a rule has room for it.
      ["01 11", own],
      ["01 12", own],
      ["01 13", own],
      ["09 11", own],
      ["09 12", own],
    ] as const;
    for (const [time, by] of saved)
      await repository.save(
        ["--host=one", `--time=2020-01-${time}:00:00`, join(folder, "file")],
        by,
      );
    await repository.prune(own);
    const left = (await repository.list()).map((it) => timeOf(it).slice(8, 13));
    expect(left.filter((time) => time !== "01T11")).toEqual([
      "01T09",
      "01T10",
      "01T13",
      "09T11",
      "09T12",
    ]);
  });

  test("a download from a server that never answers ends", async () => {
    const server = createServer((socket) => socket.on("error", () => {}).resume());
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    const { port } = server.address() as AddressInfo;
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    const credentials = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
    const repository = open({
      RESTIC_REPOSITORY: `s3:http://127.0.0.1:${port}/bucket`,
      ...credentials,
    });
    let failure: unknown;
    const ended = repository.download(snapshot, folder).catch((error) => {
      failure = error;
    });
    await Promise.race([once(server, "connection"), ended]);
    await expect
      .poll(() => vi.advanceTimersByTime(300_000) && String(failure))
      .toContain("it timed out");
  });
});

// The scripts print the messages of restic 0.14 and 0.18.
describe.skipIf(!has("setpriv"))("with a script in place of restic", () => {
  function fake(script: string): Repository {
    const text = `#!/bin/sh\ncd ${folder}; shift 2; echo "$*" >> calls\n${script}`;
    writeFileSync(join(folder, "restic"), text, { mode: 0o755 });
    return open({ PATH: `${folder}:${process.env.PATH}` });
  }

  /** The lock ends with the call that follows `calls` others, or when it is removed. */
  function locked(holder: string, age: string, calls: number): Repository {
    const { setTimer } = systemClock;
    vi.spyOn(systemClock, "setTimer").mockImplementation((_, fire) => setTimer(0, fire));
    return fake(`test $1 = unlock || grep -q remove-all calls || test $(wc -l < calls) -gt ${calls} && exit
      echo "unable to create lock in backend: repository is already locked ${holder} by root (UID 0, GID 0)
lock was created at 2026-11-21 10:30:00 (${age} ago)" >&2; exit 1`);
  }

  test.each([
    ["exclusively by PID 7 on dead", "6m1.5s", true],
    ["exclusively by PID 7 on dead", "5m59.5s", false],
    ["exclusively by PID 7 on dead", "12.5ms", false],
    ["exclusively by PID 7 on laptop", "20m0s", false],
    ["by PID 7 on dead", "20m0s", false],
  ])("a lock %s from %s ago is named, and is removed: %s", async (holder, age, isRemoved) => {
    await locked(holder, age, 4).prune(writer());
    expect(warnings[0]).toMatch(new RegExp(`${holder}.*Waiting for up to 40 minutes`));
    expect(readFileSync(join(folder, "calls"), "utf8").includes("--remove-all")).toBe(isRemoved);
  });

  test("the wait for a lock ends", async () => {
    const repository = locked("by PID 7 on laptop", "1s", 1000);
    await expect(repository.prune(writer())).rejects.toThrow("locked by PID 7 on laptop");
  });

  test("a full disk during a download is not blamed on the repository", async () => {
    const repository = fake(`test $2 = --help && exit
      printf 'ignoring error for /a: write /a: no space left on device\\nFatal: There were 1 errors' >&2; exit 1`);
    await expect(repository.download(snapshot, folder)).rejects.toThrow(
      "this server's disk is full",
    );
  });
});
