// The views of leases. In etcdctl's JSON for them, the header's fields are at the top level.

import type { Lease, LeaseRenewal, LeaseTimeToLive } from "../../client/lease/lease.ts";
import type { LeaseList } from "../../client/lease/leases.ts";
import { goQuote } from "../text/go-quote.ts";
import {
  cellText,
  headerFields,
  headerJson,
  leaseHex,
  lines,
  type Style,
  type View,
} from "./view.ts";

export function leaseGrantedView({ header, id, grantedTtlMs }: Lease): View {
  const ttl = grantedTtlMs / 1000;
  return {
    simple: () => `lease ${leaseHex(id)} granted with TTL(${ttl}s)\n`,
    json: () => ({ ...headerJson(header), ID: id, TTL: ttl, Error: "" }),
    fields: (style) => headerFields(header, style, { ID: leaseField(id, style), TTL: ttl }),
    table: ({ draw }) => draw(["LEASE", "TTL"], [[leaseHex(id), `${ttl}s`]]),
  };
}

export function leaseRenewedView({ header, id, ttlMs }: LeaseRenewal): View {
  const ttl = ttlMs / 1000;
  return {
    simple: () => `lease ${leaseHex(id)} keepalived with TTL(${ttl})\n`,
    json: () => ({ ...headerJson(header), ID: id, TTL: ttl }),
    fields: (style) => headerFields(header, style, { ID: leaseField(id, style), TTL: ttl }),
  };
}

export function leaseTimeToLiveView(result: LeaseTimeToLive, shown: { keys: boolean }): View {
  const { header, id, keys } = result;
  const [ttl, granted] = [result.ttlMs / 1000, result.grantedTtlMs / 1000];
  return {
    simple() {
      if (granted === 0 && ttl < 0) return `lease ${leaseHex(id)} already expired\n`;
      const sentence = `lease ${leaseHex(id)} granted with TTL(${granted}s), remaining(${ttl}s)`;
      const spaced = keys.flatMap((key) => [" ", key]).slice(1);
      return lines([shown.keys ? [sentence, ", attached keys([", ...spaced, "])"] : sentence]);
    },
    json: () => ({
      ...headerJson(header),
      id,
      ttl,
      "granted-ttl": granted,
      keys: keys.length === 0 ? null : keys,
    }),
    fields: (style) =>
      headerFields(header, style, {
        ID: leaseField(id, style),
        TTL: ttl,
        GrantedTTL: granted,
        Key: keys.map(goQuote),
      }),
    table(style) {
      const row = [leaseHex(id), `${granted}s`, ttl < 0 ? "expired" : `${ttl}s`];
      if (!shown.keys) return style.draw(["LEASE", "GRANTED", "REMAINING"], [row]);
      const cell = keys.map((key) => cellText(key, style)).join("\n");
      return style.draw(["LEASE", "GRANTED", "REMAINING", "KEYS"], [[...row, cell]]);
    },
  };
}

export function leaseListView({ header, ids }: LeaseList): View {
  const rows = ids.map((id) => [leaseHex(id)]);
  return {
    simple: () => lines([`found ${ids.length} leases`, ...rows]),
    json: () => ({ ...headerJson(header), leases: ids.map((id) => ({ id })) }),
    fields: (style) => headerFields(header, style, { ID: ids.map((id) => leaseField(id, style)) }),
    table: ({ draw }) => draw(["LEASE"], rows),
  };
}

function leaseField(id: bigint, { hex }: Style): string | bigint {
  return hex ? leaseHex(id) : id;
}
