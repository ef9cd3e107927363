// Apps on an agent with --isolate-apps cannot reach each other. The agent runs with a private copy
// of /etc, so that the users it creates do not stay on the machine.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startSmallScheduler } from "../support/scheduler.mjs";
import { mainScript, spawnServer } from "../support/servers.mjs";

const canIsolate =
  process.getuid?.() === 0 && spawnSync("unshare", ["-m", "useradd", "--help"]).status === 0;
/** Each poll runs a whole command. */
const slowly = { interval: 250 };

async function startIsolatingAgent() {
  const scheduler = await startSmallScheduler({ agents: 0, transfers: 0 });
  const { folder, cluster } = scheduler;
  chmodSync(folder, 0o711);
  execFileSync("cp", ["-a", "/etc", folder]);
  const script = 'mount --bind "$0/etc" /etc && AGENT_SECRET=hidden exec "$@"';
  const command = [
    ...["unshare", "-m", "sh", "-c", script, folder, process.execPath, mainScript, "agent"],
    ...["--isolate-apps", "--stop-workers", "--lease-ttl=5m", "--data-dir", join(folder, "agent")],
    ...["--endpoints", cluster.endpoints.join(",")],
  ];
  const agent = spawnServer({ name: "agent", command });
  onTestFinished(async () => {
    await agent.stop();
    await scheduler.stop();
  });
  await expect
    .poll(() => scheduler.portal("get", "scheduler/agents/", "--prefix"), slowly)
    .toContain("isolation");
  return scheduler;
}

test.runIf(canIsolate)("each app has its own user, files, socket and environment", async () => {
  const scheduler = await startIsolatingAgent();
  const code = join(scheduler.folder, "code");
  mkdirSync(join(code, "lib"), { recursive: true });
  writeFileSync(join(code, "lib", "file"), "private\n");
  const report = async (name: string) => {
    const read = () => scheduler.portal("worker", "logs", name).catch(String);
    await expect.poll(read, slowly).toMatch(/<.*>/);
    return /<(.*)>/.exec(await read())?.[1]?.split(" ") ?? [];
  };
  const script = `echo private | tee uploads/file > "$HOME/file"
    chmod -R a+rX . uploads/ "$HOME"
    echo "<$(id -un) x$AGENT_SECRET $PORTAL_CHANNEL $PWD/lib $HOME $(realpath uploads)>"; sleep 600`;
  const settings = ["--keep", "uploads", "user=root", "update.healthyMs=0"];
  await scheduler.portal("worker", "deploy", "shop", code, ...settings, "--", "sh", "-c", script);
  const [user, secret, socket = "", ...directories] = await report("shop");
  expect([user, secret]).toEqual(["portal-app-shop", "x"]);
  expect(statSync(socket)).toMatchObject({
    uid: statSync(`${directories[1]}`).uid,
    mode: 0o140600,
  });

  const files = directories.map((directory) => join(directory, "file")).join(" ");
  const reader = ["--", "sh", "-c", `echo "<$(cat ${files} file | grep -c private)>"; sleep 600`];
  await scheduler.portal("worker", "create", "shop.mailer", "--cwd=/", ...reader);
  await scheduler.portal("worker", "create", "Shop", "--cwd=/", ...reader);
  expect(await report("shop.mailer")).toEqual(["3"]);
  expect(await report("Shop")).toEqual(["0"]);

  await scheduler.portal("worker", "create", "blog", `--cwd=${directories[0]}`, ...reader);
  await expect.poll(() => scheduler.portal("worker", "logs", "blog"), slowly).toMatch(/cd/);

  // Another user takes the port of an instance that is still starting.
  const slow = ["--assign-ports=http", "--check=/", "--", "sh", "-c", 'echo "<$PORT>"; sleep 600'];
  await scheduler.portal("worker", "create", "slow", "--cwd=/", ...slow);
  const [port] = await report("slow");
  const serve = `http.createServer((_, reply) => reply.end()).listen(${port}, "127.0.0.1")`;
  const other = spawn(process.execPath, ["-e", serve], { uid: 65534, gid: 65534, cwd: "/" });
  onTestFinished(() => void other.kill());
  const why = () => scheduler.portal("worker", "why", "slow");
  await expect.poll(why, slowly).toMatch(/another user's|is healthy/);
  expect(await why()).toContain(`another user's program listens on port ${port}`);
});
