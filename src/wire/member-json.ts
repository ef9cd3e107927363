// etcd's JSON form of a member, used in the context of a ConfChange and by the /members endpoint.
// The output matches Go's encoder byte for byte, because both etcd and Portal members read and
// compare it.

import type { Member } from "./generated/rpc.ts";

/** The member that a ConfChange describes in its context. */
export interface ChangeContext {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  readonly name: string;
  readonly clientUrls: readonly string[];
  /** Whether the change promotes a learner. If so, only `id` is meaningful. */
  readonly isPromote: boolean;
}

/** Returns a member's JSON, as used in bootstrap entries, additions, updates and /members. */
export function memberJson(member: Partial<Member> & { readonly ID: bigint }): string {
  const parts = [`"id":${member.ID}`, `"peerURLs":${urlsJson(member.peerURLs)}`];
  if (member.isLearner) parts.push('"isLearner":true');
  if (member.name) parts.push(`"name":${textJson(member.name)}`);
  if (member.clientURLs?.length) parts.push(`"clientURLs":${urlsJson(member.clientURLs)}`);
  return `{${parts.join(",")}}`;
}

/** Returns the context of a ConfChange that promotes a learner. */
export function promotionJson(id: bigint): string {
  return `{"id":${id},"peerURLs":null,"isPromote":true}`;
}

/** Parses the context of a ConfChange. Throws a `SyntaxError` if it is malformed. */
export function parseChangeContext(bytes: Uint8Array): ChangeContext {
  return contextOf(parseWithIds(Buffer.from(bytes).toString()));
}

/** Parses the response of /members. Throws a `SyntaxError` if it is malformed. */
export function parseMembers(text: string): Member[] {
  const plain = parseWithIds(text);
  if (plain === null) return [];
  if (!Array.isArray(plain)) throw new SyntaxError("expected a list of members");
  return plain.map((one) => {
    const { id, name, peerUrls, clientUrls, isLearner } = contextOf(one);
    return { ID: id, name, peerURLs: [...peerUrls], clientURLs: [...clientUrls], isLearner };
  });
}

/**
 * Parses JSON after quoting the ids, because 64-bit ids do not fit a number. The pattern cannot
 * match inside a string value, where quotes are escaped.
 */
function parseWithIds(text: string): unknown {
  return JSON.parse(text.replace(/"id":\s*(\d+)/g, '"id":"$1"'));
}

function contextOf(plain: unknown): ChangeContext {
  if (typeof plain !== "object" || plain === null) throw new SyntaxError("expected a member");
  const { id, peerURLs, isLearner, name, clientURLs, isPromote } = plain as Record<string, unknown>;
  if (typeof id !== "string") throw new SyntaxError("expected a member with an id");
  return {
    id: BigInt.asUintN(64, BigInt(id)),
    peerUrls: texts(peerURLs),
    isLearner: isLearner === true,
    name: typeof name === "string" ? name : "",
    clientUrls: texts(clientURLs),
    isPromote: isPromote === true,
  };
}

function texts(value: unknown): string[] {
  return Array.isArray(value) ? value.map(String) : [];
}

function urlsJson(urls: readonly string[] | undefined): string {
  return urls?.length ? `[${urls.map(textJson).join(",")}]` : "null";
}

/**
 * Quotes a string as Go does, which also escapes characters that are unsafe in HTML or older
 * JavaScript.
 */
function textJson(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
