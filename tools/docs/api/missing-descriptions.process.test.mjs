import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { missingDescriptions } from "./missing-descriptions.mjs";
import { readApi } from "./read-api.mjs";

const declarations = `
/** Described. */
interface Base { baseField: number }
interface Unused { field: number }
/** Described. */
export interface Options extends Base {
  /** Described. */
  retry: { minMs: number };
  /** @deprecated Use retry. */
  old: number;
  /** */
  blank: number;
}
/** Described. */
export interface Closable {
  /** Described. */
  close(): void;
}
/** Described. */
export declare class Store implements Closable {
  private hidden;
  constructor(options: { size: number });
  close(): void;
  /** Described. */
  get(options: { fresh: boolean }): Promise<{ value: string }>;
  get(): void;
}
export declare const bare: number;
export {};
`;

test("exports, overloads, inline fields and unexported base types all need a description", () => {
  const directory = mkdtempSync(join(tmpdir(), "portal-api-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const types = join(directory, "index.d.ts");
  writeFileSync(types, declarations);
  const missing = missingDescriptions(readApi([{ name: "example", types }]));
  expect(missing.map(({ name }) => name).sort()).toEqual([
    "Base.baseField",
    "Options.blank",
    "Options.retry.minMs",
    "Store.get",
    "Store.get.options.fresh",
    "Store.get.value",
    "Store.options.size",
    "bare",
  ]);
});
