// Tests reading logs and usage from an agent through the store.
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, statSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { isShort } from "../../../../test/support/length.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { patience } from "../../../base/testing/patience.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { findAppLogs } from "../../commands/monitoring/find-app-logs.ts";
import { findLogs, type LogChoice } from "../../commands/monitoring/log-sources.ts";
import { readLog } from "../../commands/monitoring/read-log.ts";
import { readWorkerUsage } from "../../commands/monitoring/read-usage.ts";
import { readWorkerLogs, type WorkerLogOptions } from "../../commands/monitoring/worker-logs.ts";
import { signalWorker } from "../../commands/workers/signal-worker.ts";
import { logRequestSchema } from "../../shared/model/agent-requests.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { TailRecord } from "../../shared/model/records.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { LogTimes } from "../instance/logs/log-times.ts";
import { RequestServer } from "./request-server.ts";
import { serveRequests } from "./serve-requests.ts";
import { UsageHistory } from "./usage-history.ts";

ignoreStalls();

/** Sets up the agent "one" with the instance demo/0. */
function open(logs = {}) {
  const path = mkdtempSync(join(tmpdir(), "portal-answers-"));
  const store = new MemoryStore(systemClock);
  const put = (key: string, value: object) =>
    store.commit([], [{ put: key, value: JSON.stringify(value) }]);
  const spec = { name: "demo", run: { shell: "demo" }, logs };
  put(keys.worker("demo"), { spec, generation: 1, changedAt: 0, changedBy: "" });
  put(keys.agent("one"), {});
  put(keys.claim("demo", "0"), { agent: "one" });
  const world = { clock: systemClock, disk: systemDisk, log: silentLogger, store: store.client() };
  const usage = new UsageHistory(path, world);
  const folder = { instanceFolder: (_: string, slot: string) => join(path, slot) };
  const signalled: string[] = [];
  const assignments = {
    find: (_: string, slot: string) => ({
      signal: async (signal: string) => (slot === "0" ? [signalled.push(signal)] : []),
    }),
  };
  const serve = () => serveRequests("one", { ...world, usage, folder, assignments });
  let agent = serve();
  const left = new AbortController();
  const { signal } = left;
  onTestFinished(async () => {
    left.abort();
    await agent.close();
    rmSync(path, { recursive: true, force: true });
  });
  return {
    store,
    put,
    usage,
    signal,
    signalled,
    append(file: string, text: string) {
      mkdirSync(dirname(join(path, file)), { recursive: true });
      appendFileSync(join(path, file), text);
    },
    /** Appends to a slot's log at the given second since the Unix epoch, and indexes it. */
    async appendAt(slot: string, second: number, text: string) {
      const file = join(path, slot, "log");
      mkdirSync(dirname(file), { recursive: true });
      appendFileSync(file, text);
      utimesSync(file, second, second);
      await new LogTimes(dirname(file), systemDisk).record({ begin: 0, end: statSync(file).size });
    },
    tail(slot: string, agent: string, more: Partial<TailRecord>) {
      put(keys.tail("demo", slot, agent), {
        worker: "demo",
        slot,
        agent,
        at: Date.now(),
        lines: [],
        ...more,
      });
    },
    async restartAgent(meanwhile: () => void) {
      await agent.close();
      meanwhile();
      agent = serve();
    },
    async read(asked: LogChoice & Partial<WorkerLogOptions> = {}) {
      const sources = await findLogs(world.store, "demo", asked);
      const chunks: Uint8Array[] = [];
      for await (const chunk of readWorkerLogs(world.store, sources, {
        lines: 100,
        follow: false,
        signal,
        ...asked,
      }))
        chunks.push(chunk);
      return Buffer.concat(chunks).toString();
    },
  };
}

test.each([undefined, "LINE"])(
  "following a log yields each line once across agent restarts (search: %s)",
  async (search) => {
    const { store, signal, append, restartAgent } = open();
    let [seen, expected] = ["", ""];
    void (async () => {
      const place = { agent: "one", worker: "demo", slot: "0" };
      for await (const chunk of readLog(store.client(), place, {
        lines: 10,
        follow: true,
        search,
        signal,
      })) {
        seen += Buffer.from(chunk).toString();
      }
    })();
    const write = (line: string) => {
      append("0/log", `${line}\n${search ? "other\n" : ""}`);
      expected += `${line}\n`;
    };
    for (const line of ["first line", "second line", "third line"]) {
      await restartAgent(() => write(line));
      await vi.waitFor(() => expect(seen).toBe(expected), patience);
      write("one more line");
      await vi.waitFor(() => expect(seen).toBe(expected), patience);
    }
  },
);

