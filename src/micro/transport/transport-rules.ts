// The default transports, and the rules for the `listen` and `dial` options. Ignoring certificates
// placed next to `tls` instead of inside it would leave calls unencrypted.

import { hint, Kind } from "../../base/options/option-rules.ts";
import { ComponentRules } from "../component-rules.ts";
import { GrpcTransport } from "./grpc-transport.ts";
import { HttpTransport } from "./http-transport.ts";
import { TcpTransport } from "./tcp-transport.ts";
import type { DialOptions, ListenOptions, Transport } from "./transport.ts";

const kinds = { tls: Kind.any, messageBytesMax: Kind.number };
const inTls = hint("use tls: { ca, cert, key }");
const advice = {
  ca: inTls,
  cert: inTls,
  port: hint('use the separate option address: "host:port"'),
};

const listenRules = new ComponentRules<ListenOptions>(
  "listen",
  { ...kinds, exclusive: Kind.boolean },
  advice,
);
const dialRules = new ComponentRules<DialOptions>(
  "dial",
  { ...kinds, connectTimeoutMs: Kind.timeout },
  advice,
);

/** Validates listen options. Unknown options are kept, because a custom transport may use them. */
export function readListen(options: ListenOptions = {}): ListenOptions {
  return { ...options, ...listenRules.read(options) };
}

/** Validates dial options, and keeps unknown ones like `readListen`. */
export function readDial(options: DialOptions = {}): DialOptions {
  return { ...options, ...dialRules.read(options) };
}

/** Returns new instances of the default transports. Servers listen on the first one. */
export function standardTransports(): readonly [Transport, ...Transport[]] {
  return [new HttpTransport(), new GrpcTransport(), new TcpTransport()];
}
