// Implements the SetMemberLocalAddr feature gate. Connections to other members originate from this
// member's advertised address, so that a certificate issued for that address is accepted even if
// the machine has several.

import { hostOf } from "../../base/text/address.ts";
import { isExternalAddress } from "../../io/net/ip-address.ts";

/**
 * Returns the first IP address in the peer URLs that other machines can reach, or undefined if
 * there is none.
 */
export function localAddressFrom(advertisePeerUrls: readonly string[]): string | undefined {
  return advertisePeerUrls.map(hostOfUrl).find(isExternalAddress);
}

function hostOfUrl(url: string): string {
  return hostOf(new URL(url).host);
}
