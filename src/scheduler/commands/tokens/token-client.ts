// Implements Store with calls to Transfer's deploy port, so that the commands work with a token.
//
// A token can have several addresses. The client uses the first server that answers a call, which
// needs that server's store, so a server that is cut off from the others loses. After a failure, the
// next call chooses again. No call is repeated here, because it may have been executed.

import type { Duplex } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { constants, gzipSync } from "node:zlib";
import { errorText } from "../../../base/error-text.ts";
import { formatAddress } from "../../../base/text/address.ts";
import { PinMismatchError } from "../../../io/net/pinned-tls.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { PinnedHttps } from "../../../rpc/pinned-https.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ControlError, needsStoreAccess } from "../../shared/model/control-error.ts";
import type { ServerRecord } from "../../shared/store/server-records.ts";
import type { Store } from "../../shared/store/store.ts";
import type { DeployToken } from "./deploy-tokens.ts";
import {
  type Call,
  callPath,
  callType,
  consolePath,
  decodeReply,
  encodeMessage,
  joinPath,
  keepsOrderHeader,
} from "./token-protocol.ts";

type Method = Call["method"];

interface Server {
  readonly address: string;
  readonly https: PinnedHttps;
}

interface Description {
  readonly app: string | null;
  readonly by: string;
  /** Transfer 0.3.0 omits this. */
  readonly servers?: string[];
}

/** This must cover the upload of one call's megabyte on a slow link. */
const maxSilenceMs = 60_000;
/** How long a server may take before the next one is tried too. */
const headStartMs = 300;

export class TokenClient implements Disposable {
  /** Receives the addresses of the cluster's current servers. It must not reject. */
  onServers: ((addresses: readonly string[]) => Promise<void>) | undefined;
  readonly #servers: readonly Server[];
  readonly #headers: Record<string, string>;
  readonly #clock: Clock;
  #current: Server;
  #hasFailed = false;

