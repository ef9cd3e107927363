// Notices that a restored server has other addresses than the one that was backed up.

import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { UsageError } from "../../base/operation-error.ts";
import { isIpAddress } from "../../io/net/ip-address.ts";
import { tokenKeys } from "../../scheduler/shared/model/keys.ts";
import { textOf } from "../../scheduler/shared/store/record.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";

export interface AddressOptions {
  /** The IP addresses of this machine, except for loopback. */
  readonly ownAddresses: readonly string[];
  readonly privateAddress?: string | undefined;
  readonly publicAddress?: string | undefined;
}

/** Throws if the member could not listen. Returns a step for the user if the address changes. */
export function checkPrivateAddress(
  saved: string | undefined,
  { ownAddresses, privateAddress }: AddressOptions,
): string | undefined {
  if (!saved || saved === privateAddress) return undefined;
  if (privateAddress !== undefined)
    return `The private address has changed from ${saved} to ${privateAddress}, so other servers do not find this one. Join each again with a token from \`sudo portal token create --join\``;
  if (ownAddresses.includes(saved)) return undefined;
  throw new UsageError(
    `Cannot restore: the server had the private address ${saved}, which this machine does not have`,
    `pass one of its addresses to --private-address (${ownAddresses.join(", ") || "it has none"})`,
  );
}

/** Returns the host that Transfer last published for new deploy tokens. */
export async function readPublicHost(store: Store): Promise<string | undefined> {
  const [text] = (await store.readKeys([tokenKeys.identity])).entries.map(textOf);
  return (parseJsonObject(text)?.address as { host?: string } | undefined)?.host;
}

/**
 * Returns a step for the user unless the deploy tokens surely lead here. `before` is the host in the
 * tokens from before the restore, and `now` is the one that new tokens get. An address that the machine
 * does not have is no error, because NAT or a floating IP may lead here.
 */
export function checkPublicAddress(
  before: string | undefined,
  now: string | undefined,
  { ownAddresses, publicAddress }: AddressOptions,
): string | undefined {
  if (now === undefined) return undefined;
  const renew = "create new tokens with `sudo portal token create`";
  if (before !== undefined && before !== now)
    return `The public address has changed from ${before} to ${now}. Existing deploy tokens lead to the old one, so ${renew}`;
  if (!isIpAddress(now))
    return `Point ${now} at this server, because deploy tokens lead to that name`;
  if (publicAddress || ownAddresses.includes(now) || /^(127\.|::1$)/.test(now)) return undefined;
  return `Deploy tokens lead to the old server's address ${now}, which this machine does not have. Unless it is forwarded here, run \`sudo portal setup --public-address ADDRESS\`, and ${renew}`;
}
