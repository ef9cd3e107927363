// Puts the files of a lost server on an empty one. The ordinary plan of `portal setup` then starts it.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { OperationError } from "../../base/operation-error.ts";
import { formatAddress } from "../../base/text/address.ts";
import type { Client, ClientOptions } from "../../client/client.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemTreeDisk } from "../../io/disk/tree-disk.ts";
import { runProgram } from "../../io/process/run-program.ts";
import type { Host } from "../../io/process/system-host.ts";
import { parseSystemdEnvFile } from "../../scheduler/commands/import/env-file.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import {
  finishPlacement,
  undoPlacement,
} from "../../scheduler/shared/kept-data/place-restored-data.ts";
import { plannerElection, prefixes } from "../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { lostQuorumHint, otherMemberAddresses } from "../setup/cluster/lost-quorum.ts";
import { accounts, localEndpoint, settingsPath, storePort } from "../setup/layout.ts";
import { hasUnusedMember } from "../setup/plan-setup.ts";
import { checkUnits } from "../setup/preflight.ts";
import { SettingsFile } from "../setup/settings-file.ts";
import { canLogIn } from "../setup/store-users.ts";
import { installSteps, memberFolder, readUnit } from "../setup/units.ts";
import { describeStreamedDumps } from "./dumps-advice.ts";
import { describeRestoredDump, dumpsOf } from "./dumps-in-files.ts";
import { forgetPredecessor } from "./forget-predecessor.ts";
import { chooseSnapshot, type Repository, type Snapshot, timeOf, workersIn } from "./repository.ts";
import { placeAllData, resetDataRecords, workersToPlace } from "./restore-all-data.ts";
import {
  type RestoreRecord,
  readRestoreRecord,
  readRestoreState,
  writeRestoreRecord,
  writeRestoreState,
} from "./restore-record.ts";
import { type AddressOptions, checkPrivateAddress, readPublicHost } from "./restored-addresses.ts";
import type { Server } from "./server.ts";
import { dumpMarkerOf, giveToApp, type ServerFiles, temporaryFolder } from "./server-files.ts";
import { downloadServerFiles, type SnapshotSource } from "./snapshot-data.ts";
import { requireVolumes } from "./stage-kept-data.ts";

export interface ServerRestoreDependencies {
  readonly host: Host;
  readonly repository: Repository;
  connect(options: ClientOptions): Client;
}

export type ServerRestoreRequest = Pick<
  RestoreRecord,
  "location" | "to" | "pendingBackup" | "notes"
> & {
  readonly allowDamaged?: boolean | undefined;
};

const memberDefaults = "/etc/default/portal";
const revisionBump = 1_000_000_000;

/** Lists the settings, identities and certificates that a backup saves beside the data. */
export async function listSettingsPaths(): Promise<string[]> {
  const units = "/etc/systemd/system";
  const dropIns = (await systemDisk.list(units)).filter((name) => /^portal.*\.d$/.test(name));
  const fixed = ["/etc/portal", memberDefaults, "/var/lib/portal-front-door"];
  return [...fixed, ...dropIns.map((it) => join(units, it))];
}

/** Returns the backup to restore, and changes nothing. Rejects unless this machine is empty. */
export async function planServerRestore(
  { name, to }: { readonly name?: string; readonly to?: string },
  dependencies: ServerRestoreDependencies,
): Promise<Snapshot> {
  const { host, repository } = dependencies;
  const member = await readUnit(host, "portal");
  if ((await readRestoreState(host)) === undefined) {
    const isSetUp = (await host.read(settingsPath("agent"))) !== undefined;
    if (isSetUp && (await otherMemberAddresses(host)).length > 0)
      throw new OperationError(
        "Cannot restore: this server has been set up as part of a cluster, whose store may be newer than any backup",
        `\`portal data restore APP\` restores one app's data here. If the store has no quorum, ${lostQuorumHint}`,
      );
    if (isSetUp || (member.isActive && !(await hasUnusedMember(dependencies))))
      throw new OperationError(
        "Cannot restore: this server has been set up, or its store has data",
        "`portal data restore APP` restores one app's data here. To delete all apps and data of this server instead, run `sudo apt purge portal` and `sudo rm -rf /etc/portal /var/lib/portal /var/lib/portal-*`, and install Portal again",
      );
    await checkUnits(host, [member]);
  }
  const all = (await repository.list()).filter(({ tags }) => tags?.includes("store"));
  const servers = [...new Set(all.map(({ hostname }) => hostname))];
  if (servers.length > 0 && (name === undefined ? servers.length > 1 : !servers.includes(name))) {
    const problem = `Cannot restore: the backups are those of ${servers.join(", ")}`;
    const hint =
      "choose the server with --name. Unless this machine has that server's private address, also pass its own to --private-address";
    throw new OperationError(problem, hint);
  }
  const own = all.filter(({ hostname }) => hostname === (name ?? hostname));
  const snapshot = chooseSnapshot(own, "a server", to);
  await refuseLiveCluster(snapshot, dependencies);
  return snapshot;
}

