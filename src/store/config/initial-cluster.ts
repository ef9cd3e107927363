// Parses --initial-cluster, which lists a new cluster's members as "name=url,name=url". A member
// with several URLs appears once for each. The ordering and the validation match etcd's.

import { parseMemberUrls } from "../../wire/peer-urls.ts";
import type { NamedMember } from "../member/membership/bootstrap.ts";
import { ConfigError } from "./config-error.ts";

export function parseInitialCluster(text: string): readonly NamedMember[] {
  const urlsByName = new Map<string, string[]>();
  for (const part of text.split(",").map((one) => one.trim())) {
    if (part === "") continue;
    const equals = part.indexOf("=");
    const name = equals < 0 ? part : part.slice(0, equals);
    const url = equals < 0 ? "" : part.slice(equals + 1);
    urlsByName.set(name, [...(urlsByName.get(name) ?? []), url]);
  }
  return [...urlsByName].map(([name, texts]) => {
    const peerUrls = parseMemberUrls(texts);
    if (typeof peerUrls !== "string") return { name, peerUrls };
    throw new ConfigError(`error setting up initial cluster: ${peerUrls}`, {
      hint: "--initial-cluster takes name=url for each member: m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380.",
    });
  });
}
