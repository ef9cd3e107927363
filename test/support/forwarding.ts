// A real address table on the loopback interface, with a manual clock, that is reached in one of
// the three ways to reach a worker. For a domain, the test's client takes the place of Caddy.

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import {
  Agent,
  createServer,
  type IncomingMessage,
  type RequestListener,
  type RequestOptions,
  request,
} from "node:http";
import net, { type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import { silentLogger as log } from "../../src/base/log/logger.ts";
import { systemNetwork as network } from "../../src/io/net/network.ts";
import { ManualClock } from "../../src/io/testing/manual-clock.ts";
import { AddressTable } from "../../src/scheduler/agent/forwarder/address-table.ts";
import type {
  EndpointRecord,
  ListenerRecord,
} from "../../src/scheduler/shared/model/endpoint-records.ts";
import type { RequestReport } from "../../src/scheduler/shared/model/request-reports.ts";
import type { Site } from "../../src/scheduler/shared/model/site.ts";
import { freePorts } from "./free-ports.mjs";
import { until } from "./until.mjs";

export type Way = "plain port" | "site port" | "domain";
export const siteWays: Way[] =
  process.platform === "win32" ? ["site port"] : ["site port", "domain"];
export const allWays: Way[] = ["plain port", ...siteWays];

export const host = "127.0.0.1";
/** Begins a request that every way accepts. */
export const head = (line: string, ...fields: string[]) =>
  [`${line} HTTP/1.1`, "Host: a", ...fields, "\r\n"].join("\r\n");
export const handshake = head("GET /", "Connection: Upgrade", "Upgrade: websocket");

export class Forwarding {
  readonly clock = new ManualClock();
  report: ListenerRecord | undefined;
  readonly #requests: RequestReport[] = [];
  readonly #table: AddressTable;
  readonly #target: { host: string; port: number } | { path: string };
  readonly #settings: Pick<EndpointRecord, "site" | "expose">;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });
  readonly #sockets: net.Socket[] = [];

  static async open(way: Way, site: Site = { sticky: false }, port?: number): Promise<Forwarding> {
    const forwarding = new Forwarding(way, site, port ?? ((await freePorts(1))[0] as number));
    forwarding.set("starting", 1, { state: "unready" });
    await until("the forwarder reports its address", () => forwarding.report?.addresses.length);
    const connects = () => network.connect(forwarding.#target).then((it) => it.destroy() ?? true);
    if (way === "domain") await until("the listener accepts", () => connects().catch(() => false));
    return forwarding;
  }

  private constructor(way: Way, site: Site, port: number) {
    const folder = mkdtempSync(join(tmpdir(), "portal-way-"));
    const siteSocket = way === "domain" ? join(folder, "sites") : undefined;
    this.#target = siteSocket ? { path: siteSocket } : { host, port };
    const domains = siteSocket ? { domains: ["http://a"] } : {};
    this.#settings = {
      expose: { host, port },
      ...(way !== "plain port" && { site: { ...site, ...domains } }),
    };
    const onReport = (_: string, report: ListenerRecord | undefined) => {
      this.report = report;
    };
    this.#table = new AddressTable("here", {
      network,
      clock: this.clock,
      log,
      onReport,
      onRequests: (report) => this.#requests.push(report),
      siteSocket,
    });
    void this.#table.listenForDomains();
    onTestFinished(async () => {
      await this.close();
      rmSync(folder, { recursive: true, force: true });
    });
  }

  get port(): number {
    return this.#settings.expose?.port as number;
  }

  async close(): Promise<void> {
    this.#agent.destroy();
    for (const socket of this.#sockets) socket.destroy();
    await this.passUntil(this.#table.close());
  }

  /** Fetches a report as the agent does, and returns all reports so far. */
  requests(): RequestReport[] {
    this.#table.reportRequests();
    return this.#requests;
  }

  shedConnections(): number {
    return this.#table.shedConnections();
  }

  /** Advances the clock in steps of half a second until the promise settles. */
  async passUntil<Result>(promise: Promise<Result>): Promise<Result> {
    const pending = Symbol();
    const pass = () => this.clock.pass(500).then(() => pending);
    while ((await Promise.race([promise, pass()])) === pending);
    return promise;
  }

  /** An id is "agent/slot", or just the agent's name. A port of undefined deletes the record. */
  set(id: string, port: number | undefined, more: Partial<EndpointRecord> = {}): void {
    const common = { generation: 1, fencingToken: 1, machine: "here", host, keys: [] };
    const record = { ...common, ...this.#settings, state: "ready" as const, port, ...more };
    const route = { id, agent: id.split("/")[0] as string, worker: "web", modRevision: 7 };
    this.#table.update([{ ...route, record: port === undefined ? undefined : record }]);
  }

  /** Starts a ready instance, which by default responds with its id. */
  async add(id: string, listener: RequestListener = (_, reply) => reply.end(id), generation = 1) {
    const server = createServer({ maxHeaderSize: 70_000 }, listener);
    const port = await listen(server);
    onTestFinished(() => server.closeAllConnections());
    const set = (state?: EndpointRecord["state"]) =>
      this.set(id, state && port, { generation, ...(state && { state }) });
    set("ready");
    return { server, set };
  }

  /** Starts a request on a new connection, without ending it. */
  begin(options: RequestOptions = {}) {
    const target = "path" in this.#target ? { socketPath: this.#target.path } : this.#target;
    const proxied = "socketPath" in target && { "X-Forwarded-For": host };
    const headers = { host: "a", ...proxied, ...options.headers };
    const sent = request({ ...target, agent: new Agent({ keepAlive: true }), ...options, headers });
    return sent.on("socket", (socket) => this.#sockets.push(socket));
  }

  async start(options?: RequestOptions, body?: string | Buffer): Promise<IncomingMessage> {
    return (await once(this.begin(options).end(body), "response"))[0];
  }

  async ask(options?: RequestOptions, body?: string | Buffer): Promise<string> {
    return text(await this.start(options, body));
  }

  /** Uses one connection for all calls. The body is followed by "+" if that was already open. */
  async askAgain(method = "GET"): Promise<string> {
    const sent = this.begin({ method, agent: this.#agent }).end();
    const body = await text((await once(sent, "response"))[0]);
    return body + (sent.reusedSocket ? "+" : "");
  }

  raw(bytes: string): net.Socket {
    const socket = net.connect({ ...this.#target, noDelay: true }).on("error", () => {});
    this.#sockets.push(socket);
    socket.write(bytes);
    return socket;
  }

  /** Lets a site's draining instances stop lingering, and waits until none has a connection. */
  async drained(): Promise<void> {
    this.clock.advance(3_000);
    await until("no instance is busy", () => this.report?.busy.length === 0);
  }
}

export async function listen(server: net.Server): Promise<number> {
  await once(server.listen(0, host), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Resolves to the text that has arrived once it matches. */
export async function readUntil(socket: net.Socket, pattern: RegExp): Promise<string> {
  let seen = "";
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    seen += chunk;
    if (pattern.test(seen)) return seen;
  }
  throw new Error(`the connection ended after ${JSON.stringify(seen)}`);
}
