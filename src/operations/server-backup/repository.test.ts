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
  ["ffffffff", "There is no backup of shop with the id ffffffff"],
  ["1", "neither a backup's id nor a time"],
  ["yesterday", "neither a backup's id nor a time"],
  ["", "neither a backup's id nor a time"],
])("--to '%s' is refused", (to, message) => {
  expect(() => chooseSnapshot(snapshots, "shop", to)).toThrow(message);
});

/** Returns hourly snapshots, whose ids are their positions. Each letter names a cluster. */
function writtenBy(clusters: string): Snapshot[] {
  return [...clusters].map((cluster, at) => ({
    short_id: String(at).padStart(8, "0"),
    time: new Date(Date.UTC(2026, 0, 1, at)).toISOString(),
    hostname: "two",
    paths: [],
    tags: [`cluster=${cluster}`],
  }));
}

test.each([
  ["aaba", "b", undefined, 2],
  ["aaba", "b", "00000003", 3],
  ["aaba", "b", "2026-01-01T01:30:00Z", 1],
  ["aa", "b", undefined, 1],
  ["aabb", undefined, undefined, 3],
  [`aba${"b".repeat(24)}`, undefined, undefined, 26],
])("of the backups by %s, cluster %s with --to %s selects number %i", (clusters, own, to, at) => {
  expect(Number(chooseSnapshot(writtenBy(clusters), "shop", to, own).short_id)).toBe(at);
});

test.each([undefined, "c"])("cluster %s does not guess between two that both write", (own) => {
  expect(() => chooseSnapshot(writtenBy("aaba"), "shop", undefined, own)).toThrow(
    expect.objectContaining({ hint: expect.stringMatching(/--to 00000002 .* or --to 00000003/) }),
  );
});

test("a damaged backup is chosen only by its id, and the refusal names the last intact one", () => {
  const all = writtenBy("aaa").map((it, at) =>
    at === 0 ? it : { ...it, tags: ["cluster=a", "damaged"] },
  );
  expect(() => chooseSnapshot(all, "shop")).toThrow(
    expect.objectContaining({ hint: expect.stringMatching(/^--to 00000000 .* --to 00000002 /) }),
  );
  expect(chooseSnapshot(all, "shop", "00000002")).toBe(all[2]);
});
