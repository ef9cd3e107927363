import { expect, test } from "vitest";
import { terminalText } from "./terminal-text.ts";

test.each([
  ["10 %\r50 %\r100 %", "100 %"],
  ["from Windows\r", "from Windows"],
  ["[    ] file\r[##", "[##  ] file"],
  ["downloading\r\x1b[Kdone", "done"],
  ["downloading\x1b[2K\x1b[1Gdone", "done"],
  ["\x1b[38;5;1mred\x1b[0m\t\x1b]0;title\x07<b>", "red\t<b>"],
])("renders %j as a terminal would", (line, shown) => {
  expect(terminalText(line)).toBe(shown);
});
