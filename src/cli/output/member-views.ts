// The views of the membership, alarms and downgrades.

import type { Member, MemberAdded, MemberList } from "../../client/cluster.ts";
import type { ResponseHeader } from "../../client/kv/results.ts";
import type { Alarm } from "../../client/maintenance.ts";
import { goQuote } from "../text/go-quote.ts";
import { type GoJson, omitEmpty } from "./go-json.ts";
import {
  fieldLines,
  headerFields,
  headerJson,
  idField,
  joinedRows,
  lines,
  paragraphs,
  responseJson,
  type Style,
  type View,
} from "./view.ts";

export type MemberChange = "removed" | "updated" | "promoted";

/** etcdctl's JSON has the numeric values of this enum instead of its names. */
const alarmNumbers = { none: 0, nospace: 1, corrupt: 2, unknown: -1 };

export function memberListView({ header, members }: MemberList, added?: Member): View {
  const columns = ["ID", "STATUS", "NAME", "PEER ADDRS", "CLIENT ADDRS", "IS LEARNER"];
  const rows = members.map((member) => [
    member.id.toString(16),
    member.name === "" ? "unstarted" : "started",
    member.name,
    member.peerUrls.join(","),
    member.clientUrls.join(","),
    member.isLearner,
  ]);
  return {
    simple: () => joinedRows(rows),
    json: (style) => ({
      header: {
        ...headerJson(header),
        ...(style.hex && {
          cluster_id: header.clusterId.toString(16),
          member_id: header.memberId.toString(16),
        }),
      },
      member: added && memberJson(added, style),
      members: members.map((member) => memberJson(member, style)),
    }),
    fields: (style) =>
      headerFields(header, style) + paragraphs(members, (one) => memberFields(one, style)),
    table: ({ draw }) => draw(columns, rows),
  };
}

/** The simple format includes the environment variables to start the new member with. */
export function memberAddedView(name: string, result: MemberAdded): View {
  const { header, member, members } = result;
  const role = member.isLearner ? " as learner" : "";
  const cluster = members.flatMap((one) =>
    one.peerUrls.map((url) => `${one.id === member.id ? name : one.name}=${url}`),
  );
  const text = lines([
    `Member ${hex16(member.id)} added${role} to cluster ${hex16(header.clusterId)}`,
    "",
    `ETCD_NAME=${goQuote(name)}`,
    `ETCD_INITIAL_CLUSTER=${goQuote(cluster.join(","))}`,
    `ETCD_INITIAL_ADVERTISE_PEER_URLS=${goQuote(member.peerUrls.join(","))}`,
    'ETCD_INITIAL_CLUSTER_STATE="existing"',
  ]);
  return { ...memberListView(result, member), simple: () => text };
}

export function memberChangedView(kind: MemberChange, id: bigint, result: MemberList): View {
  const where = `${kind === "removed" ? "from" : "in"} cluster ${hex16(result.header.clusterId)}`;
  return { ...memberListView(result), simple: () => `Member ${hex16(id)} ${kind} ${where}\n` };
}

/** `alarm disarm` has no header, because it combines any number of responses. */
export function alarmsView(report: {
  header: ResponseHeader | undefined;
  alarms: readonly Alarm[];
}): View {
  const { header } = report;
  const alarms = report.alarms.map(({ memberId, alarm }) => ({
    id: memberId,
    name: alarm.toUpperCase(),
    json: omitEmpty({ memberID: memberId, alarm: alarmNumbers[alarm] }),
  }));
  return {
    simple: () => lines(alarms.map(({ id, name }) => `memberID:${id} alarm:${name}`)),
    json: () => responseJson(header, { alarms: alarms.map(({ json }) => json) }),
    fields(style) {
      const none = { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 };
      const all = alarms.map(({ id, name }) => ({ MemberID: idField(id, style), AlarmType: name }));
      return headerFields(header ?? none, style) + paragraphs(all, fieldLines);
    },
    table({ colors, draw }) {
      const rows = alarms.map(({ id, name }) => [id.toString(16), colors.red(name)]);
      return rows.length > 0 ? draw(["MEMBER", "ALARM"], rows) : `${colors.green("no alarm")}\n`;
    },
  };
}

export function downgradeView(action: string, header: ResponseHeader, version: string): View {
  return {
    simple: () => `Downgrade ${action} success, cluster version ${version}\n`,
    json: () => responseJson(header, { version }),
    fields: (style) => headerFields(header, style, { Version: goQuote(version) }),
  };
}

function memberJson(member: Member, style: Style): GoJson {
  const { id, name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner } = member;
  return omitEmpty({ ID: idField(id, style), name, peerURLs, clientURLs, isLearner });
}

function memberFields(member: Member, style: Style): string {
  return fieldLines({
    ID: idField(member.id, style),
    Name: goQuote(member.name),
    PeerURL: member.peerUrls.map(goQuote),
    ClientURL: member.clientUrls.map(goQuote),
    IsLearner: member.isLearner,
  });
}

function hex16(id: bigint): string {
  return id.toString(16).padStart(16, " ");
}
