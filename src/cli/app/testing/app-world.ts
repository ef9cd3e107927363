// Runs the commands for apps against a real store and deploy port, without a planner or agent.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { Client } from "../../../client/index.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { Portal } from "../../../portal.ts";
import { findWorker } from "../../../scheduler/shared/changes/find-worker.ts";
import type { WorkerRecord } from "../../../scheduler/shared/model/records.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { textOf } from "../../../scheduler/shared/store/record.ts";
import type { Store } from "../../../scheduler/shared/store/store.ts";
import { runCommandLine } from "../../cli.ts";
import { openDeployServer } from "../../server/deploy-server.ts";
import { testIo } from "../../testing/test-io.ts";

/** The settings of an app with one process. */
export const web = "processes:\n  web: npm start\n";

/** Starts a store for the tests of the calling file, and returns helpers that use it. */
export function useAppWorld() {
  const root = mkdtempSync(join(tmpdir(), "portal-app-"));
  const cleanups: (() => unknown)[] = [() => rmSync(root, { recursive: true })];
  let store: Store;
  /** The environment of a user with direct access to the store. */
  const operator: Record<string, string> = {};

  beforeAll(async () => {
    const portal = await Portal.start({ memory: true });
    const client = new Client({ endpoints: portal.endpoints });
    store = new ClientStore(client);
    operator.PORTAL_ENDPOINTS = portal.endpoints.join();
    const dependencies = { store, clock: new ManualClock(), log: silentLogger };
    const server = await openDeployServer({ host: "127.0.0.1", port: 0 }, dependencies);
    cleanups.unshift(
      server.close,
      () => client.close(),
      () => portal.close(),
    );
  });
  afterAll(async () => {
    for (const cleanup of cleanups) await cleanup();
  });

  async function run(line: string, env = operator, stdin = "", isTTY = false) {
    const { io, out, err } = testIo({ env, stdin });
    const waits = /^(deploy|rollback|secrets (set|unset|import)|worker deploy)/.exec(line)?.[0];
    const words = (waits ? line.replace(waits, `${waits} --no-wait`) : line).split(" ");
    const exitCode = await runCommandLine(words, {
      ...io,
      stdin: Object.assign(io.stdin, { isTTY }),
    });
    return { exitCode, out: out().trim(), all: out() + err() };
  }

  async function succeed(...words: Parameters<typeof run>) {
    const { exitCode, all } = await run(...words);
    expect(exitCode, all).toBe(0);
    return all;
  }

  async function fail(...words: Parameters<typeof run>) {
    const { exitCode, all } = await run(...words);
    expect(exitCode, all).not.toBe(0);
    return all;
  }

  /** Creates a project and a token, and enters the project's directory until the test ends. */
  async function project(app: string, settings?: string) {
    const directory = join(root, app);
    mkdirSync(join(directory, "src"), { recursive: true });
    const before = process.cwd();
    process.chdir(directory);
    onTestFinished(() => process.chdir(before));
    const write = (name: string, content: string) => writeFileSync(join(directory, name), content);
    const configure = (lines: string) => write("portal.yaml", `app: ${app}\n${lines}`);
    if (settings) configure(settings);
    const token = { PORTAL_TOKEN: (await run(`token create ${app}`)).out };
    return { directory, write, configure, token };
  }

  const recordOf = async (name: string) => (await findWorker(store, name))?.record as WorkerRecord;
  const specOf = async (name: string) => (await recordOf(name)).spec;
  const keysUnder = async (prefix: string) =>
    (await store.read([prefix])).entries.map((it) => it.key);

  async function secretsOf(name: string) {
    const pairs = Object.entries((await specOf(name)).secrets).map(async ([variable, key]) => [
      variable,
      (await store.readKeys([key])).entries.map(textOf).join(),
    ]);
    return Object.fromEntries(await Promise.all(pairs));
  }

  return {
    root,
    operator,
    run,
    succeed,
    fail,
    project,
    recordOf,
    specOf,
    keysUnder,
    secretsOf,
    store: () => store,
  };
}
