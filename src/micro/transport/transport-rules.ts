// What `listen` and `dial` may hold. Certificates that stand beside `tls` instead of in it would leave calls unencrypted.

import { hint } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { PartRules } from "../part-rules.ts";
import type { DialOptions, ListenOptions } from "./transport.ts";

const kinds = { tls: Kind.any, messageBytesMax: Kind.number };
const inTls = hint("give tls: { ca, cert, key }");
const advice = { ca: inTls, cert: inTls, port: hint('give address: "host:port" beside it') };

const listenRules = new PartRules<ListenOptions>(
  "listen",
  { ...kinds, exclusive: Kind.boolean },
  advice,
);
const dialRules = new PartRules<DialOptions>(
  "dial",
  { ...kinds, connectTimeoutMs: Kind.timeout },
  advice,
);

/** Unknown names stay: a transport of the program may know them. */
export function readListen(given: ListenOptions = {}): ListenOptions {
  return { ...given, ...listenRules.read(given) };
}

/** As `readListen`. */
export function readDial(given: DialOptions = {}): DialOptions {
  return { ...given, ...dialRules.read(given) };
}
