// The embedded server: the same member as `portal server`, started and stopped from within a
// program.

import { type Logger, silentLogger } from "./base/log/logger.ts";
import { hint, Kind, OptionRules } from "./base/options/option-rules.ts";
import { StatusError } from "./base/status.ts";
import { hostOf, splitScheme } from "./base/text/address.ts";
import { Client } from "./client/client.ts";
import { toPortalError } from "./client/errors.ts";
import { keepNodeRunning } from "./io/time/real-timers.ts";
import { ConfigError } from "./store/config/config-error.ts";
import type { FlagName } from "./store/config/flags/flag-table.ts";
import type { RunningServer } from "./store/server/start-server.ts";

/** The storage, address and server flags of `Portal.start`. */
export interface PortalOptions {
  /** Directory that holds the data. The default is "./portal-data". */
  readonly dataDir?: string;
  /**
   * Keeps all data in memory, which is useful for tests. Nothing is written to disk, and `close`
   * discards the data.
   */
  readonly memory?: boolean;
  /**
   * Address (host:port) to listen on for clients. The default, "127.0.0.1:0", picks a free port,
   * which `endpoints` reports, and refuses requests from web pages. With another address or the
   * flag `cors`, set both `cors` and `host-whitelist` for that protection.
   */
  readonly listen?: string;
  /** Name of the member. The default is "default". */
  readonly name?: string;
  /**
   * Any flags of `portal server`, by name, for example `{ "quota-backend-bytes": "8589934592" }`.
   */
  readonly flags?: Readonly<Partial<Record<FlagName, string>>>;
  /** Receives the member's log. By default, nothing is logged. */
  readonly log?: Logger;
}

/** A reload abandons a client without closing it, so the clients of later starts disconnect when idle. */
const reusedIdleTimeoutMs = 5000;
const maxWriteWaitMs = 2000;

const rules = new OptionRules<PortalOptions>(
  "Portal.start",
  {
    dataDir: Kind.text,
    // Require a real boolean, so that a merely truthy value cannot disable persistence.
    memory: Kind.oneOf(true, false),
    listen: Kind.text,
    name: Kind.text,
    flags: Kind.object,
    log: Kind.object,
  },
  { port: hint('use listen: "127.0.0.1:2379"') },
  { createError: (message) => new ConfigError(message) },
);

/**
 * A Portal server that runs inside this process.
 *
 * ```ts
 * await using portal = await Portal.start({ memory: true });
 * await portal.client.put("greeting", "hello");
 * ```
 */
export class Portal implements AsyncDisposable {
  /** URLs at which clients in other processes can connect, such as "http://127.0.0.1:40123". */
  readonly endpoints: readonly string[];
  /**
   * Addresses (host:port) that serve the native protocol. The list is empty unless the flag
   * `listen-native-urls` is set.
   */
  readonly nativeEndpoints: readonly string[];
  /** A client that calls this member directly, without a socket. `close` closes it too. */
  readonly client: Client;
  /** Rejects if the member fails permanently, for example after a disk error. It never resolves. */
  readonly failure: Promise<never>;
  readonly #server: RunningServer;
  #closing: Promise<void> | undefined;

