// Removes a server from its cluster. The server itself stops at its next sync (see sync-server.ts).

import { OperationError } from "../../../base/operation-error.ts";
import { type ConvergeAccess, converge, memberStep, putServer } from "./converge.ts";
import type { Roster, RosterServer } from "./roster.ts";

/** Returns undefined if the server has been removed before. Throws if there never was one. */
export function findServer({ servers, removed }: Roster, name: string): RosterServer | undefined {
  const server = servers.find((one) => one.name === name);
  if (server || removed.some((one) => one.name === name)) return server;
  const names = servers.map((one) => one.name).join(", ");
  throw new OperationError(`There is no server "${name}"`, `the cluster has ${names || "none"}`);
}

/** Throws unless the store can do without the server. */
export function checkRemoval({ members }: Roster, { name, member }: RosterServer): void {
  if (!member?.isRunning || member.isLearner) return;
  const others = members.filter((one) => one !== member);
  if (others.length === 0)
    throw new OperationError(
      `Cannot remove ${name}: it has the only member of the store`,
      "let another server join first",
    );
  const down = others.find(({ isRunning }) => !isRunning)?.server?.name;
  if (down !== undefined)
    throw new OperationError(
      `Cannot remove ${name}: the member of ${down} is down`,
      `start ${down}, or remove it first`,
    );
}

/** Without a server, this only completes an earlier removal. Returns the new roster. */
export function removeServer(access: ConvergeAccess, id: string | undefined): Promise<Roster> {
  return converge(access, (roster) => {
    const server = roster.servers.find((one) => one.id === id);
    if (!server) return memberStep(access, roster);
    checkRemoval(roster, server);
    return removalStep(access, server);
  });
}

export function removalStep(access: ConvergeAccess, server: RosterServer) {
  const apply = () => putServer(access, { ...server, isRemoved: true });
  return { text: `Remove the server ${server.name}`, apply };
}
