// Encodes the fields of a watch response other than its header and its events.

import {
  varintSize,
  varintSizeBig,
  writeVarint,
  writeVarintBig,
} from "../../../base/encoding/varint.ts";
import { WatchResponse } from "../../../wire/generated/rpc.ts";
import type { WatchId } from "./watch-request.ts";

export const createdFields = encodeFields({ created: true });
export const canceledFields = encodeFields({ canceled: true });

export function encodeFields(fields: Partial<WatchResponse>): Uint8Array {
  return WatchResponse.encode(WatchResponse.fromPartial(fields)).finish();
}

export function encodeIdField(id: WatchId): Buffer {
  if (id === 0) return Buffer.alloc(0);
  const isBig = typeof id === "bigint";
  const field = Buffer.alloc(1 + (isBig ? varintSizeBig(id) : varintSize(id)));
  field[0] = 0x10;
  if (isBig) writeVarintBig(field, 1, id);
  else writeVarint(field, 1, id);
  return field;
}
