// Inspects systemd's units, and plans the steps that install and start them.

import { createHash } from "node:crypto";
import { OperationError } from "../../base/operation-error.ts";
import { installation } from "../../io/installation.ts";
import type { Host } from "../../io/process/system-host.ts";
import { parseSystemdEnvFile } from "../../scheduler/commands/import/env-file.ts";

/** One line of the plan. */
export interface Step {
  readonly text: string;
  apply(): Promise<unknown>;
}

/** Units go here if Portal was installed without the Debian package. */
const localUnits = "/usr/local/lib/systemd/system";

export type Unit = Awaited<ReturnType<typeof readUnit>>;

export async function readUnit(host: Host, name: string) {
  const properties = "ActiveState,UnitFileState,FragmentPath,DropInPaths,Environment,ExecStart";
  const output = await host.run("systemctl", "show", `--property=${properties}`, name);
  const { ActiveState, UnitFileState, FragmentPath, DropInPaths, Environment, ExecStart } =
    parseSystemdEnvFile(output);
  return {
    name,
    isActive: ActiveState === "active" || ActiveState === "reloading",
    isEnabled: UnitFileState === "enabled",
    isMasked: UnitFileState?.startsWith("masked") === true,
    /** True if the operator has written or masked the unit. */
    isReplaced: /^\/(etc|dev)\//.test(FragmentPath ?? ""),
    hasDropIns: Boolean(DropInPaths),
    invocation: `${Environment} ${ExecStart}`,
  };
}

/** A name without a suffix refers to a service, as it does for systemctl. */
function fileOf(name: string): string {
  return name.includes(".") ? name : `${name}.service`;
}

/** Returns the path at which a service finds `program`, or undefined. */
export function findProgram(host: Host, program: string): Promise<string | undefined> {
  return host.run("sh", "-c", `command -v ${program}`).catch(() => undefined);
}

export function exists(host: Host, path: string): Promise<boolean> {
  return host.run("test", "-e", path).then(
    () => true,
    () => false,
  );
}

/** Returns the data directory of portal.service. */
export async function memberFolder(host: Host): Promise<string> {
  const overrides = parseSystemdEnvFile((await host.read("/etc/default/portal")) ?? "");
  return overrides.ETCD_DATA_DIR ?? "/var/lib/portal/data";
}

export async function writeSteps(
  host: Host,
  path: string,
  text: string,
  access?: "public",
): Promise<Step[]> {
  const stored = await host.read(path);
  if (stored === text) return [];
  const verb = stored === undefined ? "Create" : "Update";
  return [{ text: `${verb} ${path}`, apply: () => host.write(path, text, access) }];
}

/** Plans the unit's file, unless the package supplies it, and the user that it names. */
export async function installSteps(host: Host, { name }: Pick<Unit, "name">): Promise<Step[]> {
  const template = String(installation.read(`deploy/debian/${fileOf(name)}`));
  const path = `${localUnits}/${fileOf(name)}`;
  const steps: Step[] = [];
  if (name.endsWith(".timer"))
    steps.push(...(await installSteps(host, { name: name.slice(0, -6) })));
  if (!(await host.read(`/usr/lib/systemd/system/${fileOf(name)}`))) {
    const text = template.replaceAll("/usr/bin/portal ", "portal ");
    steps.push(...(await writeSteps(host, path, text, "public")));
  } else if (await host.read(path)) {
    steps.push({
      text: `Remove ${path}, which hides the packaged unit`,
      apply: () => host.remove(path),
    });
  }
  // The other units run as root or as the member's user.
  const hasOwnUser = template.includes(`\nUser=${name}\n`);
  if (hasOwnUser && !(await host.run("id", name).catch(() => undefined))) {
    const flags = [
      "--system",
      "--user-group",
      "--home-dir=/nonexistent",
      "--shell=/usr/sbin/nologin",
    ];
    steps.push({
      text: `Create the system user ${name}`,
      apply: () => host.run("useradd", ...flags, name),
    });
  }
  return steps;
}

/** Plans the drop-in that the units' memory protection needs, unless the package supplies it. */
export async function sliceSteps(host: Host): Promise<Step[]> {
  if (await host.read("/usr/lib/systemd/system/portal.service")) return [];
  const text = String(installation.read("deploy/debian/system-slice.conf"));
  return writeSteps(host, `${localUnits}/system.slice.d/10-portal.conf`, text, "public");
}

/** Version 0.3.0 wrote a drop-in that would keep the agent from moving the apps to their unit. */
export async function cgroupSteps(host: Host): Promise<Step[]> {
  const path = `${localUnits}/portal-agent.service.d/cgroups.conf`;
  return (await host.read(path))
    ? [{ text: `Remove ${path}`, apply: () => host.remove(path) }]
    : [];
}

export function startSteps(host: Host, unit: Unit, purpose: string, needsRestart: boolean): Step[] {
  if (unit.isMasked || (unit.isActive && unit.isEnabled && !needsRestart)) return [];
  const verb = unit.isActive && needsRestart ? "Restart" : "Start";
  const apply = async () => {
    await host.run("systemctl", "daemon-reload");
    await host.run("systemctl", "enable", "--no-reload", unit.name);
    await host.run("systemctl", needsRestart ? "restart" : "start", unit.name).catch(async () => {
      throw await unitFailure(host, unit.name, "did not start");
    });
  };
  return [{ text: `${verb} ${fileOf(unit.name)}: ${purpose}`, apply }];
}

export function disableStep(host: Host, name: string, reason: string): Step {
  const apply = () => host.run("systemctl", "disable", "--now", name);
  return { text: `Disable ${name}.service, ${reason}`, apply };
}

export async function unitFailure(host: Host, name: string, problem: string): Promise<Error> {
  const log = await host
    .run("journalctl", `--unit=${name}`, "--lines=12", "--output=cat")
    .catch(() => "");
  const hint = "correct the cause, and repeat the command";
  return new OperationError(`${name}.service ${problem}. Its log ends with:\n${log}`, hint);
}

/** Returns true if Caddy's own unit and Caddyfile are as its Debian package installed them. */
export async function isCaddyUnconfigured(host: Host, unit: Unit): Promise<boolean> {
  if (unit.isReplaced || unit.hasDropIns) return false;
  const path = "/etc/caddy/Caddyfile";
  const checksum = createHash("md5")
    .update((await host.read(path)) ?? "")
    .digest("hex");
  const status = await host.run("dpkg-query", "--status", "caddy").catch(() => "");
  return status.includes(`${path} ${checksum}`);
}
