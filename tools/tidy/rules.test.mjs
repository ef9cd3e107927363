// Tests the tidy rules on small synthetic files.

import { describe, expect, it } from "vitest";
import { checkCycles } from "./cycles.mjs";
import { checkFile, checkInsides, isOwned, maxLines } from "./rules.mjs";
import { codeOnly, importsOf } from "./source-text.mjs";

const header = "// A header that says what the file owns.\n";
const messages = (path, body) => checkFile(path, header + body).map((problem) => problem.message);

it("requires a listed reason for each repeatable write", () => {
  const write = "put(key, value, { repeatable: true });\n";
  const listed = "src/micro/topics/portal/portal-topics.ts";
  expect(messages(listed, write)).toEqual([]);
  for (const body of ["", write + write]) expect(messages(listed, body)).toHaveLength(1);
  for (const path of ["src/micro/a.ts", "examples/a.mjs"]) {
    expect(messages(path, write)[0]).toContain("defeats its late copy");
    expect(messages(path, "put(key, value, { repeatable });")).toHaveLength(1);
    expect(messages(path, 'f("repeatable", this.#repeatable, { repeatable: false });')).toEqual([]);
  }
});

describe("imports", () => {
  it("allows the imports that the table lists", () => {
    expect(messages("src/store/wal/wal.ts", 'import { a } from "../../io/disk.ts";\n')).toEqual([]);
    expect(
      messages("src/store/raft/raft.ts", 'import { a } from "../../base/assert.ts";\n'),
    ).toEqual([]);
    expect(messages("src/main.ts", 'import { a } from "./api/kv.ts";\n')).toEqual([]);
  });

  it("rejects an import from a higher layer and lists the allowed folders", () => {
    const [message] = messages(
      "src/store/wal/wal.ts",
      'import { a } from "../member/replica.ts";\n',
    );
    expect(message).toContain("src/store/wal may not import src/store/member");
    expect(message).toContain("base, wire, io");
  });

  it("detects multi-line imports, re-exports and dynamic imports", () => {
    const upward = [
      'import {\n  a,\n  b,\n} from "../member/replica.ts";\n',
      'export * from "../member/replica.ts";\n',
      'export { a } from "../member/replica.ts";\n',
      'import "../member/replica.ts";\n',
      'const a = await import("../member/replica.ts");\n',
    ];
    for (const body of upward) expect(messages("src/store/wal/wal.ts", body)).toHaveLength(1);
  });

  it("allows type imports from transitively reachable folders", () => {
    expect(
      messages("src/store/api/kv/kv-service.ts", 'import type { S } from "../../mvcc/store.ts";\n'),
    ).toEqual([]);
    expect(
      messages("src/store/api/kv/kv-service.ts", 'import { type S } from "../../mvcc/store.ts";\n'),
    ).toEqual([]);
    expect(
      messages(
        "src/store/api/kv/kv-service.ts",
        'import { type S, t } from "../../mvcc/store.ts";\n',
      ),
    ).toHaveLength(1);
    expect(
      messages("src/store/mvcc/a.ts", 'import type { S } from "../storage/backend.ts";\n'),
    ).toEqual([]);
    expect(
      messages("src/store/mvcc/a.ts", 'import { S } from "../storage/memory-backend.ts";\n'),
    ).toHaveLength(1);
    expect(
      messages("src/io/disk/disk.ts", 'import type { S } from "../../store/member/a.ts";\n'),
    ).toHaveLength(1);
  });

  it("restricts packages and Node modules to the listed folders", () => {
    expect(messages("src/store/config/file.ts", 'import { parse } from "yaml";\n')).toEqual([]);
    expect(messages("src/store/mvcc/store.ts", 'import { parse } from "yaml";\n')).toHaveLength(1);
    expect(
      messages("src/store/api/kv/kv-service.ts", 'import grpc from "@grpc/grpc-js";\n'),
    ).toHaveLength(1);
    expect(messages("src/rpc/http2/a.ts", 'import { connect } from "node:http2";\n')).toHaveLength(
      1,
    );
    expect(messages("src/rpc/http2/a.ts", 'import { connect } from "node:net";\n')).toHaveLength(1);
    expect(messages("src/rpc/http2/a.ts", 'import type { Socket } from "node:net";\n')).toEqual([]);
    expect(messages("src/store/raft/a.ts", 'import { hash } from "node:crypto";\n')).toHaveLength(
      1,
    );
  });

  it("lets a layer, or a folder inside one, own a package", () => {
    expect(isOwned("src/rpc/grpc/client/a.ts", ["rpc"])).toBe(true);
    expect(isOwned("src/rpc/frames/a.ts", ["rpc"])).toBe(false);
    expect(isOwned("src/rpc/grpc/schema/deep/a.ts", ["rpc/grpc/schema"])).toBe(true);
    expect(isOwned("src/rpc/grpc/schemas/a.ts", ["rpc/grpc/schema"])).toBe(false);
  });

  it("rejects a folder that is missing from the table", () => {
    expect(messages("src/misc/a.ts", "")).toHaveLength(1);
  });

  it("rejects an import of a test helper from product code", () => {
    const body = 'import { a } from "./testing/fake.ts";\n';
    expect(messages("src/io/a.ts", body)).toEqual([expect.stringContaining("test helper")]);
    expect(messages("src/io/a.test.ts", body)).toEqual([]);
  });

  it("exempts tests", () => {
    expect(
      messages("src/store/mvcc/a.test.ts", 'import { S } from "../storage/memory.ts";\n'),
    ).toEqual([]);
  });
});

