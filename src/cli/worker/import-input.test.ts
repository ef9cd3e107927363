// Tests how `portal worker import` reads its files, and how it reports those that it cannot use.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the imported formats use this syntax for variables.

import { expect, test } from "vitest";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";
import { imported } from "./testing/imported.ts";

test.each([
  ["PROCFILE", "# für uns\na: echo é\n"],
  ["A.CONF", "; für uns\n[program:a]\ncommand=echo é\n"],
  ["A.SERVICE", "# für uns\n[Service]\nExecStart=echo é\n"],
  ["A.JS", "// für uns\nmodule.exports = { name: 'a', script: 'echo é' }\n"],
  ["A.YML", "# für uns\nservices:\n  a:\n    command: echo é\n"],
])("reads %s with other encodings and line endings", async (name, text) => {
  const read = (content: string, encoding: BufferEncoding) =>
    imported({ [name]: Buffer.from(content, encoding) });
  const { spec } = await read(text, "utf8");
  expect(JSON.stringify(spec.run)).toContain("é");
  expect((await read(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le")).spec).toEqual(spec);
  expect((await read(text.replace("é", "e"), "latin1")).exitCode).toBe(0);
  expect((await read(text, "latin1")).err).toContain("not UTF-8");
});

test.each([
  ["a.txt", "hello", "cannot detect the format"],
  ["a.hcl", 'job "a" {\n}', "is a Nomad job"],
  ["Procfile", "", "no programs were found"],
  ["a.js", "throw new Error('no')", "executing the file failed: Error: no"],
  ["a.json", '{"apps": [{"script": "a.js"', "neither JSON nor YAML"],
  ["a.json", '[{"script": "a.js"}, {"script": "a.py"}]', 'both be named "a"'],
  ["a.conf", '[program:a]\ncommand=a "b', "is not closed"],
  ["a.conf", "[program:a]\ncommand=%(ENV_NO)s", "set NO for the import"],
  ["a.conf", "[program:a]\ncommand=a\nnumprocs=many", 'numprocs has the invalid value "many"'],
  ["a.service", "[Service]\nType=forking\nExecStart=/a", "Type=forking is not supported"],
  ["a.yml", "services:\n  a:\n    image: ${NO:?say which}", "NO is required: say which"],
])("rejects %s containing %j", async (name, text, message) => {
  const { exitCode, err } = await imported({ [name]: text });
  expect(err).toContain(message);
  expect(exitCode).not.toBe(0);
});

test.each([
  ["a.json", '{"apps": [\n/* a\nb */ {"script": "a.js" "name": "a"}]}'],
  ["a.js", "#!/usr/bin/env node\nmodule.exports = { a: 1\nb: 2 };\n"],
  ["a.js", "module.exports = {\napps: [],\n"],
  ["a.mjs", 'import { a } from "a";\nexport default { a: import.meta.url, b: 1\nc: 2 };\n'],
  ["Procfile", "\n\nweb"],
  ["a.conf", "[program:a]\n\ncommand"],
  ["a.conf", '[program:a]\n\ncommand=%(here)s/a\n  "b'],
  ["a.conf", "[program:a]\ncommand=a\nenvironment=A"],
  ["a.service", '[Service]\n# a\nExecStart=/a \\\n# b\n"c'],
  ["a.service", '[Service]\nEnvironment=A=1\nEnvironment="B\nExecStart=/a'],
  ["a.service", "[Service]\nExecStart=/a\nUser nobody"],
  ["a.yml", "services:\n  a:\n\timage: a"],
  ["a.yml", "services:\n  a:\n    image: *missing"],
  ["a.yml", "services:\n  a:\n    image: ${A"],
  ["a.yml", 'services:\n  a:\n    command: $GIVEN "b'],
])("names the line of the syntax error in %s containing %j", async (name, text) => {
  const { err, notes } = await imported({ [name]: text });
  expect(err + notes).toMatch(/line 3\b/);
});

test("names the other file that contains a syntax error", async () => {
  const unit = { "a.service": "[Service]\n", "a.service.d/b.conf": '[Service]\nExecStart=/a "' };
  expect((await imported(unit)).err).toMatch(/line 2 of .*b\.conf/);
  const project = { "a.yml": "services:\n  a:\n    image: a", ".env": "A=1\nB=${A" };
  expect((await imported(project)).err).toMatch(/line 2 of .*\.env/);
});

test("names the line of an alias without an anchor in a worker file", async () => {
  const { io, err } = testIo({ stdin: "name: a\nrun: *missing\n" });
  await runCommandLine(["worker", "apply", "-"], io);
  expect(err()).toContain("*missing on line 2 has no anchor");
});

test("notes the lines of .env that another tool would read differently", async () => {
  const env = { ".env": "A=$GIVEN\nB= # none\nGIVEN\nC:1" };
  const procfile = await imported({ Procfile: "web: a", ...env });
  expect(String(procfile.notes)).toMatch(/line 1 \(A\).*line 2 \(B\)/);
  const compose = await imported({ "a.yml": "services:\n  a:\n    image: a", ...env });
  expect(String(compose.notes).match(/lines? \d/g)).toEqual(["line 4", "line 2"]);
});
