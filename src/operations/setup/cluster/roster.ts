// Reads which servers and members a cluster has, and which of them are running.

import { Status } from "../../../base/status.ts";
import { hostOf, splitScheme } from "../../../base/text/address.ts";
import type { Client, ClientOptions } from "../../../client/client.ts";
import type { Member } from "../../../client/cluster.ts";
import { PortalError } from "../../../client/errors.ts";
import type { Host } from "../../../io/process/system-host.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { readServers, type ServerRecord } from "../../../scheduler/shared/store/server-records.ts";
import { deployPort } from "../layout.ts";
import type { Login } from "../store-users.ts";

export interface ClusterDependencies {
  readonly host: Host;
  readonly clock: Clock;
  connect(options: ClientOptions): Client;
  /** Returns this machine's IP address on a connection to a port, or undefined if that fails. */
  probe(host: string, port: number): Promise<string | undefined>;
}

/** A connection to the store as a user with the role root. */
export interface ClusterAccess extends ClusterDependencies {
  readonly client: Client;
  readonly login: Login;
}

export interface RosterMember extends Member {
  /** True if the member has caught up since its start, and has a leader. */
  readonly isRunning: boolean;
  /** Undefined for a member that an operator has added, or that setup has not registered yet. */
  readonly server: ServerRecord | undefined;
}

export interface RosterServer extends ServerRecord {
  readonly member: RosterMember | undefined;
  readonly isUp: boolean;
}

export interface Roster {
  /** The servers that have not been removed, the oldest first. */
  readonly servers: readonly RosterServer[];
  readonly removed: readonly ServerRecord[];
  readonly members: readonly RosterMember[];
  readonly leaderId: bigint;
}

const statusTimeoutMs = 3_000;

/** Rejects with a PortalError unless the store has a quorum and its leader answers. */
export async function readRoster({ client, login, probe }: ClusterAccess): Promise<Roster> {
  const records = await readServers(new ClientStore(client));
  const current = records.filter(({ isRemoved }) => !isRemoved);
  const removed = records.filter(({ isRemoved }) => isRemoved);
  // A learner reports its status, but cannot log a client in.
  const token = await client.auth.authenticate(login.name, login.password);
  const listed = (await client.cluster.memberList()).members;
  const readStatus = async ({ id, name, clientUrls }: Member) => {
    if (name === "") return undefined;
    await using direct = client.at(clientUrls);
    const options = { token, timeoutMs: statusTimeoutMs };
    const status = await direct.maintenance.status(options).catch(() => undefined);
    return status?.header.memberId === id && status.leader !== 0n ? status : undefined;
  };
  const [statuses, answers] = await Promise.all([
    Promise.all(listed.map(readStatus)),
    Promise.all(current.map(({ address }) => probe(address, deployPort))),
  ]);
  const members = listed.map((member, index) => ({
    ...member,
    isRunning: statuses[index] !== undefined,
    // A current server may have the address of a removed one.
    server: [...current, ...removed].find(({ address }) => hasAddress(member, address)),
  }));
  const servers = current.map((record, index) => {
    const member = members.find(({ server }) => server === record);
    return { ...record, member, isUp: member?.isRunning || answers[index] !== undefined };
  });
  const leader = statuses.find((status) => status && status.leader === status.header.memberId);
  if (!leader) throw new PortalError(Status.UNAVAILABLE, "the leader does not answer");
  return { servers, removed, members, leaderId: leader.leader };
}

/** A member publishes a new client URL at its start, before setup can correct its peer URL. */
export function hasAddress({ clientUrls, peerUrls }: Member, address: string): boolean {
  return [...clientUrls, ...peerUrls].some((url) => hostOf(splitScheme(url).rest) === address);
}
