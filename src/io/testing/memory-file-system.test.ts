// Lists every state in which a power cut can leave a few system calls.

import { expect, test } from "vitest";
import { MemoryFileSystem } from "./memory-file-system.ts";

/** Starts with the durable file /a/file and the durable directory /b. */
function outcomesOf(act: (files: MemoryFileSystem) => void): string[] {
  const outcomes = new Set<string>();
  for (let choices = 0; choices < 32; choices++) {
    const files = new MemoryFileSystem(() => 0);
    for (const path of ["/a", "/b"]) files.makeDirectories(path, 0o700);
    files.write(files.create("/a/file", "file", 0o600), "old");
    files.syncVolume();
    act(files);
    let bit = 0;
    files.cutPower(() => (choices >> bit++) % 2 === 1);
    const found = files.walk("/").filter(([, { kind }]) => kind === "file");
    outcomes.add(found.map(([path, { text }]) => `${path}=${text}`).join(" "));
  }
  return [...outcomes].sort();
}

test("an unsynced append is lost, torn or complete", () => {
  const append = (files: MemoryFileSystem) => files.write(files.get("/a/file"), "old1234");
  expect(outcomesOf(append)).toEqual(["/a/file=old", "/a/file=old12", "/a/file=old1234"]);
});

test("a rename is atomic, and a sync of either directory saves it", () => {
  const move = (synced: string) => (files: MemoryFileSystem) => {
    files.rename("/a/file", "/b/file");
    files.sync(files.get(synced));
  };
  expect(outcomesOf(move("/b/file"))).toEqual(["/a/file=old", "/b/file=old"]);
  for (const synced of ["/a", "/b"]) expect(outcomesOf(move(synced))).toEqual(["/b/file=old"]);
});

test("a rename can outlive the contents of the file", () => {
  const outcomes = outcomesOf((files) => {
    files.write(files.create("/a/new", "file", 0o600), "x");
    files.rename("/a/new", "/a/file");
    files.sync(files.get("/a"));
  });
  expect(outcomes).toEqual(["/a/file=", "/a/file=x"]);
});

test("a removal can outlive an earlier hard link in another directory", () => {
  const outcomes = outcomesOf((files) => {
    files.link("/a/file", "/b/file");
    files.remove("/a/file");
  });
  expect(outcomes).toEqual(["", "/a/file=old", "/a/file=old /b/file=old", "/b/file=old"]);
});

test("a file is lost with a new directory whose parent was not synced", () => {
  const outcomes = outcomesOf((files) => {
    files.makeDirectories("/b/new", 0o700);
    files.rename("/a/file", "/b/new/file");
    files.sync(files.get("/b/new"));
  });
  expect(outcomes).toEqual(["", "/b/new/file=old"]);
});

test("the removal of a directory never takes a file that has left it", () => {
  const outcomes = outcomesOf((files) => {
    files.rename("/a/file", "/b/file");
    files.remove("/a");
  });
  expect(outcomes).toEqual(["/a/file=old", "/b/file=old"]);
});
