// Runs `portal setup`: validates the flags, shows and applies the plan, and prints the next steps.

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { hostname, networkInterfaces } from "node:os";
import { errorText } from "../../base/error-text.ts";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { parseRemoteAddress } from "../../base/text/address.ts";
import { decodeTextFile } from "../../base/text/decode-text-file.ts";
import { takeFlock } from "../../io/lock/flock.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { externalHost } from "../../micro/transport/calls/address.ts";
import { checkJoinedServer } from "../../operations/server-backup/backup-settings.ts";
import { deployPort, frontDoorSocket } from "../../operations/setup/layout.ts";
import type { MachineSettings } from "../../operations/setup/machine-settings.ts";
import { planSetup } from "../../operations/setup/plan-setup.ts";
import { findProgram } from "../../operations/setup/units.ts";
import { CaddyAdmin } from "../../scheduler/agent/front-door/caddy-admin.ts";
import { nameSchema } from "../../scheduler/shared/model/names.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { type CommandRun, confirm } from "../context/command-run.ts";
import { askPassword } from "../terminal/ask-password.ts";
import { readAll } from "../terminal/cli-io.ts";
import { list } from "./server-actions.ts";
import {
  type BackupFlags,
  finishRestore,
  planBackups,
  planStoreAdaptation,
  restoreFirst,
} from "./setup-backups.ts";
import { clusterDependencies, lockSettings } from "./this-machine.ts";

interface SetupFlags extends BackupFlags {
  readonly publicAddress?: string;
  readonly privateAddress?: string;
  readonly acmeEmail?: string;
  readonly acmeDirectory?: string;
  readonly acmeCaFile?: string;
}

const joined = `
This machine has joined. Open ports 80, 443 and ${deployPort} in its firewall, and add it to your DNS records.
\`sudo portal agents rebalance\` moves some of the running instances here.
A deploy token learns of this server at its next use. A CI job forgets that, so give it a new token.

`;

const backupAdvice = `
Back up the apps, their data and their certificates to another place.
  server$ sudo portal setup --backup s3://BUCKET/PREFIX
`;

export async function runSetup(run: CommandRun, words: string[], flags: SetupFlags): Promise<void> {
  if (words.length > 0) throw new UsageError(`setup takes no arguments: ${words.join(" ")}`);
  if (run.globals.endpointsSource === "flag")
    throw new UsageError(
      "setup does not take --endpoints",
      "use --join to add this machine to another",
    );
  const { cli } = run;
  const options = checkFlags(flags);
  await checkMachine();
  // The lock lasts until the process exits.
  if ((await takeFlock("/run/portal-setup.lock", "file")).isHeld === false)
    throw new OperationError("another `portal setup` is running", "wait until it has finished");
  await lockSettings();
  const { user: name, password } = run.globals;
  const login = name ? { name, password: password ?? (await askPassword(cli.io)) } : undefined;
  const isToken = flags.join?.startsWith("portal://");
  const join = isToken ? flags.join : flags.join && (await readInput(run, "--join", flags.join));
  const acmeCa = flags.acmeCaFile && (await readInput(run, "--acme-ca-file", flags.acmeCaFile));
  const { source, isRepeated } = (await restoreFirst(run, flags, options)) ?? {};
  const backups = await planBackups(run, flags.backup, source);
  // The plan depends on the restored settings.
  if (source && !isRepeated && flags.dryRun) return;
  const caddy = new CaddyAdmin(frontDoorSocket);
  const plan = await planSetup(
    { ...options, login, join, acmeCa },
    { ...clusterDependencies(run), caddy, adaptStore: await planStoreAdaptation() },
  );

  const lines = [...plan.steps, ...(backups ? [backups] : [])]
    .map((step) => `  - ${step.text}\n`)
    .join("");
  await cli.print(lines ? `Plan:\n${lines}\n` : "Nothing needs to change.\n");
  for (const warning of plan.warnings) cli.note(`Warning: ${warning}`);
  if (flags.dryRun) return;
  if (lines && !flags.yes && !source) await confirm(cli);
  if (lines) await cli.print("Applying the plan ...\n");
  await plan.apply();
  await using client = plan.connect();
  const backupText = (await backups?.apply(client)) ?? "";
  const restore = source && (await finishRestore(run, client, options));
  const result = backupText + (restore?.text ?? "");
  if (restore?.error) {
    await cli.print(`${result}\n`);
    throw restore.error;
  }
  if (join === undefined) return cli.print(nextSteps(plan.settings) + (result || backupAdvice));
  const warning = await checkJoinedServer(new ClientStore(client));
  if (warning) cli.note(`Warning: ${warning}`);
  await cli.print(joined);
  await list(run);
  await cli.print(result);
}

