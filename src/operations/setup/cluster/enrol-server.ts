// The part of `portal setup` that makes a server known to its cluster. Only setup changes a server's
// record and peer URL, because only setup knows that the member has loaded the same settings.

import { OperationError } from "../../../base/operation-error.ts";
import { deleteKey } from "../../../client/index.ts";
import { keys, serverKeys } from "../../../scheduler/shared/model/keys.ts";
import type { ServerRecord } from "../../../scheduler/shared/store/server-records.ts";
import { peerPort, urlOf } from "../layout.ts";
import type { Step } from "../units.ts";
import { type ConvergeAccess, converge, memberStep, putServer } from "./converge.ts";
import type { Credentials } from "./invitation.ts";
import { findServer, removalStep } from "./remove-server.ts";
import type { Roster } from "./roster.ts";
import { findOwnMember, ownMemberStep, saveMembers } from "./sync-server.ts";

export interface Enrolment {
  readonly self: ServerRecord;
  /** The name of a dead server whose place this one takes. */
  readonly replaces: string | undefined;
  readonly credentials: Credentials;
}

/** Throws an OperationError if the server cannot join, or has been removed. */
export function checkEnrolment(roster: Roster, { self, replaces }: Enrolment): void {
  const refusal = (cause: string, hint: string) =>
    new OperationError(`Cannot set up this machine: ${cause}`, hint);
  if (roster.removed.some(({ id }) => id === self.id))
    throw refusal("it has been removed from its cluster", "run `sudo portal servers sync` first");
  if (roster.servers.some(({ id }) => id === self.id) && replaces === undefined) return;
  if (replaces !== undefined) findServer(roster, replaces);
  for (const { id, name, address, isUp } of roster.servers) {
    if (id === self.id) continue;
    if (name === replaces && isUp && address !== self.address)
      throw refusal(
        `${name} is still running`,
        `join under another name, and then run \`sudo portal servers remove ${name}\``,
      );
    if (name !== replaces && (name === self.name || address === self.address))
      throw refusal(
        `the server ${name} has the same ${name === self.name ? "name" : "address"}`,
        `choose another, or add --replace ${name} if that server is gone for good`,
      );
  }
}

export async function enrolServer(access: ConvergeAccess, enrolment: Enrolment): Promise<void> {
  const roster = await converge(access, (current) => enrolmentStep(access, current, enrolment));
  await access.client.put(serverKeys.credentials, JSON.stringify(enrolment.credentials));
  await saveMembers(access, roster, enrolment.self);
}

/** A predecessor's member goes before this server is recorded, because they may share an address. */
export function enrolmentStep(
  access: ConvergeAccess,
  roster: Roster,
  enrolment: Enrolment,
): Step | undefined {
  const { self, replaces } = enrolment;
  checkEnrolment(roster, enrolment);
  const dead = roster.servers.find(({ id, name }) => name === replaces && id !== self.id);
  if (dead) return removalStep(access, dead);
  const stored = roster.servers.find(({ id }) => id === self.id);
  const change = memberStep(access, roster, self.id);
  if (change) return change;
  const own = findOwnMember(roster, self);
  const url = urlOf(self.address, peerPort);
  if (own && own.peerUrls.join() !== url) {
    const apply = () => access.client.cluster.memberUpdate(own.id, [url]);
    return { text: `Set the member's peer URL to ${url}`, apply };
  }
  if ((["name", "address", "publicAddress"] as const).every((it) => stored?.[it] === self[it]))
    return ownMemberStep(access, roster, self);
  const apply = async () => {
    // An earlier server with this name has left the drain of its removal, and the result of its last backup.
    if (!stored && roster.removed.some(({ name }) => name === self.name))
      for (const key of [keys.drain(self.name), keys.backup(self.name)])
        await access.client.update(key, () => deleteKey);
    await putServer(access, self);
  };
  return { text: `Record the server ${self.name} at ${self.address}`, apply };
}
