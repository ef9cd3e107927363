// Reads the state of a cluster from local files, which needs no quorum, and words the advice for its loss.

import { OperationError } from "../../../base/operation-error.ts";
import { hostOf, splitScheme } from "../../../base/text/address.ts";
import type { Host } from "../../../io/process/system-host.ts";
import { settingsPath, setupFolder } from "../layout.ts";
import { SettingsFile } from "../settings-file.ts";
import { exists } from "../units.ts";

/** The safe remedy comes first, because a recovery gives up the writes that the survivor lacks. */
export const lostQuorumHint =
  "start the servers that are down. If they are lost for good, run `sudo portal servers recover` on a surviving server that has a member. If none is left, run `portal setup --restore` on an empty server";

/** While a recovery replaces the member's data, this file names the directory for the old data. */
export const recoveryMarkerPath = `${setupFolder}/recovering`;

/** Returns the private addresses of the other servers that had a member at this server's last sync. */
export async function otherMemberAddresses(host: Host): Promise<string[]> {
  const member = await SettingsFile.open(host, settingsPath("member"), {});
  const admin = await SettingsFile.open(host, settingsPath("admin"), {});
  if (member.get("SERVER_ID") === "") return [];
  const peers = member.get("ETCD_INITIAL_CLUSTER").replace(/[^,]*=/g, "");
  const urls = `${peers},${admin.get("PORTAL_ENDPOINTS")}`.split(",").filter(Boolean);
  const own = ["localhost", "127.0.0.1", member.get("PRIVATE_ADDRESS")];
  const addresses = new Set(urls.map((url) => hostOf(splitScheme(url).rest)));
  return [...addresses].filter((address) => !own.includes(address)).sort();
}

/** Returns the directory of the old data, if an unfinished recovery has already moved it there. */
export async function findCommittedRecovery(host: Host): Promise<string | undefined> {
  const kept = await host.read(recoveryMarkerPath);
  return kept && (await exists(host, `${kept}/member`)) ? kept : undefined;
}

/** Rejects while the member's data or the endpoints may be half replaced. */
export async function refuseDuringRecovery(host: Host): Promise<void> {
  if (await findCommittedRecovery(host))
    throw new OperationError(
      "The recovery of this cluster was interrupted",
      "complete it with `sudo portal servers recover`",
    );
}
