// Tests incomplete environments: no native addons, and a sandbox that has only Node.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { dirname } from "node:path";
import { beforeAll, beforeEach, describe, test } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { useFolder } from "../support/hooks.mjs";
import { Project } from "./project.mjs";

const node = process.execPath;

const folder = useFolder("bare");
let complete;
let withoutAddons;

beforeAll(() => {
  complete = new Project(folder);
  withoutAddons = new Project(folder, { hasAddons: false });
});

describe("the native addons", () => {
  const notices = (output) => output.match(/native addon/g)?.length ?? 0;
  test("with the addons, a member does not mention them", async () =>
    assert.equal(notices(await complete.runJob([node, "main.mjs"])), 0));

  test("--no-addons: a member does the main job, and says so once", async () =>
    assert.equal(notices(await complete.runJob([node, "--no-addons", "main.mjs"])), 1));

  test("--omit=optional: a member does the main job, and says so once", async () =>
    assert.equal(notices(await withoutAddons.runJob([node, "main.mjs"])), 1));

  test("--omit=optional: the libraries work, and say so once", async () => {
    const command = [node, "main.mjs", "libraries", withoutAddons.outside()];
    assert.equal(notices(await withoutAddons.run(command)), 1);
  });
});

describe("only Node", () => {
  let sandbox;
  beforeAll(() => {
    sandbox = sandboxFor(folder);
  });
  beforeEach(({ skip }) => skip(sandbox === undefined, "this machine forbids namespaces"));

  test("a member does the main job", () => complete.runJob([...sandbox, node, "main.mjs"]));

  test("an agent names what it lacks", async () => {
    const agent = [node, "node_modules/portal-kv/bin/portal.cjs", "agent", "--data-dir=agent"];
    const { status, output } = await complete.start([...sandbox, ...agent]).exited;
    assert.notEqual(status, 0);
    assert.match(output, /\/bin\/sh and \/proc/);
  });
});

/**
 * Returns a command prefix for a system without a shell, /proc, /tmp, a home directory, a passwd
 * file, variables or a network beyond loopback.
 */
function sandboxFor(folder) {
  needPackages({ bubblewrap: "bwrap" });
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