test.skipIf(isShort)(
  "searches and downloads all log files, and compresses the chunks in the store",
  async () => {
    const { store, append, read } = open();
    const all = Array.from(
      { length: 120_000 },
      (_, at) => `${at % 1_000 === 0 ? "Größe (.*)" : "nothing special"} ${at}\n`,
    );
    append("0/log.1", all.slice(0, 70_000).join(""));
    append("0/log", `${all.slice(70_000).join("")}größe (.*) without an end`);
    const hits = [...all.filter((line) => line.startsWith("G")), "größe (.*) without an end\n"];
    for (const lines of [0, 1, 2, 77, 500]) {
      expect(await read({ search: "GRÖßE (.*", lines })).toBe(
        lines ? hits.slice(-lines).join("") : "",
      );
    }
    expect(await read({ search: "absent" })).toBe("");
    const whole = await read({ all: true });
    expect(whole === `${all.join("")}größe (.*) without an end`).toBe(true);
    const passed = store.eventsAfter(1, prefixes.logChunks).filter(({ type }) => type === "put");
    expect(passed.reduce((sum, { entry }) => sum + entry.value.length, 0)).toBeLessThan(
      whole.length / 5,
    );
  },
);

test("reads a separate standard error log, and explains how to enable it otherwise", async () => {
  const { append, read } = open({ stderrApart: true });
  append("0/log", "fine\n");
  append("0/stderr/log", "wrong\n");
  expect([await read({ stream: "stdout" }), await read({ stream: "stderr" })]).toEqual([
    "fine\n",
    "wrong\n",
  ]);
  expect(await read()).toBe("demo/0        | fine\ndemo/0 stderr | wrong\n");
  await expect(open().read({ stream: "stderr" })).rejects.toMatchObject({
    hint: expect.stringContaining("--stderr-apart"),
  });
});

test("shows logs of failed, lost and deleted instances by default, and of scaled-down ones on request", async () => {
  const { store, append, tail, read } = open();
  append("0/log", "now\n");
  append("1/log", "earlier\n");
  tail("1", "one", { end: "well" });
  expect([await read(), await read({ slot: "1" })]).toEqual(["now\n", "earlier\n"]);
  tail("1", "one", { end: "unwell" });
  expect(await read()).toBe("demo/0 | now\ndemo/1 | earlier\n");
  tail("0", "lost", { lines: ["a", "b"] });
  expect(await read({ slot: "0", lines: 1 })).toMatch(
    /^b\nportal: agent "lost" is unreachable.*\nnow\n$/,
  );
  store.commit([], [{ delete: keys.worker("demo") }, { delete: keys.claim("demo", "0") }]);
  expect(await read({ agent: "one" })).toBe("earlier\n");
});

test("sums a worker's usage over its instances, and lists the agents that are missing", async () => {
  const { store, usage, tail } = open();
  usage.recordInstances(
    ["demo", "demo", "other"].map((worker) => ({ worker, cpuUsed: 0.25, memoryBytes: 100 })),
  );
  tail("1", "lost", {});
  const { cpuUsed, memoryBytes, missing } = await readWorkerUsage(
    store.client(),
    "demo",
    "hour",
    Date.now(),
  );
  expect([cpuUsed.filter(Boolean), memoryBytes.filter(Boolean), missing]).toEqual([
    [0.5],
    [200],
    ["lost"],
  ]);
});

test("following a worker includes later instances and leaves no request behind", async () => {
  const { store, signal, append } = open();
  const client = store.client();
  append("0/log", "first\n");
  let seen = "";
  for await (const chunk of readWorkerLogs(client, await findLogs(client, "demo"), {
    lines: 1,
    follow: true,
    signal,
  })) {
    seen += Buffer.from(chunk).toString();
    if (seen.includes("second")) break;
    if (seen === "") continue;
    append("1/log", "second\n");
    store.commit([], [{ put: keys.claim("demo", "1"), value: '{"agent":"one"}' }]);
  }
  expect(seen).toBe("first\ndemo/1 | second\n");
  await vi.waitFor(() => expect(store.read([prefixes.logRequests]).entries).toEqual([]), patience);
});

