import { expect, test } from "vitest";
import { noteEnvDifferences } from "./env-differences.ts";

test.each([
  [`"a:\${B}@c"`, "references"],
  ["$B", "references"],
  ["pa$$", "references"],
  ["a#b", "dotenv starts a comment"],
  ["`a`", "backticks"],
  ['"C:\\temp"', "dotenv keeps"],
  ['"\\$B"', "dotenv keeps"],
  ['"C:\\\\bin"', "dotenv keeps"],
  ['"C:\\bin"', "Compose treats"],
  [" # none", "comment is dropped"],
  ["1\t# one", "comment is dropped"],
  ['"open', "a quote is"],
  ["'it's'", "a quote is"],
  ["'C:\\'", "a quote is"],
])("notes the value %s", (value, text) => {
  const notes = noteEnvDifferences(`Z="1\n2"\nA=${value}\n`);
  expect(notes).toEqual([expect.stringMatching(`^line 3 \\(A\\): .*${text}`)]);
});

test.each(["", "'$B#\\t'", '"a#b\\n"', "5$", "$5", "a # $B", "C:\\temp", "it's", '{"a":1}'])(
  "says nothing about the value %s, on which all tools agree",
  (value) => expect(noteEnvDifferences(`# $C\nexport A=${value}`)).toEqual([]),
);

test("names only the first lines", () => {
  expect(noteEnvDifferences("A=$B\n".repeat(99))).toEqual([expect.stringContaining("89 more")]);
});