describe("the inside of a folder", () => {
  const tables = { "store/shop": { model: [], stock: ["model"], sales: ["stock"] } };
  const problems = (file, specifier) =>
    checkInsides(`src/store/shop/${file}`, `import type { A } from "${specifier}";`, tables).map(
      (problem) => problem.message,
    );

  it("allows declared siblings, a subfolder's own files and other layers", () => {
    expect(problems("stock/a.ts", "../model/deep/b.ts")).toEqual([]);
    expect(problems("stock/deep/a.ts", "../b.ts")).toEqual([]);
    expect(problems("stock/a.ts", "../../shopping/b.ts")).toEqual([]);
  });

  it("rejects any other sibling, even for a type that is reachable indirectly", () => {
    expect(problems("model/deep/a.ts", "../../stock/b.ts")).toEqual([
      expect.stringContaining("src/store/shop/model may not import src/store/shop/stock/b.ts"),
    ]);
    expect(problems("sales/a.ts", "../model/b.ts")).toEqual([
      expect.stringContaining("it may import stock"),
    ]);
  });

  it("lets the files at the top import subfolders, but not the reverse", () => {
    expect(problems("open.ts", "./sales/a.ts")).toEqual([]);
    expect(problems("sales/a.ts", "../open.ts")).toEqual([expect.stringContaining("assemble")]);
  });

  it("rejects a subfolder that is missing from the table", () => {
    expect(problems("misc/a.ts", "./b.ts")).toEqual([expect.stringContaining("not in the table")]);
  });
});

describe("purity", () => {
  it("rejects clocks, randomness and timers only in pure folders", () => {
    for (const body of [
      "const now = Date.now();\n",
      "const r = Math.random();\n",
      "setTimeout(f, 1);\n",
      "const e = process.env.X;\n",
      "const t = performance.now();\n",
    ]) {
      expect(messages("src/store/raft/a.ts", body)).toHaveLength(1);
      expect(messages("src/store/member/a.ts", body)).toEqual([]);
    }
  });

  it("ignores forbidden words in comments and strings", () => {
    const body =
      '// No Date here, nor setTimeout.\nconst s = "Math.random()";\nconst t = `Date`;\n';
    expect(messages("src/store/raft/a.ts", body)).toEqual([]);
  });

  it("checks expressions inside template literals", () => {
    expect(
      messages("src/store/raft/a.ts", "const s = `at ${Date.now()} ms`;\n".replace("$ {", "${")),
    ).toHaveLength(1);
  });
});

describe("files", () => {
  it("requires a header comment", () => {
    expect(checkFile("src/store/raft/a.ts", "export const a = 1;\n")).toHaveLength(1);
    expect(checkFile("tools/a.mjs", `#!/usr/bin/env node\n${header}`)).toEqual([]);
  });

  const lines = (count) => header + "a;\n".repeat(count - 1);

  it("limits the length", () => {
    expect(checkFile("test/a.ts", lines(maxLines))).toEqual([]);
    expect(checkFile("test/a.ts", lines(maxLines + 1))).toHaveLength(1);
  });

  it("applies the limit of an exception", () => {
    const exception = { maxLines: 600, reason: "The file is one state machine." };
    expect(checkFile("test/a.ts", lines(490), exception)).toEqual([]);
    expect(checkFile("test/a.ts", lines(600), exception)).toEqual([]);
    expect(checkFile("test/a.ts", lines(601), exception)[0].message).toContain("limit is 600");
  });

  it("rejects an exception that has no reason or is no longer needed", () => {
    const message = (count, exception) =>
      checkFile("test/a.ts", lines(count), exception)[0].message;
    expect(message(550, { maxLines: 600 })).toContain('has no "reason"');
    expect(message(400, { maxLines: 600, reason: "One table." })).toContain("remove its entry");
  });

  it("rejects markers of unfinished work and machine-specific paths", () => {
    const mark = "TO" + "DO";
    expect(messages("src/store/raft/a.ts", `// ${mark}: later\n`)).toHaveLength(1);
    expect(checkFile("README.md", `see /${"ro"}${"ot"}/thing`)).toHaveLength(1);
    expect(checkFile("README.md", "POST /v3/kv/put")).toEqual([]);
  });

  it("reports the line number", () => {
    const [problem] = checkFile("src/store/raft/a.ts", `${header}\n\nconst now = Date.now();\n`);
    expect(problem.line).toBe(4);
  });
});

