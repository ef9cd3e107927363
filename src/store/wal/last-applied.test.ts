import { expect, test } from "vitest";
import { LastApplied } from "./last-applied.ts";

// A record is "index/term", and a snapshot starts with "s". The database ends at entry 5 in term 2.
test.each([
  ["the whole run", "3/1 4/2 s4/2 5/2", "3/1 4/2 5/2"],
  ["no entry that was replaced", "3/1 4/1 5/1 4/2 5/2", "3/1 4/2 5/2"],
  ["nothing before a gap", "1/1 2/1 s4/2 5/2", "5/2"],
  ["nothing of a log that a snapshot has replaced", "3/1 4/1 s4/2 5/2", "5/2"],
  ["nothing if the run ends early", "3/1 4/2 s5/2", ""],
  ["nothing if the database has another entry", "4/1 5/1", ""],
])("keeps %s", (_, records, kept) => {
  const last = new LastApplied({ index: 5, term: 2 });
  for (const record of records.split(" ")) {
    const [index, term] = record.replace("s", "").split("/").map(Number) as [number, number];
    if (record.startsWith("s")) last.onSnapshot(index, term);
    else last.onEntry({ index, term, type: 0, data: Buffer.alloc(100) });
  }
  expect(last.entries.map(({ index, term }) => `${index}/${term}`).join(" ")).toBe(kept);
});