test("following an app names its processes, and omits the old lines of a reused slot", async () => {
  const { store, signal, append, put, tail } = open();
  const client = store.client();
  append("0/log", "first\n");
  append("1/log", "last week\n");
  tail("1", "one", { end: "well" });
  const { sources, choice } = await findAppLogs(client, "demo", { follow: true });
  let seen = "";
  for await (const chunk of readWorkerLogs(client, sources, {
    ...choice,
    lines: 9,
    follow: true,
    signal,
  })) {
    const text = Buffer.from(chunk).toString();
    seen += text;
    if (text.includes("first")) {
      append("2/log", "new process\n");
      for (const worker of ["demo2", "demo-exec-0a1b2c", "demo.mailer"])
        put(keys.claim(worker, "2"), { agent: "one" });
      append("console-1/log", "typed\n");
      for (const slot of ["console-1", "1"]) put(keys.claim("demo", slot), { agent: "one" });
    }
    if (text.includes("new process")) append("1/log", "new release\n");
    if (text.includes("new release")) break;
  }
  expect(seen).toBe("demo/0 | first\ndemo.mailer/2 | new process\ndemo/1 | new release\n");
});

test("an app's logs can be limited to a process, and have only a schedule's last run", async () => {
  const { store, put } = open();
  const spec = { name: "demo.nightly", kind: "job", run: { shell: "x" } };
  put(keys.worker(spec.name), { spec, generation: 1, changedAt: 0, changedBy: "" });
  for (const slot of ["at-1", "at-2"]) {
    const result = { worker: spec.name, slot, generation: 1, agent: "one", endedAt: 0 };
    put(keys.result(spec.name, slot, 1), { ...result, succeeded: true });
  }
  const slotsOf = async (process?: string) =>
    (await findAppLogs(store.client(), "demo", { process, follow: false })).sources.map(
      (it) => it.slot,
    );
  expect(await slotsOf()).toEqual(["0", "at-2"]);
  expect([await slotsOf("web"), await slotsOf("nightly")]).toEqual([["0"], ["at-2"]]);
  await expect(slotsOf("mailer")).rejects.toThrow('has no process "mailer"');
});

test("a search or a range of an app's logs includes ended instances and earlier runs", async () => {
  const { store, signal, append, tail } = open();
  const client = store.client();
  const runs = Array.from({ length: 60 }, (_, at) => `at-${at + 1}`);
  for (const [at, slot] of ["1", ...runs].entries()) {
    append(`${slot}/log`, `oops in ${slot}\n`);
    tail(slot, "one", { end: "well", at: at * 1_000 });
  }
  const slotsOf = async (range: object) =>
    (await findAppLogs(client, "demo", { follow: false, ...range })).sources.map((it) => it.slot);
  expect(await slotsOf({ all: true })).toEqual(["0", "1", ...runs]);
  expect(await slotsOf({ since: 59_000 })).toEqual(["0", "at-59", "at-60"]);
  const search = async (follow: boolean) => {
    const options = { search: "oops", lines: 100, follow, signal };
    const { sources, choice } = await findAppLogs(client, "demo", options);
    return readWorkerLogs(client, sources, { ...choice, ...options });
  };
  expect((await text(await search(false))).match(/oops/g)).toHaveLength(61);

  // Only the newest logs can be followed, and they must leave room for the instances that start.
  let seen = "";
  append("2/log", "oops in a new instance\n");
  for await (const chunk of await search(true)) {
    seen += Buffer.from(chunk).toString();
    if (seen.includes("new instance")) break;
    if (seen.includes("oops in at-60"))
      store.commit([], [{ put: keys.claim("demo", "2"), value: '{"agent":"one"}' }]);
  }
  expect(seen).toContain("and 12 more instances");
});

test("reports for each instance whether it received a signal", async () => {
  const { store, put, signalled } = open();
  put(keys.claim("demo", "1"), { agent: "one" });
  put(keys.claim("demo", "2"), { agent: "lost" });
  const author = { store: store.client(), by: "anna", now: Date.now, events: { async write() {} } };
  const send = (signal: string, slot?: string) => signalWorker(author, "demo", { signal, slot });
  expect((await send("hup")).instances).toEqual([
    { slot: "0", agent: "one", pids: [1] },
    { slot: "1", agent: "one", pids: [], problem: "no process is running" },
    { slot: "2", agent: "lost", pids: [], problem: 'agent "lost" is offline' },
  ]);
  await expect(send("15", "1")).rejects.toMatchObject({ code: "conflict" });
  await expect(send("15", "2")).rejects.toMatchObject({ code: "unavailable" });
  await expect(send("15", "3")).rejects.toMatchObject({ code: "not-found" });
  await expect(send("HOP")).rejects.toMatchObject({ code: "invalid" });
  expect(signalled).toEqual(["SIGHUP"]);
});