  private constructor(server: RunningServer & { readonly isReused?: boolean }) {
    this.#server = server;
    this.endpoints = server.clientUrls;
    this.nativeEndpoints = server.nativeUrls.map((url) => url.replace(/^\w+:\/\//, ""));
    this.failure = server.failure;
    this.client = new Client(
      { endpoints: server.clientUrls },
      { local: server.connect?.(), ...(server.isReused && { idleTimeoutMs: reusedIdleTimeoutMs }) },
    );
  }

  /**
   * Starts a member and resolves once it is serving clients. Rejects with a ConfigError for invalid
   * settings, or with a StatusError if the member cannot start.
   *
   * If this process already runs the member, for example because a module was reloaded, the result
   * shares it and has a client of its own. The member keeps the options of the first start.
   */
  static async start(rawOptions: PortalOptions = {}): Promise<Portal> {
    const options = rules.read(rawOptions);
    keepNodeRunning();
    const url = `http://${options.listen ?? "127.0.0.1:0"}`;
    const given = new Map<FlagName, string>([
      ["listen-client-urls", url],
      ["advertise-client-urls", url],
      // The native protocol is off unless `flags` enables it.
      ["listen-native-urls", ""],
      ["data-dir", options.dataDir ?? "./portal-data"],
      ["name", options.name ?? "default"],
    ]);
    // Import the server lazily, so that programs that use only the client never load it.
    const [
      { buildServerConfig },
      { startServer },
      { shareServer },
      { checkFlagValue, unknownFlag },
      { flags, isFlagName },
      { withEmbeddedDefaults },
    ] = await Promise.all([
      import("./store/config/server-config.ts"),
      import("./store/server/start-server.ts"),
      import("./store/server/shared-server.ts"),
      import("./store/config/sources/arguments.ts"),
      import("./store/config/flags/flag-table.ts"),
      import("./store/config/embedded-compaction.ts"),
    ]);
    for (const [flag, text] of Object.entries(options.flags ?? {})) {
      if (!isFlagName(flag)) process.emitWarning(unknownFlag(flag).message);
      else if (text !== undefined && text !== null) given.set(flag, String(text));
    }
    const texts = withEmbeddedDefaults(given);
    if (!choosesAccess(options)) refuseWebPages(texts);
    for (const [flag, text] of texts) checkFlagValue(flags[flag], text, `--${flag}`, 2);
    const { config } = buildServerConfig("portal", texts);
    const memory = options.memory === true;
    const start = () =>
      startServer(config, options.log ?? silentLogger, { memory, embedded: true, texts }).catch(
        (error: unknown) => Promise.reject(withReason(withPermissionRemedy(error, config.dataDir))),
      );
    if (memory) return new Portal(await start());
    let portal: Portal | undefined;
    const onSuperseded = () => portal?.client.dropWatches();
    portal = new Portal(await shareServer(config.dataDir, { texts, onSuperseded }, start));
    return portal;
  }

  /**
   * Gives the client's unfinished writes up to 2 s and closes it. It then drains the calls in flight,
   * flushes all data to disk and unlocks the data directory. A member that several starts share keeps
   * running until all of them are closed.
   */
  close(): Promise<void> {
    this.#closing ??= this.client.closeAfterWrites(maxWriteWaitMs).then(() => this.#server.close());
    return this.#closing;
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Returns true if the caller has chosen where the member listens, or which pages may call it. */
function choosesAccess({ listen, flags }: PortalOptions): boolean {
  const given = flags?.cors ?? flags?.["listen-client-urls"] ?? flags?.["listen-client-http-urls"];
  return (listen ?? given ?? undefined) !== undefined;
}

/** Replaces etcd's defaults, which let any web page in a local browser read and write the keys. */
function refuseWebPages(texts: Map<FlagName, string>): void {
  // An empty list would allow every origin. No page can have this one, because its port is 0.
  texts.set("cors", "http://127.0.0.1:0");
  if (texts.has("host-whitelist")) return;
  const advertised = texts.get("advertise-client-urls")?.split(",") ?? [];
  const names = advertised.map((url) => hostOf(splitScheme(url.trim()).rest));
  texts.set("host-whitelist", ["localhost", "127.0.0.1", ...names].join());
}

/** Gives a failed start a `reason`, unless its class already identifies it. */
function withReason(error: unknown): unknown {
  return (error as Error | undefined)?.constructor === StatusError ? toPortalError(error) : error;
}

/** Explains that Node refuses to sync files. A refusal that a flag can lift names its `permission`. */
function withPermissionRemedy(error: unknown, dataDir: string): unknown {
  const { code, permission, message } = (error ?? {}) as Record<string, unknown>;
  if (code !== "ERR_ACCESS_DENIED" || permission) return error;
  const text = `Cannot open ${dataDir}: ${message} Run Node without its permission model, connect to a separate \`portal server\`, or pass memory: true.`;
  return Object.assign(new Error(text, { cause: error }), { code });
}
