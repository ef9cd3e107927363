// Test helpers: a member with authentication, and clients that call it with arbitrary
// credentials.

import { createLogger } from "../../../base/log/logger.ts";
import { Channel, type ChannelOptions } from "../../../rpc/grpc/client/channel.ts";
import { createClient } from "../../../rpc/grpc/client/client.ts";
import { Metadata, type MetadataInit } from "../../../rpc/grpc/metadata.ts";
import type { ServiceDefinition } from "../../../rpc/grpc/types.ts";
import type { Permission_Type } from "../../../wire/generated/auth.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import type { FlagName } from "../../config/flags/flag-table.ts";
import { buildServerConfig } from "../../config/server-config.ts";
import { type RunningServer, startServer } from "../start-server.ts";

export type Flags = Partial<Record<FlagName, string>>;

export const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");

/** A client of all services that sends the same metadata with every call. */
export class Caller {
  readonly channel: Channel;
  readonly options: { readonly metadata: Metadata };
  readonly kv;
  readonly auth;
  readonly lease;
  readonly watch;
  readonly maintenance;
  readonly cluster;

  constructor(url: string, metadata: MetadataInit, options: ChannelOptions) {
    const target = url.replace(/^https?:\/\//, "");
    this.channel = new Channel(target, options);
    this.options = { metadata: new Metadata(metadata) };
    this.kv = this.client(rpc.KVDefinition);
    this.auth = this.client(rpc.AuthDefinition);
    this.lease = this.client(rpc.LeaseDefinition);
    this.watch = this.client(rpc.WatchDefinition);
    this.maintenance = this.client(rpc.MaintenanceDefinition);
    this.cluster = this.client(rpc.ClusterDefinition);
  }

  client<Service extends ServiceDefinition>(service: Service) {
    return createClient(service, this.channel);
  }

  /** Runs a call and returns "ok" or its error message. */
  outcome(
    call: (this: this, options: { readonly metadata: Metadata }) => Promise<unknown>,
  ): Promise<string> {
    return call.call(this, this.options).then(
      () => "ok",
      (error: Error) => error.message.replace(/^etcdserver: /, ""),
    );
  }

  put(key: string, more: object = {}): Promise<string> {
    const request = rpc.PutRequest.fromPartial({ key: bytes(key), value: bytes("1"), ...more });
    return this.outcome((options) => this.kv.put(request, options));
  }

  get(key: string, rangeEnd = "", more: object = {}): Promise<string> {
    const range = { key: bytes(key), rangeEnd: bytes(rangeEnd), ...more };
    return this.outcome((options) => this.kv.range(range, options));
  }

  delete(key: string, rangeEnd = "", more: object = {}): Promise<string> {
    const range = { key: bytes(key), rangeEnd: bytes(rangeEnd), ...more };
    return this.outcome((options) => this.kv.deleteRange(range, options));
  }

  async logIn(name: string, password: string): Promise<string> {
    return (await this.auth.authenticate({ name, password }, this.options)).token;
  }

  /** Creates a watch and returns "ok", or the reason why it was canceled. */
  async watchOnce(key: string, rangeEnd = ""): Promise<string> {
    const stream = this.watch.watch(this.options);
    const value = { key: bytes(key), rangeEnd: bytes(rangeEnd) };
    await stream.write({ requestUnion: { $case: "createRequest", value } });
    try {
      for await (const answer of stream) return answer.canceled ? answer.cancelReason : "ok";
      return "ended";
    } catch (error) {
      return (error as Error).message;
    } finally {
      stream.cancel();
    }
  }
}

export class AuthFixture {
  readonly server: RunningServer;
  readonly url: string;
  /** The member's log lines. */
  readonly lines: string[];
  readonly #callers: Caller[] = [];

  private constructor(server: RunningServer, lines: string[]) {
    this.server = server;
    const { clientUrls } = server;
    this.url = clientUrls.find((url) => url.startsWith("https:")) ?? (clientUrls[0] as string);
    this.lines = lines;
  }

  static async start(flags: Flags = {}): Promise<AuthFixture> {
    const lines: string[] = [];
    const usual: Flags = { "listen-client-urls": "http://127.0.0.1:0", "bcrypt-cost": "4" };
    const texts = new Map(Object.entries({ ...usual, ...flags }) as [FlagName, string][]);
    const write = (line: string): void => void lines.push(line);
    const log = createLogger({ level: "debug", format: "json", write, now: () => 0 });
    const { config } = buildServerConfig("portal", texts);
    const memory = flags["data-dir"] === undefined;
    const server = await startServer(config, log, { memory, embedded: true });
    return new AuthFixture(server, lines);
  }

  caller(metadata: MetadataInit = {}, options: ChannelOptions = {}): Caller {
    const caller = new Caller(this.url, metadata, options);
    this.#callers.push(caller);
    return caller;
  }

  /**
   * Creates root with password "r" and enables authentication. Resolves to a caller logged in as
   * root.
   */
  async enable(): Promise<Caller> {
    const anyone = this.caller();
    await addUser(anyone, "root", "r", ["root"]);
    await anyone.auth.authEnable({});
    return this.user("root", "r");
  }

  async user(name: string, password: string): Promise<Caller> {
    return this.caller({ token: await this.caller().logIn(name, password) });
  }

  async close(): Promise<void> {
    for (const { channel } of this.#callers) channel.close();
    await this.server.close();
  }
}

export async function addUser(
  admin: Caller,
  name: string,
  password: string,
  roles: readonly string[] = [],
): Promise<void> {
  const { auth, options } = admin;
  await auth.userAdd({ name, password, options: { noPassword: false } }, options);
  for (const role of roles) await auth.userGrantRole({ user: name, role }, options);
}

/** Creates a role with the given permissions. */
export async function addRole(
  admin: Caller,
  name: string,
  permissions: readonly (readonly [type: Permission_Type, key: string, rangeEnd: string])[],
): Promise<void> {
  const { auth, options } = admin;
  await auth.roleAdd({ name }, options);
  for (const [permType, key, rangeEnd] of permissions) {
    const perm = { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) };
    await auth.roleGrantPermission({ name, perm }, options);
  }
}
