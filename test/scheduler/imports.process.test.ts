// Imports the configuration files of other process supervisors and runs them on a real agent. Also
// tests `portal worker exec`.

import { writeFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { WorkerView } from "../../src/scheduler/commands/api/api.ts";
import { freePorts } from "../support/free-ports.mjs";
import { type Scheduler, startSmallScheduler } from "../support/scheduler.mjs";

let scheduler: Scheduler;
beforeAll(async () => {
  scheduler = await startSmallScheduler();
});
afterAll(() => scheduler.stop());

function write(name: string, content: string): string {
  const path = join(scheduler.folder, name);
  writeFileSync(path, content);
  return path;
}

/** Each read of a log involves the Transfer, the member and the agent. */
const slowly = { interval: 250 };

async function logOf(name: string): Promise<string> {
  return (await fetch(`${scheduler.transfers[0]?.url}/manage/workers/${name}/logs`)).text();
}

test("the processes of a pm2 cluster share a port, restart individually and stop on SIGINT", async () => {
  const [port] = await freePorts(1);
  write(
    "shop.cjs",
    `const { PORT, NODE_APP_INSTANCE: number, pm_id } = process.env;
    process.on("SIGINT", () => { console.log("goodbye from " + number + pm_id); process.exit(); });
    require("node:http").createServer((_, reply) => reply.end(String(process.pid)))
      .listen(PORT, "127.0.0.1", () => process.send("ready"));`,
  );
  const app = {
    script: "shop.cjs",
    instances: 2,
    wait_ready: true,
    kill_timeout: 60_000,
    env: { PORT: port },
  };
  await scheduler.portal("worker", "import", write("pm2.json", JSON.stringify(app)));
  await scheduler.running("shop");
  const pids = new Set<string>();
  const ask = () =>
    new Promise<string>((resolve, reject) => {
      // Use a timeout, because a connection that was handed to a dying process gets no response.
      const options = { host: "127.0.0.1", port, agent: false, signal: AbortSignal.timeout(3_000) };
      get(options, (reply) => resolve(text(reply))).on("error", reject);
    });
  await expect.poll(async () => pids.add(await ask()).size).toBe(2);
  process.kill(Number([...pids][0]), "SIGKILL");
  await expect.poll(() => logOf("shop"), slowly).toContain("; restarting");
  await expect.poll(async () => pids.add(await ask()).size).toBe(3);
  expect((await scheduler.running("shop")).instances[0]?.restarts).toBe(0);
  await scheduler.call("POST", "/manage/workers/shop/stop");
  await expect
    .poll(async () => (await logOf("shop")).match(/goodbye from \d+/g)?.sort(), slowly)
    .toEqual(["goodbye from 00", "goodbye from 11"]);
});

test("a cluster is reloaded without a failed request, survives broken code and receives signals", async () => {
  const [port] = await freePorts(1);
  const serve = (version: string) =>
    write(
      "site.cjs",
      `process.on("SIGHUP", () => console.log("hup"));
      const server = require("node:http").createServer((_, reply) => {
        setTimeout(() => reply.end("${version} " + process.env.WORD), 20);
      }).listen(process.env.PORT, "127.0.0.1");
      process.on("SIGINT", () => { console.log("goodbye"); server.close(() => process.exit()); });`,
    );
  const apply = (WORD: string) => {
    const app = {
      script: "site.cjs",
      instances: 2,
      kill_timeout: 60_000,
      env: { PORT: port, WORD },
    };
    return scheduler.portal("worker", "apply", write("site.json", JSON.stringify(app)));
  };
  const count = async (word: string) => (await logOf("site")).split(word).length - 1;
  const ask = () =>
    new Promise<string>((resolve) => {
      get({ host: "127.0.0.1", port, agent: false }, (reply) => resolve(text(reply))).on(
        "error",
        (error) => resolve(String(error)),
      );
    });
  serve("old");
  await apply("a");
  await expect.poll(ask).toBe("old a");
  const answers = new Set<string>();
  let isOver = false;
  const load = (async () => {
    for (; !isOver; await sleep(30)) answers.add(await ask().catch(String));
  })();
  const untilView = (isMet: (view: WorkerView) => boolean) =>
    scheduler.until<WorkerView>("/manage/workers/site", isMet);
  await untilView(({ deployment }) => deployment?.state === "succeeded");

  write("site.cjs", "throw new Error('broken')");
  await scheduler.call("POST", "/manage/workers/site/restart");
  // The rollback keeps the processes of generation 1, because the code on disk is still broken.
  await untilView(({ generation, status }) => generation === 3 && status === "running");
  expect([...answers, await count("goodbye")]).toEqual(["old a", 0]);

  serve("new");
  await apply("b");
  await untilView(({ instances }) => instances[0]?.generation === 4 && instances[0].ready);
  // The view can report the reload before the last output and the next reply have arrived.
  await expect
    .poll(async () => [answers.has("new b"), await count("goodbye")], slowly)
    .toEqual([true, 2]);
  isOver = true;
  await load;
  expect([...answers, await count("goodbye")]).toEqual(["old a", "new b", 2]);

  expect(await scheduler.portal("worker", "signal", "site/0", "hup")).toMatch(
    /SIGHUP to processes \d+, \d+\n/,
  );
  await expect.poll(() => count("hup"), slowly).toBe(2);
  // A signal that is sent to the primary by hand must not disable its restarts.
  const { pid = 0 } = (await untilView(() => true)).instances[0] ?? {};
  expect(pid).toBeGreaterThan(1);
  process.kill(pid, "SIGHUP");
  await expect.poll(() => count("hup"), slowly).toBe(4);
  await scheduler.call("POST", "/manage/workers/site/signal", { signal: "SIGUSR2" });
  await expect.poll(() => logOf("site"), slowly).toContain("; restarting");
});

test("a pm2 app has process.send and an open input, and its lines have timestamps", async () => {
  write(
    "bot.cjs",
    `process.stdin.on("end", () => console.log("end of input")).resume();
    process.on("message", (message) => { console.log(message); process.exit(); });
    process.send("ready");
    console.log(require("node:cluster").isPrimary, process.env["log.level"]);`,
  );
  const app = {
    script: "bot.cjs",
    wait_ready: true,
    shutdown_with_message: true,
    kill_timeout: 60_000,
    env: { "log.level": 2 },
  };
  await scheduler.portal("worker", "import", write("bot.json", JSON.stringify(app)));
  await scheduler.running("bot");
  await expect.poll(() => logOf("bot"), slowly).toBe("true 2\n");
  const since = new Date(Date.now() + 20);
  await expect.poll(Date.now).toBeGreaterThan(since.getTime() + 20);
  await scheduler.call("POST", "/manage/workers/bot/stop");
  await expect.poll(() => logOf("bot"), slowly).toBe("true 2\nshutdown\n");
  expect(
    await scheduler.portal("worker", "logs", "bot", "-t", "--since", since.toISOString()),
  ).toMatch(/^\S+Z shutdown\n$/);
});

test("imported arguments and variables reach the programs verbatim", async () => {
  write("say", 'printf "<%s>" "$@" "$WORD" $PS $SUPERVISOR_PROCESS_NAME; echo; exec sleep 1000');
  write(".env", "PORT=7000\nWORD=a b");
  await scheduler.portal(
    "worker",
    "import",
    write("Procfile", "web: sh say $PORT\nrelease: true"),
    write(
      "queue.conf",
      `[program:queue]\ncommand=sh say 80%(process_num)02d "it's $(id)"\nnumprocs=2\nprocess_name=q%(process_num)d\nnumprocs_start=8\nenvironment=WORD="* %(process_num)s"`,
    ),
    write(
      "unit.service",
      `[Service]\nWorkingDirectory=${scheduler.folder}\nExecStartPre=-false\nExecStartPre=echo before\nExecStart=sh say "a b" | \`id\``,
    ),
  );
  await expect.poll(() => logOf("web"), slowly).toContain("<7000><a b><web.1>");
  await expect.poll(() => logOf("queue"), slowly).toContain("<8009><it's $(id)><* 9><q9>");
  await expect.poll(() => logOf("unit"), slowly).toContain("before\n<a b><|><`id`><>");
});

test("exec uses a worker's variables, secrets and directory, locally and on an agent", async () => {
  await scheduler.portal("put", "word", "hush");
  await scheduler.call("POST", "/manage/create", {
    name: "idle",
    count: 0,
    run: { shell: "true" },
    directory: "/usr",
    environment: { A: "1" },
    secrets: { B: "word" },
  });
  for (const where of [[], ["--remote"]]) {
    // A local command inherits the output of its process.
    const portal = (where.length === 0 ? scheduler.spawnPortal : scheduler.portal).bind(scheduler);
    const exec = (line: string) =>
      portal("worker", "exec", "idle/2", "--shell", ...where, "--", line);
    expect(await exec("test $B = hush && echo $A $PORTAL_WORKER/$PORTAL_SLOT $(pwd)")).toContain(
      "1 idle/2 /usr",
    );
    await expect(exec("echo so $((1 + 1)); exit 7")).rejects.toThrow("so 2");
  }
  await scheduler.until<{ workers: WorkerView[] }>("/manage/workers", ({ workers }) =>
    workers.every(({ name }) => !name.includes("exec")),
  );
});

test("a deploy whose release job fails exits with 1, and the old version keeps running", async () => {
  const deploy = (version: number, release: string, wait: string) => {
    const file = write("deploy.procfile", `web: sleep 100${version}\nrelease: ${release}`);
    const flags = ["--format", "procfile", "--prefix", "deploy-", "--replace"];
    return scheduler.portal("worker", "import", file, ...flags, wait);
  };
  await deploy(1, "true", "--no-wait");
  const { instances } = await scheduler.running("deploy-web");
  await expect(deploy(2, "false", "--wait")).rejects.toThrow(
    /exited with status 1:.*deploy-web is blocked: it depends on deploy-release, which has failed/s,
  );
  await scheduler.until<WorkerView>(
    "/manage/workers/deploy-web",
    ({ status, instances: [now] }) => status === "degraded" && now?.pid === instances[0]?.pid,
  );
  expect(await scheduler.portal("worker", "delete", "deploy-web", "--wait")).toContain("is gone");
});