/** Rejects if the backup cannot run on this machine. Returns the steps that will remain for the user. */
export async function checkMachineFits(
  { repository, snapshot, files }: SnapshotSource,
  host: Host,
  addresses: AddressOptions,
): Promise<string[]> {
  for (const worker of workersIn(snapshot).data) await requireVolumes(host, files, worker);
  const member = parseSystemdEnvFile(await repository.readFile(snapshot, settingsPath("member")));
  const step = checkPrivateAddress(member.PRIVATE_ADDRESS, addresses);
  return step ? [step] : [];
}

/** Names the apps whose data the server has backed up in the week before, but not in this backup. */
export async function describeLackingData(repository: Repository, snapshot: Snapshot) {
  const lastSaved = new Map<string, string>();
  for (const other of await repository.list()) {
    const ageMs = Date.parse(snapshot.time) - Date.parse(other.time);
    if (other.hostname !== snapshot.hostname || ageMs <= 0 || ageMs > 7 * 86_400_000) continue;
    for (const worker of workersIn(other).data) lastSaved.set(worker, timeOf(other));
  }
  for (const worker of workersIn(snapshot).data) lastSaved.delete(worker);
  return [...lastSaved].map(
    ([worker, time]) =>
      `this backup lacks the data of ${worker}, which this server last saved at ${time}. Unless the app was moved or destroyed, run \`sudo portal data restore ${worker}\` afterwards`,
  );
}

export async function restoreServer(
  source: SnapshotSource,
  { allowDamaged = false, ...request }: ServerRestoreRequest,
  host: Host,
): Promise<void> {
  const { snapshot, files } = source;
  await using _ = await temporaryFolder(files.download);
  const settings = await downloadServerFiles(source, files.download);
  const undoAll = async (run: RestoreRecord | undefined) => {
    for (const worker of run?.workers ?? [])
      await undoPlacement(systemTreeDisk, files.agentFolder, worker);
  };
  // An interrupted run may have placed the data of another backup.
  await undoAll(await readRestoreRecord(host));
  const record = { ...request, id: snapshot.short_id, workers: workersToPlace(snapshot) };
  await writeRestoreRecord(host, record);
  const wasStarted = (await readRestoreState(host)) === "started";
  await writeRestoreState(host, "started");
  const placed = await placeAllData(source, allowDamaged, { host, giveToApp }).catch(
    async (error) => {
      await undoAll(record);
      if (!wasStarted) await writeRestoreState(host, undefined);
      throw error;
    },
  );
  for (const step of await installSteps(host, { name: "portal" })) await step.apply();
  await host.run("systemctl", "daemon-reload");
  await host.run("systemctl", "disable", "--now", "portal");
  // The users have other numbers here. systemd gives Caddy its directory if root owns it.
  const copy = ["--archive", "--no-preserve=ownership", "--no-target-directory"];
  for (const path of settings) await host.run("cp", ...copy, join(files.download, path), path);
  // The restored store has one member, and no other may be mistaken for its peer.
  for (const account of accounts) {
    const file = await SettingsFile.open(host, settingsPath(account), {});
    file.set("PORTAL_ENDPOINTS", localEndpoint);
    await host.write(file.path, file.text);
  }
  await restoreStore(host, join(files.download, files.store));
  await host.run("systemctl", "enable", "portal");
  await host.run("sync");
  const notes = [...record.notes, ...placed.notes];
  await writeRestoreRecord(host, { ...record, notes, pendingPaths: placed.paths });
  for (const worker of record.workers)
    await finishPlacement(systemTreeDisk, files.agentFolder, worker);
  await writeRestoreState(host, "done");
}

