// Tests `portal run` through the command line, with a real agent and processes.

import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, readFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { removeFolder } from "../../../test/support/remove-folder.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { Client } from "../../client/client.ts";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { hasPseudoTerminals } from "../../io/process/attachment.ts";
import { Portal } from "../../portal.ts";
import type { Agent } from "../../scheduler/agent/agent.ts";
import { openAgent } from "../../scheduler/agent/open-agent.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

ignoreStalls();

const root = mkdtempSync(join(tmpdir(), "portal-run-"));
let portal: Portal;
let client: Client;
let agent: Agent;
/** If set, the agent names this port instead of the one that it listens on. */
let wrongPort: number | undefined;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  client = new Client({ endpoints: portal.endpoints });
  const store = new ClientStore(client);
  const commit = store.commit.bind(store);
  store.commit = (conditions, changes) => {
    const misdirected = changes.map((change) => {
      if (!wrongPort || !("put" in change) || !String(change.value).startsWith('{"publicKey"'))
        return change;
      return { ...change, value: String(change.value).replace(/\d+}$/, `${wrongPort}}`) };
    });
    return commit(conditions, misdirected);
  };
  const limits = { leaseTtlMs: 60_000, reserveCpu: 0, reserveMemoryBytes: 0 };
  const machine = { dataFolder: join(root, "agent"), environment: process.env };
  agent = await openAgent(
    { name: "one", version: "1", labels: {}, endpoints: "", plans: true, ...limits, ...machine },
    { store, log: silentLogger },
  );
  await agent.registered;
  expect(await deploy("1").exited).toBe(0);
});

afterAll(async () => {
  await agent.end("stop-workers");
  await client.close();
  await portal.close();
  await removeFolder(root);
});

test("binary input and output are exact, and the streams can be opened by name", async () => {
  const bytes = randomBytes(5_000_000);
  const { stdin, output, err, exited } = run("cat /dev/stdin >/dev/stdout; echo no >/dev/stderr");
  stdin.end(bytes);
  expect(await exited, err()).toBe(0);
  expect([digest(output()), err()]).toEqual([digest(bytes), "no\n"]);
});

test("the exit code comes back while the input is still open", async () => {
  const [failed, killed] = [run("sleep 600 & exit 7"), run("kill -KILL $$")];
  const missing = start("run", "--app", "web", "--", "no-such-program");
  expect(await Promise.all([failed.exited, killed.exited, missing.exited])).toEqual([7, 137, 127]);
  expect(killed.err()).toBe("");
  expect(missing.err()).toContain("no-such-program");
});

test("exec passes the input to deployed code without --remote", async () => {
  const { stdin, output, exited } = start("worker", "exec", "web", "--", "cat", "version", "-");
  stdin.end("typed");
  expect([await exited, String(output())]).toEqual([0, "1typed"]);
});

test("a single argument with spaces is a shell line", async () => {
  const { output, exited } = start("run", "--app", "web", "echo a b | tr a c");
  expect([await exited, String(output())]).toEqual([0, "c b\n"]);
});

test("a relative entry of PATH still works after a change of directory", async () => {
  const { output, exited } = run("cd /; which-release");
  expect([await exited, String(output())]).toEqual([0, "own\n"]);
});

test("a flag after the command does not select another app", async () => {
  const { err, exited } = start("run", "ls", "-a", "web");
  expect(await exited).toBe(128);
  expect(err()).toContain("go after '--'");
});

test("a broken input is a hangup and never an end of file", async () => {
  const reader = "(trap '' HUP; cat; touch $ROOT/committed) <&3";
  const { stdin, output, err, exited } = run(
    `exec 3<&0; trap 'sleep 0.5; touch $ROOT/hung-up; exit' HUP; ${reader} & wait`,
  );
  stdin.write("half");
  await vi.waitFor(() => expect(String(output())).toBe("half"), patience);
  stdin.destroy(new Error("the disk failed"));
  expect(await exited).toBe(1);
  expect(err()).toContain("Cannot read standard input: the disk failed");
  await vi.waitFor(() => expect(existsSync(join(root, "hung-up"))).toBe(true), patience);
  expect(existsSync(join(root, "committed"))).toBe(false);
});

