// The views of the health, status and hash of endpoints, and of the status of a snapshot.

import { formatDuration } from "../../base/text/durations.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type { KvHash, MemberStatus, ScrubResult } from "../../client/maintenance.ts";
import type { SnapshotStatus } from "../../operations/backup/snapshot-status.ts";
import { goQuote } from "../text/go-quote.ts";
import { type GoJson, omitEmpty } from "./go-json.ts";
import {
  fieldLines,
  headerFields,
  joinedRows,
  lines,
  paragraphs,
  type Row,
  responseJson,
  type Style,
  type View,
} from "./view.ts";

export interface EndpointHealth {
  readonly endpoint: string;
  readonly healthy: boolean;
  readonly tookMs: number;
  /** Empty when healthy. */
  readonly error: string;
}

export interface EndpointStatus {
  readonly endpoint: string;
  readonly status: MemberStatus;
}

export interface EndpointHash {
  readonly endpoint: string;
  readonly hash: KvHash;
}

/** The simple format omits unhealthy endpoints, which the command reports on standard error. */
export function endpointHealthView(list: readonly EndpointHealth[]): View {
  const entries = list.map(({ endpoint, healthy, tookMs, error }) => ({
    endpoint,
    health: healthy,
    took: formatDuration(tookMs),
    error,
  }));
  return {
    simple({ colors }) {
      const state = `${colors.green("healthy")}: successfully committed proposal`;
      const healthy = entries.filter(({ health }) => health);
      return lines(healthy.map(({ endpoint, took }) => `${endpoint} is ${state}: took = ${took}`));
    },
    json: () => entries.map((entry) => ({ ...entry, error: entry.error || undefined })),
    fields: () =>
      paragraphs(entries, ({ endpoint, health, took, error }) =>
        fieldLines({ Endpoint: goQuote(endpoint), Health: health, Took: took, Error: error }),
      ),
    table({ colors, draw }) {
      const paint = (health: boolean) => (health ? colors.green("true") : colors.red("false"));
      const rows = entries.map((one) => [one.endpoint, paint(one.health), one.took, one.error]);
      return draw(["ENDPOINT", "HEALTH", "TOOK", "ERROR"], rows);
    },
  };
}

const statusColumns: Readonly<Record<string, (status: MemberStatus) => Row[number]>> = {
  ID: (status) => status.header.memberId.toString(16),
  VERSION: (status) => status.version,
  "STORAGE VERSION": (status) => status.storageVersion,
  "DB SIZE": (status) => humanBytes(status.dbSizeBytes),
  "IN USE": (status) => humanBytes(status.dbSizeInUseBytes),
  "PERCENTAGE NOT IN USE": ({ dbSizeBytes, dbSizeInUseBytes }) =>
    `${dbSizeBytes === 0 ? 0 : 100 - Math.trunc((dbSizeInUseBytes * 100) / dbSizeBytes)}%`,
  QUOTA: (status) => humanBytes(status.dbQuotaBytes),
  "IS LEADER": (status) => status.leader === status.header.memberId,
  "IS LEARNER": (status) => status.isLearner,
  "RAFT TERM": (status) => status.raftTerm,
  "RAFT INDEX": (status) => status.raftIndex,
  "RAFT APPLIED INDEX": (status) => status.raftAppliedIndex,
  ERRORS: (status) => status.errors.join(", "),
  "DOWNGRADE TARGET VERSION": (status) => status.downgrade?.targetVersion ?? "",
  "DOWNGRADE ENABLED": (status) => status.downgrade?.enabled ?? false,
};

export function endpointStatusView(list: readonly EndpointStatus[]): View {
  const columns = Object.entries(statusColumns);
  const rowsOf = () =>
    list.map((one) => [one.endpoint, ...columns.map(([, cell]) => cell(one.status))]);
  return {
    simple: () => joinedRows(rowsOf()),
    json: () => list.map((one) => ({ Endpoint: one.endpoint, Status: statusJson(one.status) })),
    fields: (style) => paragraphs(list, (entry) => statusFields(entry, style)),
    table({ draw, isForPerson }) {
      // Scripts find the leader with `grep true`.
      if (!isForPerson) return draw(["ENDPOINT", ...Object.keys(statusColumns)], rowsOf(), 0);
      // Transpose the table, because one row with all the fields would be wider than a terminal.
      const rows = columns.map(([name, cell]) => [name, ...list.map(({ status }) => cell(status))]);
      return draw(["ENDPOINT", ...list.map(({ endpoint }) => endpoint)], rows);
    },
  };
}