describe("scanner", () => {
  it("preserves positions and distinguishes division from regular expressions", () => {
    const text =
      'const a = b / c; // "x"\nconst r = /["`]/.test(s) ? 1 / 2 : 3;\nreturn /"/;\nDate;';
    const code = codeOnly(text);
    expect(code).toHaveLength(text.length);
    expect(code).toContain("b / c");
    expect(code).toContain("1 / 2");
    expect(code).toContain("Date");
    expect(code).not.toContain('"');
  });

  it("recognizes every form of import", () => {
    const text =
      'import a, { b } from "x";\nimport type { C } from "y";\nimport * as d from "z";\n';
    expect(importsOf(text)).toEqual([
      { specifier: "x", line: 1, typeOnly: false },
      { specifier: "y", line: 2, typeOnly: true },
      { specifier: "z", line: 3, typeOnly: false },
    ]);
  });
});

describe("import cycles", () => {
  const sources = (last) =>
    new Map([
      ["src/a.ts", 'import { b } from "./x/b.ts";\nimport { c } from "./c.ts";'],
      ["src/x/b.ts", 'export { c } from "../c.ts";'],
      ["src/c.ts", last],
    ]);

  it("allows two import paths to the same file", () => {
    expect(checkCycles(sources(""))).toEqual([]);
  });

  it("lists the files of a cycle that a type import closes", () => {
    const message = expect.stringContaining("c.ts -> a.ts -> b.ts -> c.ts");
    expect(checkCycles(sources('import type { A } from "./a.ts";'))).toEqual([
      { path: "src/c.ts", line: 1, message },
    ]);
  });
});

describe("folder cycles", () => {
  /** Checks files below src/shop, given as a map from each file to the file that it imports. */
  const check = (imports) =>
    checkCycles(
      new Map(
        Object.entries(imports).map(([file, specifier]) => [
          `src/shop/${file}`,
          `import type { A } from "${specifier}";`,
        ]),
      ),
    );

  it("names the import of each step, at any depth", () => {
    const problems = check({
      "x/a/1.ts": "../b/deep/2.ts",
      "x/b/3.ts": "../c/4.ts",
      "x/c/deep/5.ts": "../../a/6.ts",
    });
    expect(problems).toMatchObject([{ path: "src/shop/x/c/deep/5.ts", line: 1 }]);
    expect(problems[0].message.split("\n")).toEqual([
      expect.stringContaining("folders of src/shop/x import each other: c -> a -> b -> c"),
      "  src/shop/x/c/deep/5.ts:1 imports src/shop/x/a/6.ts",
      "  src/shop/x/a/1.ts:1 imports src/shop/x/b/deep/2.ts",
      "  src/shop/x/b/3.ts:1 imports src/shop/x/c/4.ts",
    ]);
  });

  it("reports a cycle once, however many imports form it", () => {
    const imports = { "a/1.ts": "../b/0.ts", "b/2.ts": "../a/0.ts", "b/3.ts": "../a/0.ts" };
    expect(check(imports)).toHaveLength(1);
  });

  it("allows two paths to the same folder", () => {
    const imports = { "a/1.ts": "../b/0.ts", "a/2.ts": "../c/0.ts", "b/3.ts": "../c/0.ts" };
    expect(check(imports)).toEqual([]);
  });

  it("does not treat a folder's own files as a sibling of its subfolders", () => {
    expect(check({ "1.ts": "./a/0.ts", "a/2.ts": "../0.ts" })).toEqual([]);
  });

  it("exempts tests and their helpers", () => {
    for (const file of ["b/2.test.ts", "b/2.member.test.ts"]) {
      expect(check({ "a/1.ts": "../b/0.ts", [file]: "../a/0.ts" })).toEqual([]);
    }
    expect(check({ "a/1.ts": "../b/0.ts", "b/testing/2.ts": "../../a/0.ts" })).toEqual([]);
  });
});
