import fc from "fast-check";
import { expect, test } from "vitest";
import type { ValueView } from "../../api.ts";
import { diffValues } from "./diff-rows.ts";

const viewOf = (text: string): ValueView => ({ bytes: text.length, truncated: false, text });
const signs = { same: " ", removed: "-", added: "+" };

function render(before: string | ValueView, after: string | ValueView): string[] {
  const view = (value: string | ValueView) => (typeof value === "string" ? viewOf(value) : value);
  return diffValues(view(before), view(after)).rows.map((row) => {
    if (row.kind === "gap") return `(${row.lines} ${row.of})`;
    const [start, changed, end] = row.parts;
    return `${row.line}${signs[row.kind]}${start}${changed && `[${changed}]`}${end}`;
  });
}

test("shows a change with three lines of context", () => {
  const text = Array.from({ length: 20 }, (_, index) => `n${index + 1}\n`).join("");
  expect(render(text, text.replace("n10\n", "n100\nnew\n"))).toEqual([
    ...["(6 same)", "7 n7", "8 n8", "9 n9", "10-n10", "10+n10[0]", "11+new"],
    ...["12 n11", "13 n12", "14 n13", "(7 same)"],
  ]);
});

test("shows differences that are otherwise invisible", () => {
  expect(render("a\r\n", "a\n")).toEqual(["1-a[⟨CR⟩]", "1+a"]);
  expect(render("a", "a\n")).toEqual(["1-a", "1+a[⟨LF⟩]"]);
  expect(render("ab", "a\u202eb")).toEqual(["1-ab", "1+a[⟨U+202E⟩]b"]);
  expect(render("{}", "\ufeff{}")).toEqual(["1-{}", "1+[⟨U+FEFF⟩]{}"]);
  expect(render("😀", "😁")).toEqual(["1-[😀]", "1+[😁]"]);
});

test("compares compact JSON by property and binary data as a hex dump", () => {
  expect(render('{"a":1}', '{"a":2}')).toEqual(["1 {", '2-  "a": [1]', '2+  "a": [2]', "3 }"]);
  const [removed, added] = render("A", { bytes: 1, truncated: false, base64: "AA==" });
  expect([removed, added]).toEqual([expect.stringContaining("41"), expect.stringContaining("00")]);
});

test("reports a difference exactly if the values differ", () => {
  const text = fc.string({ unit: fc.constantFrom("[", "]", "1", " ", "\n", "\r"), maxLength: 5 });
  fc.assert(
    fc.property(text, text, (a, b) => {
      expect(render(a, b).length > 0).toBe(a !== b);
      expect(render(a, a)).toEqual([]);
    }),
  );
});

test("bounds its output for large values", () => {
  const lines = (name: string) => Array.from({ length: 5_000 }, (_, n) => `${name}${n}\n`).join("");
  const unrelated = diffValues(viewOf(`top\n${lines("a")}`), viewOf(`top\n${lines("b")}`));
  expect(unrelated).toMatchObject({ isCoarse: true, removed: 5_000, added: 5_000 });
  expect(unrelated.rows).toHaveLength(403);
  const long = "x".repeat(400_000);
  const [, row = ""] = render(`${long}1${long}`, `${long}2${long}`);
  expect(row).toMatch(/^1\+…x{200}\[2\]x{200}…$/);
});
