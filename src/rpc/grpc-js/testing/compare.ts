// Runs a program on the layer and on the real grpc-js, and asserts that it observes the same on both.
// The program must not depend on timing in either library.

import { expect, onTestFinished } from "vitest";
import * as layer from "../exports.ts";
import { type Library, libraries } from "./libraries.ts";

const [, original] = libraries[1] as (typeof libraries)[number];

export async function compare(program: (grpc: Library) => unknown): Promise<void> {
  const observe = async (grpc: Library) => {
    grpc.setLogger({ error() {} });
    onTestFinished(() => grpc.setLogger(console));
    const seen = JSON.stringify(await program(grpc), (_, value) =>
      value instanceof Error ? { ...value, message: value.message } : value,
    );
    // Ports, durations and dates differ from run to run.
    return JSON.parse(
      seen
        .replace(/(127\.0\.0\.1):\d+/g, "$1")
        .replace(/after [\d.]+s,.*?(?=remote_addr)/g, "after ")
        .replace(/\w+, \d+ \w+ [\d: ]+GMT/g, "date"),
    );
  };
  const expected = await observe(original);
  expect(await observe(layer)).toEqual(expected);
}
