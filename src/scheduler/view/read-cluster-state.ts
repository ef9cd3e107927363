// Reads the whole cluster state at one revision.

import { type Picture, pictureOf, picturePrefixes } from "../planner/cluster-state.ts";
import type { Store } from "../store/store.ts";

export async function readPicture(store: Store): Promise<Picture> {
  return pictureOf((await store.read(picturePrefixes)).entries);
}
