// Starts members and clusters, optionally with one member whose data is wrong, and runs the backup
// commands against them.

import { createHash } from "node:crypto";
import { mkdtempSync } from "node:fs";
import { readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import type { Client } from "../../src/client/client.ts";
import { Portal } from "../../src/portal.ts";
import { freePorts } from "./free-ports.mjs";

export const [right, wrong] = ["balance=1000", "balance=9000"];
const fast = { "unsafe-no-fsync": "true", "compact-hash-check-time": "1h", "bcrypt-cost": "4" };

interface ClusterOptions {
  /** 1 gives the first member a wrong balance. */
  readonly odd?: 0 | 1;
  /** Makes the members advertise `hiddenUrl`, or else a port on which nothing listens. */
  readonly isHidden?: boolean;
  readonly hiddenUrl?: string;
  /** The number of keys that are written after the account, which keeps it out of the samples. */
  readonly later?: number;
}

/** The results of `#takeSnapshots`, which the tests share. */
const snapshots = new Map<number, { early: Buffer; sound: Buffer }>();

/** The members and files of one test. */
export class BackupWorld {
  readonly folder = mkdtempSync(join(tmpdir(), "backup-cluster-"));
  readonly running = new Set<Portal>();
  /** The destination of the backups, which a test may replace with an S3 URL. */
  backups = join(this.folder, "backups");
  #files = 0;

  async close(): Promise<void> {
    await Promise.all([...this.running].map((member) => member.close()));
    await rm(this.folder, { recursive: true, force: true });
  }

  newPath(): string {
    return join(this.folder, `${++this.#files}.db`);
  }

  /** Lists the files of the backups. */
  async names(): Promise<string[]> {
    return (await readdir(this.backups)).filter((name) => name !== "LOCK").sort();
  }

  /** Restores the backups into a snapshot, and returns its bytes as text. */
  async restored(...words: string[]): Promise<string> {
    const path = this.newPath();
    await ok("restore", this.backups, "--snapshot", path, ...words);
    return readFile(path, "latin1");
  }

  async startSingle(): Promise<Member> {
    const member = new Member(this, `http://127.0.0.1:${(await freePorts(1))[0]}`, {});
    await member.start();
    return member;
  }

  /** Starts three members. The account is written at revision 3, and `early` is at revision 2. */
  async startCluster({ odd = 1, isHidden = false, hiddenUrl, later = 10 }: ClusterOptions = {}) {
    const [early, sound, rotten] = [this.newPath(), this.newPath(), this.newPath()];
    const saved = snapshots.get(later) ?? (await this.#takeSnapshots(later));
    snapshots.set(later, saved);
    await Promise.all([writeFile(early, saved.early), writeFile(sound, saved.sound)]);
    const bytes = Buffer.from(saved.sound.subarray(0, -32));
    bytes.write(wrong, bytes.indexOf(right));
    await writeFile(rotten, [bytes, createHash("sha256").update(bytes).digest()]);
    const urls = (await freePorts(7)).map((port) => `http://127.0.0.1:${port}`);
    const cluster = [0, 1, 2].map((at) => `m${at}=${urls[3 + at]}`).join();
    const create = async (at: number) => {
      const peerUrl = urls[3 + at] as string;
      const identity = {
        name: `m${at}`,
        "initial-cluster": cluster,
        "initial-advertise-peer-urls": peerUrl,
      };
      const member = new Member(this, urls[at] as string, {
        ...identity,
        "listen-peer-urls": peerUrl,
        "heartbeat-interval": "50",
        "election-timeout": "500",
        // This check would delay the addition of a member by five seconds.
        "strict-reconfig-check": "false",
        ...(isHidden && { "advertise-client-urls": hiddenUrl ?? (urls[6] as string) }),
      });
      const flags = Object.entries(identity).map(([name, value]) => `--${name}=${value}`);
      await ok(
        "snapshot",
        "restore",
        at < odd ? rotten : sound,
        "--data-dir",
        member.dataDir,
        ...flags,
      );
      return member;
    };
    const members = [await create(0), await create(1), await create(2)] as const;
    await Promise.all(members.map((member) => member.start()));
    return { members, early, all: `--endpoints=${members.map(({ url }) => url)}` };
  }

  async #takeSnapshots(later: number) {
    const [seed, early, sound] = [await this.startSingle(), this.newPath(), this.newPath()];
    await seed.client.put("first", "1");
    await ok("snapshot", "save", early, `--endpoints=${seed.url}`);
    await seed.client.put("account", right);
    for (let i = 0; i < later; i++) await seed.client.put(`later/${i}`, "x");
    await ok("snapshot", "save", sound, `--endpoints=${seed.url}`);
    await seed.stop();
    return { early: await readFile(early), sound: await readFile(sound) };
  }
}

export class Member {
  readonly dataDir: string;
  readonly url: string;
  readonly #world: BackupWorld;
  readonly #flags: Record<string, string>;
  #portal: Portal | undefined;

  constructor(world: BackupWorld, url: string, flags: Record<string, string>) {
    this.#world = world;
    this.dataDir = world.newPath();
    this.url = url;
    this.#flags = { ...fast, "listen-client-urls": url, "advertise-client-urls": url, ...flags };
  }

  get client(): Client {
    return (this.#portal as Portal).client;
  }

  async start(more = {}): Promise<void> {
    const flags = { ...this.#flags, ...more };
    this.#portal = await Portal.start({ dataDir: this.dataDir, flags });
    this.#world.running.add(this.#portal);
  }

  async stop(): Promise<void> {
    this.#world.running.delete(this.#portal as Portal);
    await this.#portal?.close();
  }

  backUp(...words: string[]) {
    return run("backup", ...words, this.#world.backups, `--endpoints=${this.url}`);
  }

  /** Replaces the member's data with the other members'. */
  async rejoin(): Promise<void> {
    await this.stop();
    await rm(this.dataDir, { recursive: true });
    await this.start({ rejoin: "true" });
  }
}

export async function run(...words: string[]) {
  const { io, out, err } = testIo();
  return { code: await runCommandLine(words, io), out: out(), err: err() };
}

export async function ok(...words: string[]) {
  const result = await run(...words);
  expect(result.code, result.err).toBe(0);
  return result;
}
