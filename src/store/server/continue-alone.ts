// Turns a copy of a surviving member's data into the only member of its cluster.
//
// The copy is started once with --force-new-cluster, inside this process and without any peer
// connection. The flag is therefore in no configuration that a later start could read, and no lost
// member can interfere. The cluster keeps its id and remembers the removed members, so each of them
// exits as soon as it reaches a member of the recovered cluster.

import { silentLogger } from "../../base/log/logger.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { raiseMemberRevision } from "../member/repair/database/raise-revision.ts";
import { startServer } from "./start-server.ts";

/** The lost members may have issued later revisions, and may issue more if they return. */
const revisionBump = 1_000_000_000;
const startTimeoutMs = 600_000;

/**
 * `dataDir` holds a copy of a stopped voter or learner. `edit` receives the loopback endpoints of that
 * copy, whose users are those of the cluster. After a failure or a crash, the caller must discard it.
 */
export async function continueAlone(
  dataDir: string,
  edit: (endpoints: readonly string[]) => Promise<void>,
): Promise<void> {
  const flags = new Map<FlagName, string>([
    ["data-dir", dataDir],
    ["force-new-cluster", "true"],
    ["listen-client-urls", "http://127.0.0.1:0"],
    ["advertise-client-urls", "http://127.0.0.1:0"],
    ["listen-native-urls", ""],
    // The member's own limits are unknown here, and must not make the copy refuse anything.
    ["quota-backend-bytes", String(2 ** 40)],
    ["auto-disarm", "true"],
    ["max-learners", "100"],
  ]);
  const { config } = buildServerConfig("portal", flags);
  const member = { ...config.member, forcesOnlyVoter: true, promotesLearner: true };
  const server = await startServer({ ...config, member }, silentLogger, {
    embedded: true,
    signal: AbortSignal.timeout(startTimeoutMs),
  });
  try {
    await Promise.race([edit(server.clientUrls), server.failure]);
  } finally {
    await server.close();
  }
  await raiseMemberRevision(systemDisk, dataDir, revisionBump);
}
