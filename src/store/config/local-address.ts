// --feature-gates=SetMemberLocalAddr: connections to other members begin at the address at which this one is reached,
// so that a certificate made out for that address fits on machines with several.

import { hostOf } from "../../base/text/address.ts";
import { isExternalAddress } from "../../io/net/ip-address.ts";

/** The first advertised peer URL that names an address other machines can reach; undefined when none does. */
export function localAddressFrom(advertisePeerUrls: readonly string[]): string | undefined {
  return advertisePeerUrls.map(hostOfUrl).find(isExternalAddress);
}

function hostOfUrl(url: string): string {
  return hostOf(new URL(url).host);
}
