// Sends requests to the dashboard's server. Failures are thrown as RequestFailure, with a message
// for the user. A 401 response also switches to the sign-in page.

import type { ErrorReply, SessionView } from "../../api.ts";
import { Store } from "./store.ts";
import { hasUnsavedText } from "./unsaved-text.ts";

export type Method = "GET" | "POST" | "PUT" | "DELETE";

/** The current session, or undefined until it has been loaded. */
export const session = new Store<SessionView | undefined>(undefined);

/** Whether the session has ended while an editor has unsaved text. `session` then keeps its value. */
export const isSessionExpired = new Store(false);

/** Counts the requests other than GET. */
const changes = { started: 0, finished: 0 };

session.listen(() => isSessionExpired.set(false));

/** Applies the server's view of the session, unless signing out would discard unsaved text. */
export function updateSession(view: SessionView): void {
  if (view.state === "signed-out" && hasUnsavedText("session")) isSessionExpired.set(true);
  else session.set(view);
}

export class RequestFailure extends Error {
  override readonly name = "RequestFailure";
  readonly code: string;
  readonly hint: string | undefined;

  constructor({ code, message, hint }: ErrorReply) {
    super(message);
    this.code = code;
    this.hint = hint;
  }
}

export async function request<Reply>(
  method: Method,
  url: string,
  body?: object,
  signal?: AbortSignal,
): Promise<Reply> {
  const response = await requestRaw(method, url, body, signal);
  return (response.status === 204 ? undefined : await response.json()) as Reply;
}

/** Like `request`, but leaves the body of a successful response unread. */
export async function requestRaw(
  method: Method,
  url: string,
  body?: object,
  signal?: AbortSignal,
): Promise<Response> {
  const finishedBefore = changes.finished;
  const response = await send(method, url, body, signal);
  if (response.ok) return response;
  const reply = (await response.json().catch(() => undefined)) as ErrorReply | undefined;
  // A sign-in or a new password replaces the cookie, so a read that overlaps it may carry the old one.
  const isConclusive = method !== "GET" || changes.started === finishedBefore;
  if (response.status === 401 && isConclusive && session.value && url !== "/api/session") {
    updateSession({ ...session.value, state: "signed-out" });
  }
  throw failureOf(reply, response.status);
}

export function failureOf(reply: ErrorReply | undefined, status: number): RequestFailure {
  // Keys are sent in the URL, which counts toward the server's limit for headers.
  if (status === 431) {
    return new RequestFailure({
      code: "too-large",
      message:
        "The key or prefix is too long for the dashboard, or this site has too many cookies.",
      hint: "Use the command line for very long keys.",
    });
  }
  const { code = "failed", message = `The server responded with status ${status}.` } = reply ?? {};
  const fields = reply?.fields?.map(({ field, message }) => `${field}: ${message}`) ?? [];
  const hint = [reply?.hint, ...fields].filter(Boolean).join(" ");
  return new RequestFailure({ code, message, ...(hint !== "" && { hint }) });
}

/**
 * Reloads the session. Used after a failure that carries no status, such as a rejected event
 * stream.
 */
export async function reloadSession(): Promise<void> {
  const response = await fetch("/api/session").catch(() => undefined);
  if (response?.ok) updateSession((await response.json()) as SessionView);
}

async function send(method: Method, url: string, body?: object, signal?: AbortSignal) {
  if (method !== "GET") changes.started++;
  try {
    return await fetch(url, {
      method,
      ...(signal && { signal }),
      ...(body && {
        body: JSON.stringify(body),
        headers: { "content-type": "application/json" },
      }),
    });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new RequestFailure({
      code: "offline",
      message: "Cannot reach the dashboard server.",
      hint: "It may have been stopped. This page will reconnect automatically.",
    });
  } finally {
    if (method !== "GET") changes.finished++;
  }
}

/** Appends a query string to `url`, omitting undefined and empty values. */
export function withQuery(url: string, query: Record<string, string | number | undefined>): string {
  const entries = Object.entries(query).flatMap(([name, value]): [string, string][] =>
    value === undefined || value === "" ? [] : [[name, String(value)]],
  );
  return entries.length === 0 ? url : `${url}?${new URLSearchParams(entries)}`;
}
