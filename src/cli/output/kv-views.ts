// The views of reads, writes, transactions and watch events.

import type { KeyValue } from "../../client/kv/key-value.ts";
import type {
  DeleteResult,
  PutResult,
  RangeResult,
  ResponseHeader,
} from "../../client/kv/results.ts";
import type { WatchBatch } from "../../client/watch/watch-event.ts";
import { goQuote } from "../text/go-quote.ts";
import { type GoJson, omitEmpty } from "./go-json.ts";
import {
  cellText,
  fieldLines,
  headerFields,
  headerJson,
  hexBytes,
  leaseHex,
  lines,
  type Output,
  responseJson,
  type Style,
  type TableStyle,
  type View,
} from "./view.ts";

export type TxnStep =
  | { readonly kind: "put"; readonly result: PutResult }
  | { readonly kind: "range"; readonly result: RangeResult }
  | { readonly kind: "delete"; readonly result: DeleteResult };

export interface TxnReport {
  readonly header: ResponseHeader;
  readonly succeeded: boolean;
  readonly steps: readonly TxnStep[];
}

export interface RangePrintOptions {
  readonly valueOnly?: boolean;
  readonly countOnly?: boolean;
}

export function putView({ header, revision, previous }: PutResult): Required<View> {
  const pairs = previous ? [previous] : [];
  return {
    simple: (style) => lines(["OK", ...pairLines(pairs, style)]),
    json: () => responseJson(header, { prev_kv: previous && pairJson(previous) }),
    fields: (style) => headerFields(header, style) + pairFields(pairs, style, "Prev"),
    table: (style) =>
      `OK, revision ${revision}\n${previous ? `previous:\n${pairTable(pairs, style)}` : ""}`,
  };
}

export function rangeView(
  { header, kvs, more, count }: RangeResult,
  { valueOnly, countOnly }: RangePrintOptions = {},
): Required<View> {
  return {
    simple: (style) => (countOnly ? `${count}\n` : lines(pairLines(kvs, style, valueOnly))),
    json: () => responseJson(header, { kvs: kvs.map(pairJson), more, count }),
    fields: (style) =>
      headerFields(header, style) +
      pairFields(kvs, style) +
      fieldLines({ More: more, Count: count }),
    table(style) {
      if (countOnly) return style.draw(["COUNT"], [[count]], 0);
      const notShown = count - kvs.length;
      return pairTable(kvs, style) + (more && notShown > 0 ? `${notShown} more\n` : "");
    },
  };
}

export function deleteView({ header, revision, deleted, previous }: DeleteResult): Required<View> {
  const summary = `${deleted} deleted, revision ${revision}\n`;
  return {
    simple: (style) => lines([String(deleted), ...pairLines(previous, style)]),
    json: () => responseJson(header, { deleted, prev_kvs: previous.map(pairJson) }),
    fields: (style) =>
      headerFields(header, style, { Deleted: deleted }) + pairFields(previous, style, "Prev"),
    table: (style) => (previous.length > 0 ? summary + pairTable(previous, style) : summary),
  };
}

export function txnView({ header, succeeded, steps }: TxnReport): View {
  const views = steps.map(stepView);
  const outcome = ({ colors }: Style) =>
    `${succeeded ? colors.green("SUCCESS") : colors.yellow("FAILURE")}\n`;
  return {
    simple(style) {
      const parts = [outcome(style), ...views.flatMap((view) => ["\n", view.simple(style)])];
      return Buffer.concat(parts.map((part) => Buffer.from(part)));
    },
    json(style) {
      const responses = views.map((view) => ({ Response: { [view.jsonName]: view.json(style) } }));
      return responseJson(header, { succeeded, responses });
    },
    fields: (style) =>
      headerFields(header, style, { Succeeded: succeeded }) +
      views.map((view) => view.fields(style)).join(""),
    table: (style) => outcome(style) + views.map((view) => view.table(style)).join(""),
  };
}

function stepView({ kind, result }: TxnStep): Required<View> & { readonly jsonName: string } {
  if (kind === "put") return { ...putView(result), jsonName: "response_put" };
  if (kind === "range") return { ...rangeView(result), jsonName: "response_range" };
  return { ...deleteView(result), jsonName: "response_delete_range" };
}

export function watchView({ header, events, progress, revision }: WatchBatch): View {
  const notice = `progress notify: ${revision}`;
  const paint = (type: string, { colors }: Style) =>
    type === "put" ? colors.green("PUT") : colors.red("DELETE");
  return {
    simple(style) {
      const all = events.flatMap(({ type, kv, previous }) => [
        paint(type, style),
        ...pairLines(previous ? [previous, kv] : [kv], style),
      ]);
      return lines(progress ? [notice, ...all] : all);
    },
    json: () => ({
      Header: headerJson(header),
      Events: events.map(({ type, kv, previous }) => ({
        type: type === "delete" ? 1 : undefined,
        kv: pairJson(kv),
        prev_kv: previous && pairJson(previous),
      })),
      CompactRevision: 0,
      Canceled: false,
      Created: false,
      CancelReason: "",
    }),
    fields(style) {
      const all = events.flatMap(({ type, kv, previous }) => [
        fieldLines({ Type: type.toUpperCase() }),
        previous ? pairFields([previous], style, "Prev") : "",
        pairFields([kv], style),
      ]);
      return (progress ? `${notice}\n` : "") + headerFields(header, style) + all.join("");
    },
    table(style) {
      if (progress) return `${notice}\n`;
      const rows = events.map((event) => [
        paint(event.type, style),
        cellText(event.kv.key, style),
        cellText(event.kv.value, style),
        event.revision,
        event.previous ? cellText(event.previous.value, style) : "",
      ]);
      return style.draw(["EVENT", "KEY", "VALUE", "REVISION", "BEFORE"], rows);
    },
  };
}

function pairLines(kvs: readonly KeyValue[], { hex, colors }: Style, valueOnly = false): Output[] {
  return kvs.flatMap((kv) => {
    const value = hex ? hexBytes(kv.value) : kv.value;
    if (valueOnly) return [value];
    if (hex) return [colors.cyan(hexBytes(kv.key)), value];
    return [colors.isColorSupported ? colors.cyan(kv.keyText) : kv.key, value];
  });
}

function pairJson(kv: KeyValue): GoJson {
  return omitEmpty({
    key: kv.key,
    create_revision: kv.createRevision,
    mod_revision: kv.modRevision,
    version: kv.version,
    value: kv.value,
    lease: kv.lease,
  });
}

function pairFields(kvs: readonly KeyValue[], { hex }: Style, prefix = ""): string {
  const fieldsOf = (kv: KeyValue) => ({
    Key: goQuote(kv.key),
    CreateRevision: kv.createRevision,
    ModRevision: kv.modRevision,
    Version: kv.version,
    Value: goQuote(kv.value),
    Lease: hex ? leaseHex(kv.lease) : kv.lease,
  });
  return kvs.map((kv) => fieldLines(fieldsOf(kv), prefix)).join("");
}

function pairTable(kvs: readonly KeyValue[], style: TableStyle): string {
  const rows = kvs.map((kv) => [
    cellText(kv.key, style),
    cellText(kv.value, style),
    kv.createRevision,
    kv.modRevision,
    kv.version,
    kv.lease === 0n ? "" : leaseHex(kv.lease),
  ]);
  return style.draw(["KEY", "VALUE", "CREATED", "MODIFIED", "VERSION", "LEASE"], rows, 2);
}
