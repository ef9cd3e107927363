// A member inside this process: the same server as `portal server`, started and stopped by a program.

import { type Logger, silentLogger } from "./base/log/logger.ts";
import { hint, LenientRules } from "./base/options/lenient-rules.ts";
import { Kind } from "./base/options/option-rules.ts";
import { Client } from "./client/client.ts";
import { ConfigError } from "./store/config/config-error.ts";
import type { FlagName } from "./store/config/flags/flag-table.ts";
import type { FlagTexts } from "./store/config/sources/arguments.ts";
import type { RunningServer } from "./store/server/start-server.ts";

export interface PortalOptions {
  /** Where the data lives. Default "./portal-data". */
  readonly dataDir?: string;
  /** Keeps everything in memory, for tests; nothing touches the disk and everything ends with `close`. */
  readonly memory?: boolean;
  /** Address for other processes' clients. Default "127.0.0.1:0", a free port; see `endpoints`. */
  readonly listen?: string;
  /** Name of the member. Default "default". */
  readonly name?: string;
  /** Any flag of `portal server` by its name, for instance `{ "quota-backend-bytes": "8589934592" }`. */
  readonly flags?: Readonly<Partial<Record<FlagName, string>>>;
  /** Receives what the member reports. Default: nothing is written. */
  readonly log?: Logger;
}

const rules = new LenientRules<PortalOptions>(
  "Portal.start",
  {
    dataDir: Kind.text,
    // Nothing but `true` itself gives up the disk.
    memory: Kind.oneOf(true, false),
    listen: Kind.text,
    name: Kind.text,
    flags: Kind.object,
    log: Kind.object,
  },
  { port: hint('give listen: "127.0.0.1:2379"') },
  { createError: (message) => new ConfigError(message) },
);

/**
 * ```ts
 * await using portal = await Portal.start({ memory: true });
 * await portal.client.put("greeting", "hello");
 * ```
 */
export class Portal implements AsyncDisposable {
  /** Where clients of other processes connect: "http://127.0.0.1:40123". */
  readonly endpoints: readonly string[];
  /** Where it speaks the native protocol, if the flag `listen-native-urls` asks for it. */
  readonly nativeEndpoints: readonly string[];
  /** A client of this member; closed with it. */
  readonly client: Client;
  /** Rejects when the member can not go on (its disk failed); else pending for ever. */
  readonly failure: Promise<never>;
  readonly #server: RunningServer;
  #closing: Promise<void> | undefined;

  private constructor(server: RunningServer) {
    this.#server = server;
    this.endpoints = server.clientUrls;
    this.nativeEndpoints = server.nativeUrls.map((url) => url.replace(/^\w+:\/\//, ""));
    this.failure = server.failure;
    this.client = new Client({ endpoints: server.clientUrls });
  }

  /** Resolves when the member serves. Rejects with a ConfigError or StatusError that says what to do. */
  static async start(given: PortalOptions = {}): Promise<Portal> {
    const options = rules.read(given);
    const url = `http://${options.listen ?? "127.0.0.1:0"}`;
    const texts = new Map<FlagName, string>([
      ["listen-client-urls", url],
      ["advertise-client-urls", url],
      // Only when asked for.
      ["listen-native-urls", ""],
      ["data-dir", options.dataDir ?? "./portal-data"],
    ]);
    if (options.name !== undefined) texts.set("name", options.name);
    // Loaded here: who imports the client alone does not wait for the server.
    const [{ buildServerConfig }, { startServer }, { unknownFlag }, { isFlagName }] =
      await Promise.all([
        import("./store/config/server-config.ts"),
        import("./store/server/start-server.ts"),
        import("./store/config/sources/arguments.ts"),
        import("./store/config/flags/flag-table.ts"),
      ]);
    for (const [flag, text] of Object.entries(options.flags ?? {})) {
      if (!isFlagName(flag)) process.emitWarning(unknownFlag(flag).message);
      else if (text !== undefined && text !== null) texts.set(flag, String(text));
    }
    const { config } = buildServerConfig("portal", texts satisfies FlagTexts);
    const server = await startServer(config, options.log ?? silentLogger, {
      memory: options.memory === true,
      embedded: true,
    });
    return new Portal(server);
  }

  /** Ends what is under way, writes everything to disk and lets go of the data directory. */
  close(): Promise<void> {
    this.#closing ??= this.client.close().then(() => this.#server.close());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
