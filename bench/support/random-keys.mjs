// Writes many small keys in random order. Key n is a bijective hash of n, so the keys are distinct
// and need not be stored.
import { op } from "../../dist/src/index.js";
import { drive } from "./measure.mjs";

export const putsPerTxn = 100;
const value = Buffer.alloc(100, "value");

/** Writes keys 0 to `count` - 1, where `count` is a multiple of `putsPerTxn`. */
export async function putRandomKeys(client, count) {
  const { p99Ms } = await drive({ inFlight: 8, count: count / putsPerTxn }, (index) => {
    const put = (_, offset) => op.put(randomKey(index * putsPerTxn + offset), value);
    return client
      .txn()
      .do(...Array.from({ length: putsPerTxn }, put))
      .commit();
  });
  return { count, p99Ms };
}

export function randomKey(number) {
  const key = Buffer.allocUnsafe(12);
  let bits = number + 1;
  for (let at = 0; at < 12; at += 4) {
    // Each step is invertible, so distinct numbers produce distinct keys.
    bits = Math.imul(bits ^ (bits >>> 16), 0x7feb352d);
    bits = Math.imul(bits ^ (bits >>> 15), 0x846ca68b);
    key.writeInt32BE(bits, at);
  }
  return key;
}
