// Selects the fields of an administrative request that the audit log shows. Only the fields that are
// listed here appear, so a password or any field that is added later stays out.

import { asBuffer } from "../../../base/bytes.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type Permission, Permission_Type } from "../../../wire/generated/auth.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { keyJsonOf, maxKeyBytes, shortened } from "./record-lines.ts";

type Fields = Record<string, unknown>;

const requestTypes: ReadonlyMap<string, { decode(bytes: Uint8Array): object }> = new Map(
  [rpc.KVDefinition, rpc.ClusterDefinition, rpc.MaintenanceDefinition, rpc.AuthDefinition]
    .flatMap(({ methods }) => Object.values(methods))
    .map(({ name, requestType }) => [name, requestType]),
);
const maxUrls = 16;
const maxUrlBytes = 512;

/** Returns undefined if the request has no such field. Throws a StatusError if it is malformed. */
export function adminFieldsOf(
  method: string,
  source: Buffer,
  start: number,
  end: number,
): Fields | undefined {
  const type = requestTypes.get(method);
  const entries = type ? shownEntries(method, decodeRequest(type, source, start, end)) : [];
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

function shownEntries(method: string, message: object): [string, unknown][] {
  return Object.entries(message).flatMap(([name, value]): [string, unknown][] => {
    switch (name) {
      case "name":
      case "user":
      case "role":
      case "version":
        return [[name, shortened(value as string)]];
      case "revision":
      case "physical":
      case "isLearner":
        return [[name, value]];
      case "ID":
      case "targetID":
      case "memberID":
        return [[name, (value as bigint).toString(16)]];
      case "peerURLs":
        return [[name, (value as string[]).slice(0, maxUrls).map(withoutCredentials)]];
      case "key":
      case "rangeEnd": {
        const bytes = asBuffer(value as Uint8Array).subarray(0, maxKeyBytes);
        return [
          keyJsonOf(bytes) ? [name, bytes.toString()] : [`${name}Base64`, bytes.toString("base64")],
        ];
      }
      case "perm":
        return shownEntries(method, (value as Permission | undefined) ?? {});
      case "permType":
        return [[name, nameIn(Permission_Type, value)]];
      case "alarm":
        return [[name, nameIn(rpc.AlarmType, value)]];
      case "action": {
        const { AlarmRequest_AlarmAction: alarm, DowngradeRequest_DowngradeAction: other } = rpc;
        return [[name, nameIn(method === "Alarm" ? alarm : other, value)]];
      }
      default:
        return [];
    }
  });
}

function nameIn(enumeration: object, value: unknown): unknown {
  return Object.entries(enumeration).find(([, number]) => number === value)?.[0] ?? value;
}

function withoutCredentials(url: string): string {
  return shortened(url.replace(/^(\w+:\/\/)?.*@/s, "$1"), maxUrlBytes);
}
