// Differential test of Portal's Raft core against etcd's raft library. Both receive the same random
// commands and must produce identical output, message by message. The library is patched in the few
// places where Portal differs on purpose.
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, test } from "vitest";
import { root } from "../../../tools/support.mjs";
import { goBuild, goModuleFolder, goSources } from "../go.mjs";
import { InteractionHarness } from "./interaction-harness.ts";
import { replay } from "./replay.ts";

/** Portal's intentional differences from the library, as patches to the library's source. */
const differences = [
  {
    why: "pending ReadIndex requests are dropped when the term changes",
    file: "raft.go",
    from: "	r.readOnly = newReadOnly(r.readOnly.option)\n}",
    to: "	r.readOnly = newReadOnly(r.readOnly.option)\n	r.pendingReadIndexMessages = nil\n}",
  },
  {
    why: "a sole voter serves reads only after it has committed an entry in its term",
    file: "raft.go",
    from: "if r.trk.IsSingleton() {",
    to: "if false {",
  },
  {
    why: "a leader that is not the sole voter confirms reads with that voter",
    file: "raft.go",
    from: "	switch r.readOnly.option {",
    to: `	_, votes := r.trk.Voters.IDs()[r.id]
	option := r.readOnly.option
	if r.trk.IsSingleton() && votes {
		option = ReadOnlyLeaseBased
	}
	switch option {`,
  },
  {
    why: "the empty entry that replaces a rejected configuration change has no encoded type",
    file: "raft.go",
    from: "&pb.Entry{Type: pb.EntryNormal.Enum()}",
    to: "&pb.Entry{}",
  },
  {
    why: "the test storage accepts a snapshot and the entries after it in one write",
    file: "rafttest/interaction_env_handler_process_append_thread.go",
    from: `		if len(ents) > 0 {
			return errors.New("can't apply snapshot and entries at the same time")
		}
		return s.ApplySnapshot(snap)`,
    to: `		if err := s.ApplySnapshot(snap); err != nil {
			return errors.Join(err)
		}`,
  },
];

const commandsPerSeed = 300;

/** Defines a test for each of `count` seeds. Files that may run at once need different names. */
export function testRandomCommands(name, firstSeed, count) {
  const folder = join(root, "test/interop/.cache/raft-random", name);
  const transcripts = join(folder, "transcripts");
  const seeds = Array.from({ length: count }, (_, offset) => firstSeed + offset);

  beforeAll(() => {
    rmSync(transcripts, { recursive: true, force: true });
    mkdirSync(transcripts, { recursive: true });
    const args = [transcripts, firstSeed, seeds.length, commandsPerSeed].map(String);
    execFileSync(buildGenerator(folder), args, { stdio: "inherit" });
  });

  test.each(seeds)("the commands of seed %i have the same output", (seed) => {
    replay(join(transcripts, `${String(seed).padStart(8, "0")}.txt`), new InteractionHarness());
  });
}

/** Builds the transcript generator against a patched copy of the library, and returns its path. */
function buildGenerator(folder) {
  const sources = goSources("raftrandom");
  const library = join(folder, "raft");
  rmSync(library, { recursive: true, force: true });
  cpSync(goModuleFolder("go.etcd.io/raft/v3", "raftrandom"), library, { recursive: true });
  // Files and directories in Go's module cache are read-only, and so is the copy.
  execFileSync("chmod", ["-R", "u+w", library]);
  for (const { why, file, from, to } of differences) {
    const path = join(library, file);
    const text = readFileSync(path, "utf8");
    if (text.split(from).length !== 2)
      throw new Error(`cannot patch ${file} so that ${why}: the text must occur exactly once`);
    writeFileSync(
      path,
      text.replace(from, () => to),
    );
  }
  const pins = readFileSync(join(sources, "go.mod"), "utf8");
  const modfile = join(folder, "go.mod");
  writeFileSync(modfile, `${pins}\nreplace go.etcd.io/raft/v3 => ${library}\n`);
  cpSync(join(sources, "go.sum"), join(folder, "go.sum"));
  const program = join(folder, "raftrandom");
  goBuild("raftrandom", ".", program, ["-modfile", modfile]);
  return program;
}