function checkFlags(flags: SetupFlags) {
  const check = (
    flag: string,
    value: string | undefined,
    kind: string,
    isValid: (text: string) => boolean,
  ) => {
    // systemd would split or unquote a value with any other character.
    if (value === undefined || (/^[\w@%+=:,./~?&[\]-]+$/.test(value) && isValid(value)))
      return value;
    throw new UsageError(`--${flag}: ${JSON.stringify(value)} is not ${kind}`);
  };
  const own = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid)
    .map(({ address }) => address);
  const isAddress = (text: string) => typeof parseRemoteAddress(text, deployPort) !== "string";
  check(
    "name",
    flags.name ?? hostname(),
    "a valid agent name",
    (text) => nameSchema.safeParse(text).success,
  );
  return {
    hostName: hostname(),
    ownAddresses: own,
    externalHost: externalHost(),
    replaces: flags.replace,
    publicAddress: check("public-address", flags.publicAddress, "a host or host:port", isAddress),
    privateAddress: check(
      "private-address",
      flags.privateAddress,
      `one of this machine's addresses (${own.join(", ") || "none"})`,
      (ip) => own.includes(ip),
    ),
    agentFlags: {
      name: flags.name,
      "acme-email": check("acme-email", flags.acmeEmail, "an email address", (text) =>
        /.@./.test(text),
      ),
      "acme-directory": check("acme-directory", flags.acmeDirectory, "an https URL", (text) =>
        /^https:\/\/./.test(text),
      ),
    },
  };
}

/** Returns systemd's version. */
async function checkMachine(): Promise<void> {
  const refusal = (cause: string, hint: string) =>
    new OperationError(`Cannot set up this machine: ${cause}`, hint);
  if (!existsSync("/run/systemd/system"))
    throw refusal(
      "it does not run systemd",
      "run `portal server`, `portal agent` and `portal transfer` under your own supervisor",
    );
  if (process.getuid?.() !== 0) throw refusal("only root can", "repeat the command with sudo");
  if (!(await findProgram(host, "portal")))
    throw refusal(
      "Portal is not in /usr/bin or /usr/local/bin",
      "install the Debian package or the executable",
    );
}

async function readInput({ cli }: CommandRun, flag: string, path: string): Promise<string> {
  try {
    return decodeTextFile(await (path === "-" ? readAll(cli.io.stdin) : readFile(path)), path);
  } catch (error) {
    throw new UsageError(`${flag}: cannot read ${path}: ${errorText(error)}`);
  }
}

function nextSteps({ files, address }: MachineSettings): string {
  const invite = address ? "" : "  server$ sudo portal setup --private-address IP_OF_THIS_SERVER\n";
  return `
This server is ready. Point your domains at it, and open ports 80, 443 and ${deployPort} in its firewall.

Deploy from a laptop. In CI, set PORTAL_TOKEN instead of logging in.
  server$ sudo portal token create shop
  laptop$ portal login
  laptop$ portal init --domain shop.example.com
  laptop$ portal deploy

Open the dashboard at http://127.0.0.1:2377, and sign in as ${files.admin.get("PORTAL_USER")}.
  laptop$ ssh -L 2377:127.0.0.1:2377 SERVER
  server$ sudo grep PASSWORD ${files.admin.path}

Add servers that have Portal installed, on a private network. Three survive the loss of any one.
${invite}  laptop$ ssh root@SERVER portal token create --join | ssh root@OTHER portal setup --join -
`;
}