  constructor({ addresses, pin, secret }: DeployToken, clock = systemClock) {
    const unique = new Map(addresses.map((one) => [formatAddress(one.host, one.port), one]));
    this.#servers = [...unique].map(([address, one]) => ({
      address,
      https: new PinnedHttps(one, pin),
    }));
    this.#current = this.#servers[0] as Server;
    this.#headers = {
      authorization: `Bearer ${secret}`,
      "content-type": callType,
      [keepsOrderHeader]: "true",
    };
    this.#clock = clock;
  }

  /** The server in use. Before the first call, it is the token's first. */
  get address(): string {
    return this.#current.address;
  }

  /** Redeems a join token. Rejects with a ControlError. */
  join(): Promise<{ readonly credentials?: string; readonly servers: readonly ServerRecord[] }> {
    return this.#chooseServer(joinPath);
  }

  /** Verifies the token. This call and those of the author's store reject with a ControlError. */
  async signIn(): Promise<Author> {
    const { app, by, servers = [] } = await this.#chooseServer<Description>(callPath);
    await this.onServers?.(servers);
    const refuse = () => Promise.reject(needsStoreAccess());
    const store: Store = {
      read: (prefixes) => this.#call("read", { prefixes }),
      readKeys: (keys) => this.#call("readKeys", { keys }),
      watch: (prefix, revision, signal) => this.#stream("watch", { prefix, revision }, signal),
      commit: (conditions, changes) => this.#call("commit", { conditions, changes }),
      grantLease: refuse,
      resumeLease: refuse,
      allowsAnonymous: refuse,
      campaign: refuse,
      app: app ?? undefined,
      pinsArtifacts: true,
      // Transfer 0.3.0 does not know this call.
      readShortage: () => this.#call<undefined>("shortage", {}).catch(() => undefined),
      readWhy: (worker) => this.#call("why", { worker }),
      queryAgent: (query, signal) => this.#stream("queryAgent", query, signal),
      connectConsole: (worker) => this.#connectConsole(worker),
    };
    // Events are informational, so a failed write does not fail the command.
    const write = async (events: readonly object[]) =>
      void (await Promise.allSettled(events.map((event) => this.#call("event", event))));
    return {
      store,
      by,
      now: Date.now,
      events: { write },
      imposed: { isolated: true },
      isRemote: true,
    };
  }

  [Symbol.dispose](): void {
    for (const { https } of this.#servers) https.close();
  }

  /** Returns the result of the first server that answers at `path`, and makes it the current one. */
  async #chooseServer<Result>(path: string): Promise<Result> {
    const chosen = new AbortController();
    const { signal } = chosen;
    const attempts = this.#servers.map(async (server, index) => {
      if (index > 0) await delay(this.#clock, index * headStartMs, signal);
      signal.throwIfAborted();
      const result = await lastOf(this.#post<Result>(server, path, { method: "describe" }, signal));
      return { server, result };
    });
    try {
      const { server, result } = await Promise.any(attempts);
      this.#current = server;
      this.#hasFailed = false;
      return result;
    } catch (failure) {
      const errors: ControlError[] = (failure as AggregateError).errors;
      throw errors.find(({ code }) => code !== "unavailable") ?? errors[0];
    } finally {
      chosen.abort();
    }
  }

  async #connectConsole(worker: string): Promise<Duplex> {
    const silence = new AbortController();
    const timer = this.#clock.setTimer(maxSilenceMs, () => silence.abort());
    try {
      const headers = { ...this.#headers, upgrade: "portal-console" };
      const path = consolePath + encodeURIComponent(worker);
      const reply = await this.#current.https.upgrade(path, headers, silence.signal);
      if ("socket" in reply) return reply.socket;
      const { error } = decodeReply(await readText(reply.response));
      if (error?.code) throw new ControlError(error.code, error.message, error);
      if (reply.response.statusCode !== 404) throw new Error(`status ${reply.response.statusCode}`);
      const text = `Cannot run the command: Transfer at ${this.address} is too old to pass it on`;
      throw new ControlError("conflict", text, { hint: "upgrade Portal on the server" });
    } catch (error) {
      throw explain(this.#current, error, silence.signal);
    } finally {
      timer.cancel();
    }
  }

  #call<Result>(method: Method, fields: object): Promise<Result> {
    return lastOf(this.#stream<Result>(method, fields));
  }

  async *#stream<Result>(method: Method, fields: object, cancel?: AbortSignal) {
    if (this.#hasFailed && this.#servers.length > 1) await this.#chooseServer(callPath);
    try {
      yield* this.#post<Result>(this.#current, callPath, { ...fields, method }, cancel);
    } catch (error) {
      this.#hasFailed ||= (error as ControlError).code === "unavailable";
      throw error;
    }
  }

  async *#post<Result>(server: Server, path: string, call: object, cancel?: AbortSignal) {
    const silence = new AbortController();
    const wait = () => this.#clock.setTimer(maxSilenceMs, () => silence.abort());
    const signal = cancel ? AbortSignal.any([silence.signal, cancel]) : silence.signal;
    // Code is already compressed, so this only has to undo the growth from base64.
    const strategy = constants.Z_HUFFMAN_ONLY;
    const body = gzipSync(encodeMessage(call), { strategy });
    let timer = wait();
    try {
      const response = await server.https.post(path, this.#headers, body, signal);
      let rest = "";
      for await (const text of response.setEncoding("utf8") as AsyncIterable<string>) {
        timer.cancel();
        const lines = text.split("\n");
        lines[0] = rest + lines[0];
        rest = lines.pop() ?? "";
        for (const { result, error } of lines.filter(Boolean).map(decodeReply)) {
          if (error) throw new ControlError(error.code, error.message, error);
          yield result as Result;
        }
        timer = wait();
      }
      if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
    } catch (error) {
      if (cancel?.aborted) return;
      throw explain(server, error, silence.signal);
    } finally {
      timer.cancel();
    }
  }
}

async function lastOf<Result>(results: AsyncIterable<Result>): Promise<Result> {
  let last: Result | undefined;
  for await (const result of results) last = result;
  return last as Result;
}

function explain({ address }: Server, error: unknown, silence: AbortSignal): ControlError {
  if (error instanceof ControlError) return error;
  const why = silence.aborted ? `no response for ${maxSilenceMs / 1000} s` : errorText(error);
  const hint =
    error instanceof PinMismatchError
      ? "the token was not sent; if the server was reinstalled, create a new token there"
      : "check that Transfer runs and that firewalls allow this port, then repeat the command. If the server is down, you can put another server of its cluster in the token";
  return new ControlError("unavailable", `Cannot reach Transfer at ${address}: ${why}`, { hint });
}
