// Deploys with a token to a real Transfer and an agent with --isolate-apps. The agent runs with a
// private copy of /etc, so that the users it creates do not stay on the machine.

import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import { Portal } from "../../src/portal.ts";
import { removeFolder } from "../support/remove-folder.ts";
import { mainScript, spawnServer } from "../support/servers.mjs";

const canIsolate =
  process.getuid?.() === 0 && spawnSync("unshare", ["-m", "useradd", "--help"]).status === 0;
/** Each poll runs a whole command. */
const slowly = { interval: 250 };

async function run(env: Record<string, string>, line: string, ...words: string[]) {
  const { io, out, err } = testIo({ env: { ...env, PORTAL_COMMAND_TIMEOUT: `${patienceMs}ms` } });
  expect(await runCommandLine([...line.split(" "), ...words], io), out() + err()).toBe(0);
  return out();
}

test.runIf(canIsolate)("a token deploys, observes and rolls back its app", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-token-"));
  onTestFinished(() => removeFolder(folder));
  const portal = await Portal.start({ memory: true });
  onTestFinished(() => portal.close());
  const start = (name: string, wrapper: string[], ...flags: string[]) => {
    const command = [...wrapper, process.execPath, mainScript, name, ...flags];
    const server = spawnServer({ name, command: [...command, `--endpoints=${portal.endpoints}`] });
    onTestFinished(async () => void (await server.stop()));
  };
  chmodSync(folder, 0o711);
  execFileSync("cp", ["-a", "/etc", folder]);
  const unshare = ["unshare", "-m", "sh", "-c", 'mount --bind "$0/etc" /etc && exec "$@"', folder];
  const agentFlags = ["--isolate-apps", "--stop-workers", "--lease-ttl=5m"];
  start("agent", unshare, ...agentFlags, `--data-dir=${folder}/agent`);
  start("transfer", [], "--no-http", "--deploy-listen=127.0.0.1:0");
  const operator = { PORTAL_ENDPOINTS: portal.endpoints.join() };
  await expect.poll(() => run(operator, "token create shop"), slowly).toContain("portal://");
  await expect
    .poll(() => run(operator, "get scheduler/agents/ --prefix"), slowly)
    .toContain("isolation");
  const laptop = { PORTAL_TOKEN: await run(operator, "token create shop") };

  const code = join(folder, "code");
  mkdirSync(code);
  writeFileSync(join(code, ".env"), "PASSWORD=hunter2\n");
  writeFileSync(join(code, "version"), "one");
  const asApp = "test $(id -un) = portal-app-shop";
  await run(
    laptop,
    "worker deploy shop",
    ...[code, "--secret-file", join(code, ".env"), "--keep", "data", "update.healthyMs=0"],
    ...["--build", `${asApp} && cp version built`],
    ...["--release", `${asApp} && cat built >> data/migrated`],
    `checks.ready.probe.command=${JSON.stringify(["sh", "-c", asApp])}`,
    ...["--", "sh", "-c", 'echo "$(id -un) serves $(cat built)"; exec sleep 600'],
  );
  await expect
    .poll(() => run(laptop, "worker logs shop"), slowly)
    .toContain("portal-app-shop serves one");
  writeFileSync(join(code, "version"), "two");
  await run(laptop, "worker deploy shop", code);
  await run(laptop, "worker rollback shop --wait");
  await run(laptop, "worker restart shop/0 --wait");
  await run(laptop, "worker signal shop CONT");
  const script = "echo $(cat built) $(cat data/migrated) $PASSWORD";
  expect(await run(laptop, "worker exec shop --remote -- sh -c", script)).toContain(
    "one onetwo hunter2",
  );

  const { io, out, err } = testIo({ env: laptop, stdin: "typed\n" });
  const running = runCommandLine(["run", "--", "sh", "-c", "cat; id -un; sleep 600"], io);
  await expect.poll(out).toBe("typed\nportal-app-shop\n");
  for (const [id] of (await run(operator, "token list")).matchAll(/\b[0-9a-f]{12}\b/g))
    await run(operator, "token revoke", id);
  expect(await running).toBe(1);
  expect(err()).toContain("was revoked");
});
