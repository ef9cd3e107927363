import { expect, test } from "vitest";
import { parseDocument } from "yaml";
import { preserveScalarText } from "./scalar-text.ts";

test.each(["labels", "command", "processes"])(
  "a process named %s keeps its numbers and its texts",
  (name) => {
    const document = parseDocument(
      `processes: { ${name}: { count: 2, environment: { V: 1.10 } } }`,
    );
    preserveScalarText(document);
    expect(document.toJS().processes[name]).toEqual({ count: 2, environment: { V: "1.10" } });
  },
);
