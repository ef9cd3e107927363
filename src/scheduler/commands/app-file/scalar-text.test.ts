import { expect, test } from "vitest";
import { parseDocument } from "yaml";
import { preserveScalarText } from "./scalar-text.ts";

test.each(["labels", "command"])("a process named %s keeps its numeric fields", (name) => {
  const document = parseDocument(`processes: { ${name}: { count: 2, environment: { V: 1.10 } } }`);
  preserveScalarText(document);
  expect(document.toJS().processes[name]).toEqual({ count: 2, environment: { V: "1.10" } });
});
