// Refuses a machine whose existing services the first `portal setup` would break. It changes nothing.

import { OperationError } from "../../base/operation-error.ts";
import type { Host } from "../../io/process/system-host.ts";
import type { Unit } from "./units.ts";

/** Matches the flags and variables that move a member's listeners or change their TLS. */
const listenerSetting =
  /(ETCD_|--)(listen.(client|peer).urls|config.file|[\w-]*(cert.file|ca.file|cert.auth|auto.tls))/i;

export async function checkUnits(host: Host, units: readonly Unit[]): Promise<void> {
  const replaced = units.find((unit) => unit.isReplaced);
  if (replaced) {
    throw new OperationError(
      `Cannot set up this machine: ${replaced.name}.service is masked, or is a unit of your own`,
      `stop it, move /etc/systemd/system/${replaced.name}.service away, and run \`systemctl daemon-reload\``,
    );
  }
  const member = units.find((unit) => unit.name === "portal");
  if (!member) return;
  const variables = (await host.read("/etc/default/portal"))?.replace(/^\s*[#;].*/gm, "");
  const [setting] = listenerSetting.exec(`${variables} ${member.invocation}`) ?? [];
  if (setting === undefined) return;
  throw new OperationError(
    `Cannot set up this machine: its member is configured with ${setting}, and setup manages the addresses and TLS of a single member`,
    "remove the setting from /etc/default/portal or the unit. For an existing cluster, run `portal agent --isolate-apps` in a unit of your own",
  );
}