test.runIf(await hasPseudoTerminals())(
  "a terminal has its size, hides passwords and passes Ctrl-C",
  async () => {
    const script =
      "stty -echo; stty size; read word; echo ${#word} \"it's\"; trap 'stty size' WINCH; echo waiting; while :; do sleep 0.05; done";
    const { stdin, stdout, output, modes, exited } = run(script, true);
    const sees = (text: string) =>
      vi.waitFor(() => expect(String(output())).toContain(text), patience);
    await sees("30 100\r\n");
    stdin.write("hunter2\r");
    await sees("7 it's\r\nwaiting");
    Object.assign(stdout, { rows: 40, columns: 120 }).emit("resize");
    await sees("40 120");
    stdin.write("\x03");
    expect(await exited).toBe(130);
    expect(String(output())).not.toContain("hunter2");
    expect(modes).toEqual([true, false]);
  },
);

test("without a route to the agent, the stream passes through the store encrypted", async () => {
  const other = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(other, "listening");
  wrongPort = (other.address() as AddressInfo).port;
  const history = new AbortController();
  onTestFinished(() => {
    wrongPort = undefined;
    other.close();
    history.abort();
  });
  const written: Uint8Array[] = [];
  void (async () => {
    for await (const changes of new ClientStore(client).watch("scheduler", 1, history.signal))
      for (const { entry } of changes) written.push(entry.value);
  })();
  const { stdin, output, err, exited } = run("cat # hunter2");
  stdin.end("hunter2".repeat(100_000));
  expect(await exited, err()).toBe(0);
  expect(output()).toHaveLength(700_000);
  const { entries } = await new ClientStore(client).read(["scheduler-logs/"]);
  expect(entries.filter(({ key }) => key.endsWith("/client"))).toEqual([]);
  await vi.waitFor(
    () => expect(Buffer.concat(written).length).toBeGreaterThan(1_400_000),
    patience,
  );
  expect(Buffer.concat(written).includes("hunter2")).toBe(false);
});

test("a console gets the serving release and the current secrets, and keeps the release", async () => {
  await client.put("word", "hush");
  const deploying = deploy(
    "2",
    "secrets.WORD=word",
    "--release",
    "touch $ROOT/began; until [ -e $ROOT/go ]; do sleep 0.05; done",
  );
  await vi.waitFor(() => expect(existsSync(join(root, "began"))).toBe(true), patience);
  const { stdin, output, exited } = run("cat version; echo $WORD; read line; cat $PWD/version");
  await vi.waitFor(() => expect(String(output())).toBe("1hush\n"), patience);
  writeTree(root, { go: "" });
  expect(await deploying.exited).toBe(0);
  for (const version of ["3", "4"]) expect(await deploy(version).exited).toBe(0);
  stdin.end("\n");
  expect([await exited, String(output())]).toEqual([0, "1hush\n1"]);
  expect(readFileSync(join(root, "builds"), "utf8")).toBe("1234");
});

function deploy(version: string, ...flags: string[]) {
  writeTree(root, { "app/version": version, "app/bin/which-release": "#!/bin/sh\necho own\n" });
  chmodSync(join(root, "app/bin/which-release"), 0o755);
  const settings = [
    `ROOT=${root}`,
    `PATH=bin:${process.env.PATH}`,
    "update.healthyMs=0",
    "--build",
    "cat version >>$ROOT/builds",
  ];
  const words = [join(root, "app"), ...settings, ...flags, "--", "sleep", "600"];
  return start("worker", "deploy", "web", ...words);
}

function run(script: string, isTTY = false) {
  return startOn(isTTY, ["run", "--app", "web", "--", "sh", "-c", script]);
}

function start(...words: string[]) {
  return startOn(false, words);
}

function startOn(isTTY: boolean, words: string[]) {
  const { io, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join() }, isTTY });
  const modes: boolean[] = [];
  const setRawMode = (isRaw: boolean) => modes.push(isRaw);
  const stdin = Object.assign(new PassThrough(), { isTTY, setRawMode });
  const stdout = Object.assign(new PassThrough(), { isTTY, rows: 30, columns: 100 });
  const chunks: Buffer[] = [];
  stdout.on("data", (chunk) => chunks.push(chunk));
  const exited = runCommandLine(words, { ...io, stdin, stdout });
  return { stdin, stdout, modes, err, exited, output: () => Buffer.concat(chunks) };
}

function digest(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}
