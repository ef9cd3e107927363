import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, get, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { freePorts } from "../../../../test/support/free-ports.mjs";
import { createLogger } from "../../../base/log/logger.ts";
import { systemDisk as disk } from "../../../io/disk/disk.ts";
import { installation } from "../../../io/installation.ts";
import { systemNetwork } from "../../../io/net/network.ts";
import { forwarderId } from "../../../io/process/drop-root.ts";
import { systemProcesses } from "../../../io/process/processes.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import type { ListenerRecord } from "../../shared/model/endpoint-records.ts";
import { deadlineFileName } from "../lease/deadline.ts";
import { ForwarderSupervisor } from "../traffic/forwarder-supervisor.ts";
import type { Route } from "./address-table.ts";

const processes = systemProcesses();
const command = installation.commandOf("agent/forwarder-process");
/** Under root, a forwarder can start its successor only if other users can reach Node and this checkout. */
const canHandOver =
  process.getuid?.() !== 0 ||
  spawnSync(process.execPath, command.slice(1), { uid: forwarderId, gid: forwarderId }).status ===
    0;
let dataFolder: string;
let port: number;
let instance: Server;
let supervisor: ForwarderSupervisor | undefined;
let report: ListenerRecord | undefined;
let output: string;

const pid = (): number => JSON.parse(readFileSync(join(dataFolder, "forwarder.json"), "utf8")).pid;
/** Opens a new connection. Resolves to the status or the error. */
const ask = () =>
  new Promise((resolve) => {
    const target = { host: "127.0.0.1", port, agent: false };
    get(target, (reply) => resolve(reply.resume().statusCode)).on("error", resolve);
  });

/** Makes the pings a hundred times as fast, until the agent has given up on the forwarder. */
const hastyClock: Clock = {
  ...systemClock,
  setTimer: (ms, ...rest) =>
    systemClock.setTimer(output.includes("does not respond") ? ms : ms / 100, ...rest),
};

function route(state: "ready" | "draining", modRevision = 1): Route {
  const host = "127.0.0.1";
  const place = { machine: "here", host, port: (instance.address() as AddressInfo).port };
  const record = {
    ...place,
    generation: 1,
    fencingToken: 1,
    state,
    expose: { host, port },
    keys: [],
  };
  return { id: "web/0", agent: "one", worker: "web", record, modRevision };
}

/** Restarts the agent's side, with `program` as the installed forwarder. */
async function restart(program: readonly string[], clock: Clock = systemClock): Promise<void> {
  await supervisor?.close(true);
  vi.spyOn(installation, "commandOf").mockReturnValue(program);
  output = "";
  report = undefined;
  const write = (line: string) => {
    output += line;
  };
  supervisor = new ForwarderSupervisor(
    {
      agent: "one",
      machine: "here",
      dataFolder,
      socket: join(dataFolder, "socket"),
      siteSocket: join(dataFolder, "sites"),
    },
    {
      ...{ processes, disk, clock, network: systemNetwork, ensureFolder: async () => {} },
      log: createLogger({ level: "info", format: "json", write, now: Date.now }),
      onReport: (_, record) => {
        report = record;
      },
    },
  );
  supervisor.update([route("ready")]);
}

beforeEach(async () => {
  dataFolder = mkdtempSync(join(tmpdir(), "portal-forwarder-"));
  // The forwarder waits for an agent while there is a deadline.
  writeFileSync(join(dataFolder, deadlineFileName), "");
  [port = 0] = await freePorts(1);
  instance = createServer((_, reply) => reply.end("hello")).listen(0, "127.0.0.1");
  await once(instance, "listening");
  await restart(command);
  await expect.poll(ask).toBe(200);
});

afterEach(async () => {
  await supervisor?.close(false);
  supervisor = undefined;
  vi.restoreAllMocks();
  instance.close();
  rmSync(dataFolder, { recursive: true, force: true });
});

describe.skipIf(process.platform === "win32")("the forwarder", () => {
  test.runIf(canHandOver)(
    "is upgraded twice without a failed request, and drains wait for its old connections",
    async () => {
      const client = connect(port, "127.0.0.1");
      client.write("GET / HTTP/1.1\r\n");
      await once(instance, "connection");
      const answers = new Set();
      let isDone = false;
      const load = async () => {
        for (; !isDone; await sleep(5)) answers.add(await ask());
      };
      const loading = load();
      const retired: number[] = [];
      for (const version of ["v2", "v3"]) {
        retired.push(pid());
        await restart([...command, version]);
        await expect.poll(pid).not.toBe(retired.at(-1));
      }
      isDone = true;
      await loading;
      expect([...answers]).toEqual([200]);

      supervisor?.update([route("draining", 7)]);
      await expect.poll(() => report).toMatchObject({ revision: 7, busy: ["web/0"] });
      client.write("Host: web\r\n\r\n");
      expect(String(await once(client, "data"))).toContain("hello");
      await expect.poll(() => report?.busy).toEqual([]);
      client.destroy();
      for (const old of retired)
        await expect.poll(() => processes.startTimeOf(old)).toBeUndefined();
      await restart([...command, "v3"]);
      await expect.poll(() => report).toBeDefined();
      expect([await ask(), output]).toEqual([200, ""]);
    },
  );

  test("keeps serving if its successor is missing or exits", async () => {
    const before = pid();
    for (const program of [[join(dataFolder, "missing")], ["/bin/sh", "-c", "exit 1"]]) {
      await restart(program);
      await expect.poll(() => output).toContain("cannot replace the forwarder");
      expect([await ask(), pid()]).toEqual([200, before]);
    }
  });

  test("is killed and restarted if it hangs", async () => {
    const hung = pid();
    process.kill(hung, "SIGSTOP");
    await restart(command, hastyClock);
    await expect.poll(() => processes.startTimeOf(hung)).toBeUndefined();
    await expect.poll(ask).toBe(200);
  });

  test("is replaced if Caddy's socket has been deleted", async () => {
    rmSync(join(dataFolder, "sites"));
    await restart(command, hastyClock);
    await expect.poll(() => existsSync(join(dataFolder, "sites"))).toBe(true);
    await expect.poll(ask).toBe(200);
  });

  test.runIf(process.platform === "linux" && process.getuid?.() === 0)(
    "keeps no right of root except that to low ports, also after an upgrade",
    async () => {
      const first = pid();
      const expectRights = () => {
        const status = readFileSync(`/proc/${pid()}/status`, "utf8");
        expect(status).toMatch(
          new RegExp(`^Uid:(\\t${forwarderId}){4}\\nGid:(\\t${forwarderId}){4}$`, "m"),
        );
        expect(status).toMatch(
          /^Groups:\s*\n.*^CapPrm:\t0+400\nCapEff:\t0+400$.*^NoNewPrivs:\t1$/ms,
        );
      };
      expectRights();
      await restart([...command, "v2"]);
      await expect.poll(pid).not.toBe(first);
      await expect.poll(ask).toBe(200);
      expectRights();
    },
  );

  test.runIf(process.getuid?.() === 0)(
    "is restarted by the agent if only root can reach the new program",
    async () => {
      const first = pid();
      const closed = mkdtempSync(join(dataFolder, "closed-"));
      symlinkSync(process.execPath, join(closed, "node"));
      await restart([join(closed, "node"), ...command.slice(1)]);
      await expect.poll(pid).not.toBe(first);
      await expect.poll(ask).toBe(200);
    },
  );
});