export function endpointHashView(list: readonly EndpointHash[]): View {
  const rows = list.map(({ endpoint, hash }) => [endpoint, hash.hash, hash.hashRevision]);
  const hashJson = ({ header, hash, compactRevision, hashRevision }: KvHash) =>
    responseJson(header, { hash, compact_revision: compactRevision, hash_revision: hashRevision });
  return {
    simple: () => joinedRows(rows),
    json: () => list.map(({ endpoint, hash }) => ({ Endpoint: endpoint, HashKV: hashJson(hash) })),
    fields: (style) =>
      paragraphs(list, ({ endpoint, hash }) =>
        headerFields(hash.header, style, {
          Endpoint: goQuote(endpoint),
          Hash: hash.hash,
          HashRevision: hash.hashRevision,
        }),
      ),
    table: ({ draw }) => draw(["ENDPOINT", "HASH", "HASH REVISION"], rows, 1),
  };
}

export function endpointScrubView(
  list: readonly (ScrubResult & { readonly endpoint: string })[],
): View {
  const rows = list.map(({ endpoint, files, bytes, findings }) =>
    findings.length > 0
      ? [endpoint, "damaged", findings.join("\n")]
      : [
          endpoint,
          "sound",
          `verified ${humanBytes(bytes)} in ${files} file${files === 1 ? "" : "s"}`,
        ],
  );
  return {
    simple: () => rows.map(([name, verdict, text]) => `${name} is ${verdict}: ${text}\n`).join(""),
    json: () => list.map((one) => ({ ...one, findings: [...one.findings] })),
    table: ({ draw }) => draw(["ENDPOINT", "RESULT", "DETAILS"], rows),
  };
}

export function snapshotStatusView(status: SnapshotStatus): View {
  const { hash, revision, totalKeys: keys, totalSizeBytes: size, version } = status;
  const rows = [[hash.toString(16), revision, keys, humanBytes(size), version]];
  return {
    simple: () => joinedRows(rows),
    json: () => ({ hash, revision, totalKey: keys, totalSize: size, version }),
    fields: () =>
      fieldLines({ Hash: hash, Revision: revision, Keys: keys, Size: size, Version: version }),
    table: ({ draw }) => draw(["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"], rows, 0),
  };
}

function statusJson({ header, downgrade, ...status }: MemberStatus): GoJson {
  return responseJson(header, {
    version: status.version,
    dbSize: status.dbSizeBytes,
    leader: status.leader,
    raftIndex: status.raftIndex,
    raftTerm: status.raftTerm,
    raftAppliedIndex: status.raftAppliedIndex,
    errors: status.errors,
    dbSizeInUse: status.dbSizeInUseBytes,
    isLearner: status.isLearner,
    storageVersion: status.storageVersion,
    dbSizeQuota: status.dbQuotaBytes,
    downgradeInfo:
      downgrade &&
      omitEmpty({ enabled: downgrade.enabled, targetVersion: downgrade.targetVersion }),
  });
}

function statusFields({ endpoint, status }: EndpointStatus, style: Style): string {
  return headerFields(status.header, style, {
    Version: goQuote(status.version),
    StorageVersion: goQuote(status.storageVersion),
    DBSize: status.dbSizeBytes,
    DBSizeInUse: status.dbSizeInUseBytes,
    DBSizeQuota: status.dbQuotaBytes,
    Leader: status.leader,
    IsLearner: status.isLearner,
    RaftIndex: status.raftIndex,
    RaftAppliedIndex: status.raftAppliedIndex,
    Errors: `[${status.errors.join(" ")}]`,
    Endpoint: goQuote(endpoint),
    DowngradeTargetVersion: goQuote(status.downgrade?.targetVersion ?? ""),
    DowngradeEnabled: status.downgrade?.enabled ?? false,
  });
}
