// The part for incomplete environments: no native addons, and a sandbox that has only Node.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { dirname } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { checkTimeoutMs, Project } from "./project.mjs";

const node = process.execPath;

export const download = () => needPackages({ bubblewrap: "bwrap" });

export async function run({ checks, folder }) {
  const check = (name, body) => checks.check(name, body, checkTimeoutMs);
  const [complete, withoutAddons] = [
    new Project(folder),
    new Project(folder, { hasAddons: false }),
  ];
  const notices = (output) => output.match(/native addon/g)?.length ?? 0;
  await check("with the addons, a member does not mention them", async () =>
    assert.equal(notices(await complete.runJob([node, "main.mjs"])), 0),
  );
  await check("--no-addons: a member does the main job, and says so once", async () =>
    assert.equal(notices(await complete.runJob([node, "--no-addons", "main.mjs"])), 1),
  );
  await check("--omit=optional: a member does the main job, and says so once", async () =>
    assert.equal(notices(await withoutAddons.runJob([node, "main.mjs"])), 1),
  );
  await check("--omit=optional: the libraries work, and say so once", async () => {
    const command = [node, "main.mjs", "libraries", withoutAddons.outside()];
    assert.equal(notices(await withoutAddons.run(command)), 1);
  });

  const sandbox = sandboxFor(folder);
  if (sandbox === undefined) return checks.skip("only Node", "this machine forbids namespaces");
  await check("only Node: a member does the main job", () =>
    complete.runJob([...sandbox, node, "main.mjs"]),
  );
  await check("only Node: an agent names what it lacks", async () => {
    const agent = [node, "node_modules/portal-kv/bin/portal.cjs", "agent", "--data-dir=agent"];
    const { status, output } = await complete.start([...sandbox, ...agent]).exited;
    assert.notEqual(status, 0);
    assert.match(output, /\/bin\/sh and \/proc/);
  });
}

/**
 * Returns a command prefix for a system without a shell, /proc, /tmp, a home directory, a passwd
 * file, variables or a network beyond loopback.
 */
function sandboxFor(folder) {
  download();
  const libraries = String(execFileSync("ldd", [node])).match(/\/\S+/g);
  // Debian's Node keeps some of its built-in modules in /usr/share.
  const visible = [node, ...new Set(libraries.map(dirname)), "/usr/share/nodejs"];
  const prefix = [
    ...["bwrap", "--unshare-all", "--die-with-parent", "--uid", "65532", "--clearenv"],
    ...visible.flatMap((path) => ["--ro-bind-try", path, path]),
    ...["--dev", "/dev", "--bind", folder, folder, "--remount-ro", "/"],
  ];
  try {
    execFileSync("bwrap", ["--unshare-all", "--ro-bind", "/", "/", "true"], { stdio: "pipe" });
    return prefix;
  } catch {
    return undefined;
  }
}