test("a restarted agent does not send a signal again", async () => {
  const { store, put, signalled, restartAgent } = open();
  const lease = await store.client().grantLease(60_000);
  onTestFinished(() => lease.release());
  const request = { worker: "demo", slots: ["0"], lease: lease.id.toString(16) };
  put(keys.signalRequest("one", "a"), { ...request, signal: "SIGHUP" });
  await expect.poll(() => signalled).toEqual(["SIGHUP"]);
  await restartAgent(() => put(keys.signalRequest("one", "b"), { ...request, signal: "SIGUSR2" }));
  await expect.poll(() => signalled).toContain("SIGUSR2");
  expect(signalled).toEqual(["SIGHUP", "SIGUSR2"]);
});

test("merges instances in time order, and selects lines by time", async () => {
  const { put, appendAt, read } = open();
  put(keys.claim("demo", "1"), { agent: "one" });
  await appendAt("1", 1, "one\n");
  await appendAt("0", 2, "two\nfo");
  await appendAt("1", 3, "three\n");
  await appendAt("0", 4, "ur\nfive");
  expect(await read()).toBe(
    "demo/1 | one\ndemo/0 | two\ndemo/1 | three\ndemo/0 | four\ndemo/0 | five\n",
  );
  expect(await read({ slot: "0" })).toBe("two\nfour\nfive");
  expect(await read({ since: 3_000, all: true, timestamps: true, search: "R" })).toBe(
    "demo/1 | 1970-01-01T00:00:03.000Z three\ndemo/0 | 1970-01-01T00:00:04.000Z four\n",
  );
  expect(await read({ slot: "0", since: 3_000, all: true })).toBe("four\nfive\n");
  expect(await read({ slot: "0", since: 1_000, lines: 1 })).toBe("five\n");
  expect(await read({ since: 2_000, lines: 1, search: "o" })).toBe("demo/0 | four\n");
  expect(await read({ since: 4_001, all: true })).toBe("");
  expect(await read({ search: "000" })).toBe("");
});

test("reads the plain lines of an earlier agent, and fails if they cannot satisfy the query", async () => {
  const { store, put, signal, appendAt, read } = open();
  put(keys.agent("old"), {});
  for (const slot of ["1", "2"]) put(keys.claim("demo", slot), { agent: "old" });
  const respond = () => [{ bytes: Buffer.from("plain\n") }];
  const old = new RequestServer(
    { prefix: keys.logRequest("old", ""), schema: logRequestSchema, respond },
    { clock: systemClock, log: silentLogger, store: store.client() },
  );
  signal.addEventListener("abort", () => void old.close());
  await appendAt("0", 1, "timed\n");
  expect(await read({ timestamps: true })).toBe(
    "demo/1 | - plain\ndemo/2 | - plain\ndemo/0 | 1970-01-01T00:00:01.000Z timed\n",
  );
  expect(await read({ since: 1 })).toMatch(
    /^demo\/0 \| timed\ndemo\/1 \| \(Agent "old" did not send/,
  );
  await expect(read({ since: 1, agent: "old" })).rejects.toMatchObject({ code: "conflict" });
});

test("a closed server does not send a chunk that it was still reading, because its successor will", async () => {
  const { store, put } = open();
  const client = store.client();
  const closed = vi.fn();
  async function* respond() {
    try {
      await server.close();
      yield { bytes: Buffer.from("late\n") };
    } finally {
      closed();
    }
  }
  const server = new RequestServer(
    { prefix: keys.logRequest("old", ""), schema: logRequestSchema, respond },
    { clock: systemClock, log: silentLogger, store: client },
  );
  const lease = await client.grantLease(60_000);
  onTestFinished(() => lease.revoke());
  const request = { worker: "demo", slot: "0", lines: 1, follow: true };
  put(keys.logRequest("old", "1"), { ...request, lease: lease.id.toString(16) });
  await vi.waitFor(() => expect(closed).toHaveBeenCalled(), patience);
  expect(store.eventsAfter(1, prefixes.logChunks)).toEqual([]);
});