/** Adapts the restored store to this machine, once. Call it before the agent and Transfer start. */
export async function adaptStore(
  client: Client,
  host: Host,
  { agent, identity }: Pick<Server, "agent" | "identity">,
): Promise<void> {
  const record = await readRestoreRecord(host);
  if (!record?.pendingPaths) return;
  const store = new ClientStore(client);
  await resetDataRecords(store, identity, record.pendingPaths);
  await forgetPredecessor(store, agent, Date.now());
  await endRestoredLeases(client);
  const publicHost = await readPublicHost(store);
  await writeRestoreRecord(host, { ...record, publicHost, pendingPaths: undefined });
}

/**
 * Ends the leases of the backup's agents and planner, which would otherwise count as alive for a
 * minute, with the states of their instances. A repetition spares the agents that have registered
 * since, because only restored keys are a whole bump behind the store's revision.
 */
async function endRestoredLeases(client: Client): Promise<void> {
  const store = new ClientStore(client);
  const { revision, entries } = await store.read([prefixes.agents, `${plannerElection}/`]);
  for (const { key } of entries) {
    const found = await client.kv.get(key);
    if (found?.lease && revision - found.modRevision >= revisionBump)
      await client.leases.revoke(found.lease).catch(() => {}); // It may have ended meanwhile.
  }
}

/** Returns the steps that remain for the user. */
export async function finishRestore(client: Client, identity: string, files: ServerFiles) {
  // An earlier release may have adapted the store, without ending them.
  await endRestoredLeases(client);
  const cluster = await readClusterState(new ClientStore(client));
  const steps = [
    "Tokens that were revoked after the backup work again, and secrets have their earlier values. Check `sudo portal token list`",
  ];
  for (const [worker, pin] of cluster.data) {
    const isHeld = await systemDisk.exists(dumpMarkerOf(files, worker));
    if (pin.identity !== identity && !cluster.agents.has(pin.agent))
      steps.push(
        `${worker} waits for ${pin.agent}. If that server is lost, run \`sudo portal data restore ${worker}\``,
      );
    else if (isHeld && dumpsOf(cluster, worker).length > 0)
      steps.push(describeRestoredDump(worker));
  }
  return [...steps, ...describeStreamedDumps(cluster, cluster.workers.keys())];
}

/** A second store would run every app and schedule twice. A login succeeds only with a quorum. */
async function refuseLiveCluster(
  snapshot: Snapshot,
  { repository, connect }: ServerRestoreDependencies,
): Promise<void> {
  const read = (path = "") => repository.readFile(snapshot, path);
  const { PRIVATE_ADDRESS: address } = parseSystemdEnvFile(await read(settingsPath("member")));
  if (!address) return;
  const admin = parseSystemdEnvFile(await read(settingsPath("admin")));
  const tls = { ca: await read(admin.PORTAL_CACERT) };
  const login = { name: admin.PORTAL_USER ?? "", password: admin.PORTAL_PASSWORD ?? "" };
  const endpoints = `${formatAddress(address, storePort)},${admin.PORTAL_ENDPOINTS}`.split(",");
  const checks = endpoints.map(async (endpoint) => {
    await using client = connect({ endpoints: endpoint, tls });
    if (endpoint.endsWith(localEndpoint) || !(await canLogIn(client, login))) return;
    const hint = "join it with `portal setup --join`, and then run `portal data restore APP`";
    throw new OperationError(`Cannot restore: the site's store still works at ${endpoint}`, hint);
  });
  await Promise.all(checks);
}

/**
 * The revision is raised, so that fencing tokens and the store's own backups never go back. The
 * cluster gets a new id, because a surviving member has a valid certificate and must not be its peer.
 */
export async function restoreStore(host: Host, path: string): Promise<void> {
  const folder = await memberFolder(host);
  // A stopped member was not checked for data.
  if (await systemDisk.exists(folder)) await host.run("mv", folder, `${folder}.${Date.now()}`);
  const flags = [`--data-dir=${folder}`, `--bump-revision=${revisionBump}`, "--mark-compacted"];
  flags.push(`--initial-cluster-token=${randomUUID()}`);
  const { exitCode, errors } = await runProgram(["portal", "snapshot", "restore", path, ...flags]);
  if (exitCode !== 0) throw new OperationError(`Cannot restore the store:\n${errors}`);
  const member = await SettingsFile.open(host, settingsPath("member"), {});
  const keys = ["ETCD_KEY_FILE", "ETCD_PEER_KEY_FILE"].map((name) => member.get(name));
  await host.run("chown", "-R", "portal:", folder, ...keys);
}
