// The tables of the busiest callers and prefixes, with the columns of `portal cluster top`.

import type { ComponentChildren } from "preact";
import {
  callerLabel,
  type Load,
  type LoadField,
  type LoadReport,
  loadFields,
  prefixLabel,
  rowsBelow,
} from "../../../operations/load/load-report.ts";
import { formatByteRate, formatCount, formatMs, formatRate } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";

const columns: Readonly<Record<LoadField, { title: string; format: (value: number) => string }>> = {
  calls: { title: "Calls", format: formatRate },
  writes: { title: "Writes", format: formatRate },
  receivedBytes: { title: "In", format: formatByteRate },
  sentBytes: { title: "Out", format: formatByteRate },
  timeMs: { title: "Time", format: (value) => `${formatMs(value)}/s` },
  watches: { title: "Watches", format: formatCount },
  leaseGrants: { title: "Lease grants", format: formatRate },
  leaseRenewals: { title: "Renewals", format: formatRate },
  refusals: { title: "Refusals", format: formatRate },
};

export function LoadTables({ report }: { readonly report: LoadReport }) {
  const { callers, prefixes } = report;
  return (
    <>
      <Table
        title="Callers"
        head="Caller and busiest prefix"
        shown={callers.length}
        count={report.callerCount}
      >
        {callers.map((row) => (
          <Row key={`${callerLabel(row)}\n${row.library}`} load={row}>
            <strong>{callerLabel(row)}</strong> <span class="muted">{row.library}</span>
            <div>{row.busiestPrefix && <Prefix prefix={row.busiestPrefix} />}</div>
          </Row>
        ))}
      </Table>
      <Table title="Prefixes" head="Prefix" shown={prefixes.length} count={report.prefixCount}>
        {prefixes.flatMap((group) =>
          [group, ...rowsBelow(group)].map((row) => (
            <Row
              key={`${group.prefix}\n${row.prefix}\n${row.isKey}`}
              load={row}
              isChild={row !== group}
            >
              <Prefix prefix={row.prefix} />
              {row.isKey && <span class="muted">&nbsp;(key)</span>}
            </Row>
          )),
        )}
        <Row load={report.total}>
          <strong>Total</strong>
        </Row>
      </Table>
    </>
  );
}

interface TableProps {
  readonly title: string;
  readonly head: string;
  readonly shown: number;
  readonly count: number;
  readonly children: ComponentChildren;
}

function Table({ title, head, shown, count, children }: TableProps) {
  return (
    <section aria-label={title}>
      <header class="section-head">
        <h2>{title}</h2>
        {shown < count && <span class="muted">{`${shown} of ${formatCount(count)}`}</span>}
      </header>
      <div class="card table-box">
        <table class="stacked">
          <thead>
            <tr>
              <th>{head}</th>
              {loadFields.map((field) => (
                <th key={field} class="number">
                  {columns[field].title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>{children}</tbody>
        </table>
      </div>
    </section>
  );
}

interface RowProps {
  readonly load: Load;
  readonly isChild?: boolean;
  readonly children: ComponentChildren;
}

function Row({ load, isChild, children }: RowProps) {
  return (
    <tr class={isChild ? "child" : undefined}>
      <th scope="row">{children}</th>
      {loadFields.map((field) => (
        <td key={field} class="number" data-label={columns[field].title}>
          {load[field] === 0 ? <span class="muted">–</span> : columns[field].format(load[field])}
        </td>
      ))}
    </tr>
  );
}

function Prefix({ prefix }: { readonly prefix: string }) {
  if (prefix === "") return <span class="muted">{prefixLabel(prefix)}</span>;
  return (
    <a data-row class="mono" href={linkTo(["keys"], { prefix })}>
      {prefix}
    </a>
  );
}
