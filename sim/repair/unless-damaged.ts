// Lets the simulator's clients and checkers read a store whose files may be damaged.

import { isDataLoss } from "../../src/store/storage/backend.ts";

/** Runs `read`, and calls `onDamaged` if it meets a damaged block. The store notifies its member. */
export function unlessDamaged(read: () => void, onDamaged: () => void = () => {}): void {
  try {
    read();
  } catch (error) {
    if (!isDataLoss(error)) throw error;
    onDamaged();
  }
}
