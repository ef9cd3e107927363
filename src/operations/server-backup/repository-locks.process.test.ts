// Tests the locks with real restic processes, which hold theirs while they wait for input.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import { Repository } from "./repository.ts";
import { awaitLocks } from "./repository-locks.ts";
import { startBackupSite } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

const hasNamespaces = spawnSync("unshare", ["--uts", "true"]).status === 0;

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function startSite() {
  const site = startBackupSite();
  const locks = () =>
    readdirSync(join(site.options.location, "locks")).filter((name) => name.length === 64);
  const open = (identity: string, { isIsolated = true } = {}) => {
    const repository = new Repository({ ...site.options, server: { agent: "debian", identity } });
    if (!isIsolated) repository.restic.privateHostName = async () => undefined;
    return repository;
  };
  /**
   * Leaves a fresh lock whose process does not exist here. To restic, that is what the lock of a
   * running backup on another machine looks like.
   */
  async function leaveLock(repository: Repository) {
    let child: ChildProcess | undefined;
    onTestFinished(() => void child?.kill("SIGKILL"));
    const ended = repository.restic.run(["backup", "--stdin"], {
      async run([program = "", ...words], options) {
        child = spawn(program, words, { env: options?.env ?? {} });
        await once(child, "exit");
        return { exitCode: undefined, output: "", errors: "" };
      },
    });
    await expect.poll(locks).toHaveLength(1);
    child?.kill("SIGKILL");
    await ended;
  }
  /** Resolves to the warning with which a prune begins to wait, or to "pruned". */
  const tryToPrune = (repository: Repository) =>
    repository
      .write(["prune"], { tags: [], warn: (text) => expect.unreachable(text) })
      .then(() => "pruned", String);
  return { ...site, locks, open, leaveLock, tryToPrune };
}

describe.skipIf(!hasBackupPrograms)("a lock", () => {
  test.skipIf(!hasNamespaces)("is removed early only by the server that took it", async () => {
    const { options, locks, open, leaveLock, tryToPrune } = startSite();
    await leaveLock(open("one"));
    expect(await tryToPrune(open("two"))).toMatch(/locked by process \d+ on debian-\w+\. Waiting/);
    // Release 0.4.0 runs this before every command, under the machine's host name.
    const env = { ...process.env, ...options.variables, RESTIC_PASSWORD: options.key };
    expect(spawnSync("restic", ["unlock", "--no-cache"], { env }).status).toBe(0);
    expect(locks()).toHaveLength(1);
    expect(await tryToPrune(open("one"))).toBe("pruned");
  });

  test("with this machine's host name is not removed, with or without a namespace", async () => {
    const { locks, open, leaveLock, tryToPrune } = startSite();
    await leaveLock(open("one", { isIsolated: false }));
    for (const isIsolated of [true, false])
      expect(await tryToPrune(open("two", { isIsolated }))).toContain(`on ${hostname()}. Waiting`);
    expect(locks()).toHaveLength(1);
  });

  test("is removed without a namespace once it is 30 minutes old", async () => {
    const { open, leaveLock, tryToPrune } = startSite();
    await leaveLock(open("one", { isIsolated: false }));
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 31 * 60_000 });
    expect(await tryToPrune(open("two", { isIsolated: false }))).toBe("pruned");
  });

  test("of another server's backup delays neither a backup nor its check", async () => {
    const { open, leaveLock, backUp, warnings } = startSite();
    await leaveLock(open("two"));
    await backUp();
    expect(warnings).toEqual([]);
  });

  test("of a prune that began before the snapshot delays the check until its damage is done", async () => {
    const site = startSite();
    const repository = site.open("one");
    const run = repository.restic.run.bind(repository.restic);
    const lock = { time: new Date(), exclusive: true, hostname: "two", pid: 7 };
    let isPruning = false;
    repository.restic.run = async (words, options) => {
      const reply = (output: string) => ({ exitCode: 0, output, errors: "" });
      if (isPruning && words[0] === "check") expect.unreachable("checked during the prune");
      if (isPruning && words[1] === "locks") return reply("id");
      if (words[1] === "lock") return reply(JSON.stringify(lock));
      isPruning ||= words[0] === "backup";
      return run(words, options);
    };
    const warn = vi.fn(() => {
      isPruning = false;
    });
    await site.backUp({ repository, warn });
    expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("process 7 on two"));
  });

  test("that is renewed for ever ends the wait", async () => {
    const { restic } = startSite().open("one");
    const lock = JSON.stringify({ time: new Date(), exclusive: false, hostname: "two", pid: 7 });
    restic.run = async ([verb]) => ({
      exitCode: 0,
      output: verb === "cat" ? lock : "id",
      errors: "",
    });
    const { setTimer } = systemClock;
    vi.spyOn(systemClock, "setTimer").mockImplementation((_, fire) => setTimer(0, fire));
    await expect(awaitLocks(restic, "exclusive", () => {})).rejects.toThrow("process 7 on two");
  });
});
