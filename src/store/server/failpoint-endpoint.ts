// Lets tests control failpoints through the same interface as etcd's gofail.
//
// GOFAIL_FAILPOINTS enables failpoints at startup ("name=term;name=term"). GOFAIL_HTTP sets the
// address of an HTTP endpoint:
//
// - GET / lists the failpoints.
// - PUT /<name> enables one with the term in the body.
// - DELETE /<name> disables one.
// - GET /<name>/count returns how often one was triggered.
//
// This module is loaded only if one of the variables is set, because any client of the endpoint can
// kill the process.

import http from "node:http";
import {
  type ArmedFailpoint,
  failpointNames,
  failpoints,
  isFailpointName,
} from "../../base/failpoint.ts";
import { parseDuration } from "../../base/text/durations.ts";
import { addressToBind } from "../../io/dns/host-names.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export interface FailpointDependencies {
  /** Kills the process immediately, without cleanup. */
  readonly kill: () => void;
  readonly write: (line: string) => void;
}

const maxTermBytes = 4096;

/**
 * Enables the failpoints that the environment names and starts the HTTP endpoint. Rejects if either
 * step fails.
 */
export async function serveFailpoints(
  environment: Readonly<Record<string, string | undefined>>,
  dependencies: FailpointDependencies,
): Promise<void> {
  const controller = new FailpointController(dependencies);
  for (const setting of (environment.GOFAIL_FAILPOINTS ?? "").split(";")) {
    if (setting === "") continue;
    const at = setting.indexOf("=");
    const [name, term] = [setting.slice(0, at), setting.slice(at + 1)];
    const problem = controller.set(name, term);
    if (problem !== undefined) throw new Error(`GOFAIL_FAILPOINTS: ${problem}`);
  }
  const address = environment.GOFAIL_HTTP;
  if (address) await listen(address, controller);
}

class FailpointController {
  readonly #dependencies: FailpointDependencies;
  readonly #counts = new Map<string, number>();

  constructor(dependencies: FailpointDependencies) {
    this.#dependencies = dependencies;
  }

  list(): string {
    return failpointNames.map((name) => `${name}=${failpoints[name]?.term ?? ""}\n`).join("");
  }

  term(name: string): string | undefined {
    return isFailpointName(name) ? failpoints[name]?.term : undefined;
  }

  count(name: string): number | undefined {
    return this.term(name) === undefined ? undefined : (this.#counts.get(name) ?? 0);
  }

  /** Enables a failpoint. Returns an error message, or undefined on success. */
  set(name: string, term: string): string | undefined {
    if (!isFailpointName(name)) return `unknown failpoint "${name}"`;
    if (term === "off") return this.clear(name);
    const action = parseTerm(term);
    if (action === undefined) {
      return `invalid term "${term}": expected panic, sleep("3s"), return("text"), print() or off`;
    }
    this.#counts.set(name, 0);
    failpoints[name] = this.#arm(name, term, action);
    return undefined;
  }

  clear(name: string): string | undefined {
    if (!isFailpointName(name)) return `unknown failpoint "${name}"`;
    failpoints[name] = undefined;
    return undefined;
  }

  #arm(name: string, term: string, action: FailpointAction): ArmedFailpoint {
    let remaining = action.times;
    const trigger = (): boolean => {
      if (remaining === 0) return false;
      remaining -= 1;
      this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
      if (action.kind === "panic") this.#dependencies.kill();
      if (action.kind === "print") this.#dependencies.write(`failpoint ${name}\n`);
      return true;
    };
    const text = action.kind === "return" ? action.text : undefined;
    return {
      term,
      async reach() {
        if (!trigger()) return undefined;
        if (action.kind === "panic") await new Promise(() => {});
        if (action.kind === "sleep") await delay(systemClock, action.sleepMs);
        return text;
      },
      reachSync() {
        if (!trigger()) return undefined;
        const cell = new Int32Array(new SharedArrayBuffer(4));
        if (action.kind === "sleep") Atomics.wait(cell, 0, 0, action.sleepMs);
        return text;
      },
    };
  }
}

interface FailpointAction {
  readonly kind: "panic" | "sleep" | "return" | "print";
  readonly sleepMs: number;
  readonly text: string;
  /** Number of times to trigger, or -1 for no limit. */
  readonly times: number;
}

/**
 * Parses a single gofail term, such as `2*sleep("1s")`, `sleep(500)`, `panic("why")` or
 * `return("text")`.
 */
function parseTerm(term: string): FailpointAction | undefined {
  const match = /^(?:(\d+)\*)?(panic|sleep|return|print)(?:\((.*)\))?$/s.exec(term.trim());
  if (match === null) return undefined;
  const kind = match[2] as FailpointAction["kind"];
  const text = (match[3] ?? "").replace(/^"(.*)"$/s, "$1");
  const times = match[1] === undefined ? -1 : Number(match[1]);
  if (kind !== "sleep") return { kind, sleepMs: 0, text, times };
  const sleepMs = /^\d+$/.test(text) ? Number(text) : parseDuration(text);
  return sleepMs === undefined || text === "" ? undefined : { kind, sleepMs, text, times };
}

async function listen(address: string, controller: FailpointController): Promise<void> {
  const server = http.createServer((request, response) => {
    const respond = (status: number, text = "") => {
      response.writeHead(status);
      response.end(text);
    };
    void handleRequest(request, controller, respond).catch(() => respond(400));
  });
  const [name, port] = splitAtLast(address, ":");
  const host = await addressToBind(name);
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host, port: Number(port), exclusive: true }, resolve);
  });
  server.unref();
}

async function handleRequest(
  request: http.IncomingMessage,
  controller: FailpointController,
  respond: (status: number, text?: string) => void,
): Promise<void> {
  const path = (request.url ?? "/").slice(1);
  const change = (problem: string | undefined) =>
    problem === undefined ? respond(204) : respond(404, `${problem}\n`);
  if (request.method === "DELETE") return change(controller.clear(path));
  if (request.method === "PUT") return change(controller.set(path, await readBody(request)));
  if (request.method !== "GET") return respond(405, "the method must be GET, PUT or DELETE\n");
  if (path === "") return respond(200, controller.list());
  const isCount = path.endsWith("/count");
  const found = isCount ? controller.count(path.slice(0, -"/count".length)) : controller.term(path);
  if (found === undefined)
    return respond(404, `failpoint "${path}" is disabled or does not exist\n`);
  respond(200, isCount ? String(found) : `${found}\n`);
}

async function readBody(request: http.IncomingMessage): Promise<string> {
  let body = "";
  for await (const chunk of request) {
    body += String(chunk);
    if (body.length > maxTermBytes) throw new Error("the failpoint term is too long");
  }
  return body;
}

function splitAtLast(text: string, separator: string): [string, string] {
  const at = text.lastIndexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}
