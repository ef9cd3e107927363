// Parses etcdctl's text syntax for transactions. It has three sections, separated by empty lines:
//
// 1. Comparisons, one per line, such as `mod("key") > "0"`. The targets are version, create, mod,
//    value and lease, and the operators are =, !=, > and <.
// 2. Requests to run if all comparisons succeed, such as `put key "value"`. A request is a put, get
//    or del with its usual flags.
// 3. Requests to run otherwise.
//
// The end of the input ends all remaining sections.

import { Command } from "commander";
import { OperationError } from "../../../base/operation-error.ts";
import type { Bytes } from "../../../client/bytes.ts";
import { type Comparison, compare, type Relation } from "../../../client/kv/compare.ts";
import { type Operation, op } from "../../../client/kv/operation.ts";
import type { TxnStep } from "../../output/kv-views.ts";
import { CommandError, ExitCode } from "../../terminal/exit-code.ts";
import { goUnquote, splitWords } from "../../text/go-quote.ts";
import { addDelFlags, type DelFlags } from "./del-command.ts";
import { addPutFlags, type PutFlags, putOptions } from "./put-command.ts";
import { addGetFlags, type GetFlags, keySelector, rangeCall } from "./range-flags.ts";

export interface ParsedStep {
  readonly kind: TxnStep["kind"];
  readonly operation: Operation<TxnStep["result"]>;
}

const conditionPattern =
  /^(\w+)\(\s*("(?:[^"\\]|\\.)*"|`[^`]*`)\)\s*(\S+)\s*("(?:[^"\\]|\\.)*"|`[^`]*`)$/;
const relations: readonly string[] = ["=", "!=", ">", "<"];

export function parseCondition(line: string): Comparison {
  const match = conditionPattern.exec(line);
  const [, target = "", quotedKey = "", relation = "", quotedValue = ""] = match ?? [];
  const key = goUnquote(quotedKey);
  const value = goUnquote(quotedValue);
  if (!match || !key || !value) {
    throw invalid(`malformed comparison: ${line}`, 'write a comparison like mod("key") > "0"');
  }
  if (!relations.includes(relation)) {
    throw invalid(`malformed comparison: ${line} (unknown relation ${relation})`, "= != > or <");
  }
  return condition(line, target, key, relation as Relation, value);
}

function condition(
  line: string,
  target: string,
  key: Uint8Array,
  relation: Relation,
  value: Uint8Array,
): Comparison {
  switch (target) {
    case "ver":
    case "version":
      return compare.version(key, relation, number(line, value));
    case "c":
    case "create":
      return compare.createRevision(key, relation, number(line, value));
    case "m":
    case "mod":
      return compare.modRevision(key, relation, number(line, value));
    case "val":
    case "value":
      return compare.value(key, relation, value);
    case "lease":
      return compare.lease(key, relation, leaseId(line, value));
    default:
      throw invalid(
        `malformed comparison: ${line} (unknown target ${target})`,
        "use version, create, mod, value or lease",
      );
  }
}

/** Parses one request, which is a put, get or del line. */
export function parseStep(line: string): ParsedStep {
  const words = splitWords(line);
  if (!words || words.length < 2) throw invalid(`invalid txn compare request: ${line}`);
  let parsed: ParsedStep | undefined;
  const program = new Command()
    .exitOverride()
    .configureOutput({ writeErr: () => {}, writeOut: () => {} })
    .helpCommand(false);
  const step = (name: string) => program.command(name).argument("[words...]").helpOption(false);
  // Escapes can produce bytes that are not valid UTF-8, so commander is given placeholders for
  // those arguments.
  const placeholders = words.map((word, index) => placeholderFor(word, index));
  const bytes = (args: readonly string[]) => args.map((text) => resolve(text, words));
  addPutFlags(step("put")).action((args: string[], flags: PutFlags) => {
    parsed = putStep(line, bytes(args), flags);
  });
  addGetFlags(step("get")).action((args: string[], flags: GetFlags) => {
    const call = rangeCall(bytes(args), flags);
    parsed = { kind: "range", operation: op.getAll(call.selector, call.options) };
  });
  addDelFlags(step("del")).action((args: string[], flags: DelFlags) => {
    const selector = keySelector("del", bytes(args), flags);
    const options = { prevKv: flags.prevKv ?? false };
    parsed = { kind: "delete", operation: op.delete(selector, options) };
  });
  try {
    program.parse(placeholders, { from: "user" });
  } catch (error) {
    if (error instanceof OperationError) throw error;
  }
  if (!parsed)
    throw invalid(
      `invalid txn request: ${line}`,
      "expected put, get or del with its arguments and flags",
    );
  return parsed;
}

function putStep(line: string, words: readonly Bytes[], flags: PutFlags): ParsedStep {
  const [key, value] = words;
  if (key === undefined || words.length > 2 || (value === undefined && !flags.ignoreValue)) {
    throw invalid(`invalid txn request: ${line}`, 'write a put like put key "value"');
  }
  const operation = op.put(key, value ?? "", putOptions(words, flags));
  return { kind: "put", operation };
}

function placeholderFor(word: Uint8Array, index: number): string {
  const text = Buffer.from(word).toString();
  return Buffer.compare(Buffer.from(text), word) === 0 ? text : `\0${index}`;
}

function resolve(text: string, words: readonly Uint8Array[]): Bytes {
  const match = /^\0(\d+)$/.exec(text);
  return (match && words[Number(match[1])]) ?? text;
}

function number(line: string, value: Uint8Array): number {
  const text = Buffer.from(value).toString();
  const parsed = /^[+-]?\d+$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(parsed)) return parsed;
  throw invalid(`invalid txn compare request: ${line}`, `"${text}" is not a whole number`);
}

function leaseId(line: string, value: Uint8Array): bigint {
  const text = Buffer.from(value).toString();
  if (/^[0-9a-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`);
  throw invalid(`invalid txn compare request: ${line}`, `"${text}" is not a hexadecimal lease ID`);
}

function invalid(message: string, hint?: string): OperationError {
  return new CommandError(ExitCode.invalidInput, message, hint);
}
