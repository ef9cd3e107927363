import { expect, test } from "vitest";
import { chooseSnapshot, type Snapshot } from "./repository.ts";

const snapshots: Snapshot[] = [
  { short_id: "20261121", time: "2026-11-21T11:30:00.7+01:00", hostname: "one", paths: [] },
  { short_id: "0a1b2c3d", time: "2026-11-21T11:30:00.1Z", hostname: "one", paths: [] },
];

test.each([
  [undefined, "0a1b2c3d"],
  ["20261121", "20261121"],
  ["2026-11-21T10:30:00Z", "20261121"],
  ["2026-11-21T11:29:59Z", "20261121"],
  ["2026-11-21T12:30:00+01:00", "0a1b2c3d"],
])("--to %s selects %s", (to, id) => {
  expect(chooseSnapshot(snapshots, "shop", to).short_id).toBe(id);
});

test.each([
  ["2026-11-21", "There is no backup of shop for --to 2026-11-21"],
  ["ffffffff", "There is no backup"],
  ["1", "neither a backup's id nor a time"],
  ["yesterday", "neither a backup's id nor a time"],
  ["", "neither a backup's id nor a time"],
])("--to '%s' is refused", (to, message) => {
  expect(() => chooseSnapshot(snapshots, "shop", to)).toThrow(message);
});
