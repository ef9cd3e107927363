// Brings one server in line with its cluster. `portal setup` does so once, and portal-servers.service
// every minute. A server takes a vacant place among the members, saves their addresses, and stops
// for good once it has been removed.
//
// Invariant: a member never starts without data that it has had. The data directory is moved aside
// only while the server has no member and another server has a running voter, and the new member is
// added only after that.

import { OperationError } from "../../../base/operation-error.ts";
import type { Host } from "../../../io/process/system-host.ts";
import type { ServerRecord } from "../../../scheduler/shared/store/server-records.ts";
import { peerPort, settingsPath, setupFolder, urlOf } from "../layout.ts";
import { SettingsFile } from "../settings-file.ts";
import {
  disableStep,
  exists,
  memberFolder,
  readUnit,
  type Step,
  startSteps,
  writeSteps,
} from "../units.ts";
import { type ConvergeAccess, converge, memberStep } from "./converge.ts";
import { isFenced } from "./fence-servers.ts";
import { memberEndpoints } from "./follow-members.ts";
import { refuseDuringRecovery } from "./lost-quorum.ts";
import { maxMembers } from "./next-member-change.ts";
import { hasAddress, type Roster, type RosterMember } from "./roster.ts";

/** The services that read PORTAL_ENDPOINTS. Each has the account of the same name. */
export const clients = ["agent", "transfer", "backup"] as const;
/** The order in which a removed server stops its units. */
const units = ["data-backup.timer", ...clients, "apps", "front-door"].map(
  (name) => `portal-${name}`,
);

/** Does the periodic work of the server with this id. Returns false if the server has been removed. */
export async function syncServer(access: ConvergeAccess, id: string): Promise<boolean> {
  await refuseDuringRecovery(access.host);
  const findSelf = ({ servers }: Roster) => servers.find((server) => server.id === id);
  const roster = await converge(access, (current) => {
    const self = findSelf(current);
    return memberStep(access, current) ?? (self && ownMemberStep(access, current, self));
  });
  if (await isFenced(access, roster, id)) {
    await retire(access);
    return false;
  }
  const self = findSelf(roster);
  if (self) {
    await saveMembers(access, roster, self);
    return true;
  }
  if (!roster.removed.some((server) => server.id === id))
    throw new OperationError("The store has no record of this server", "run `sudo portal setup`");
  if (roster.members.every(({ server }) => server?.id !== id)) await retire(access);
  return false;
}

export function findOwnMember({ members }: Roster, self: ServerRecord): RosterMember | undefined {
  return members.find((one) => one.server?.id === self.id || hasAddress(one, self.address));
}

/** Returns true if the cluster does not depend on whatever is in this server's data directory. */
export function hasOtherVoter({ servers }: Roster, self: ServerRecord): boolean {
  return servers.some(({ id, member }) => id !== self.id && member?.isRunning && !member.isLearner);
}

/** Returns the next step towards a running member on this server, unless it has or needs none. */
export function ownMemberStep(
  access: ConvergeAccess,
  roster: Roster,
  self: ServerRecord,
): Step | undefined {
  const { host, client } = access;
  const own = findOwnMember(roster, self);
  if (!own && roster.members.length < maxMembers && hasOtherVoter(roster, self)) {
    const apply = async () => {
      await discardMember(access);
      await client.cluster.memberAdd([urlOf(self.address, peerPort)], { learner: true });
    };
    return { text: `Add a member for ${self.name}, as a learner`, apply };
  }
  // A member publishes its name once it has caught up for the first time.
  if (own?.name !== "") return undefined;
  const apply = async () => {
    await writePeers(host, roster, own);
    // A member that is still catching up is not active yet, and must not begin again.
    const unit = await readUnit(host, "portal");
    for (const step of startSteps(host, unit, "", unit.isActive)) await step.apply();
  };
  return { text: `Start the member of ${self.name}, and wait until it has caught up`, apply };
}

/**
 * Saves the current members for the next start of each service, and restarts none. The agent and
 * Transfer follow the members while they run, and systemd restarts a backup that cannot reach any.
 */
export async function saveMembers(
  { host, report }: ConvergeAccess,
  roster: Roster,
  self: ServerRecord,
): Promise<void> {
  const own = findOwnMember(roster, self);
  if (own && roster.members.length > 1) await writePeers(host, roster, own);
  const endpoints = memberEndpoints(roster.members, [...roster.servers, ...roster.removed], self);
  const variables = { PORTAL_ENDPOINTS: endpoints.join() };
  const admin = await SettingsFile.open(host, settingsPath("admin"), {});
  if (endpoints.length === 0 || admin.get("PORTAL_ENDPOINTS") === endpoints.join()) return;
  report(`Point the services at ${endpoints.join(", ")}`);
  for (const account of clients) await updateSettings(host, account, variables);
  // This file comes last, so that the next run completes an interrupted one.
  await updateSettings(host, "admin", variables);
}

/** A member that later loses its data then asks its peers, instead of founding an empty cluster. */
async function writePeers(host: Host, { members }: Roster, own: RosterMember): Promise<void> {
  const name = (await SettingsFile.open(host, settingsPath("member"), {})).get("ETCD_NAME");
  const peers = members.flatMap((member) =>
    member.peerUrls.map((url) => `${member === own ? name : member.id.toString(16)}=${url}`),
  );
  const variables = { ETCD_INITIAL_CLUSTER: peers.join(), ETCD_INITIAL_CLUSTER_STATE: "existing" };
  await updateSettings(host, "member", variables);
}

export async function updateSettings(
  host: Host,
  name: Parameters<typeof settingsPath>[0],
  variables: Record<string, string>,
): Promise<void> {
  const file = await SettingsFile.open(host, settingsPath(name), {});
  for (const [variable, value] of Object.entries(variables)) file.set(variable, value);
  for (const step of await writeSteps(host, file.path, file.text)) await step.apply();
}

async function discardMember(access: ConvergeAccess): Promise<void> {
  await disableStep(access.host, "portal", "").apply();
  await moveAside(access, await memberFolder(access.host));
}

/** Nothing is deleted, because the directory may hold the last copy of some store. */
async function moveAside({ host, clock, report }: ConvergeAccess, folder: string): Promise<void> {
  if (!(await exists(host, folder))) return;
  const aside = `${folder}.${Math.round(clock.wallNow())}`;
  await host.run("mv", folder, aside);
  report(`Moved ${folder} to ${aside}, which Portal no longer needs`);
}

/** Leaves the apps' files in place. The machine can then be set up again, alone or in any cluster. */
async function retire(access: ConvergeAccess): Promise<void> {
  const { host, report } = access;
  report("This server has been removed. Stop its services, and delete their settings");
  for (const name of units) {
    const { isActive, isEnabled } = await readUnit(host, name);
    if (isActive || isEnabled) await disableStep(host, name, "").apply();
  }
  await discardMember(access);
  // The backups of one store cannot be continued with those of another.
  await moveAside(access, "/var/lib/portal-backup");
  await host.run("rm", "-rf", setupFolder);
  // This may end the calling process.
  await host.run("systemctl", "disable", "--now", "--no-block", "portal-servers");
}
