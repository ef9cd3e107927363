// Defines the flags of `portal agent` that configure the front door.

import { Option } from "commander";
import { UsageError } from "../../base/operation-error.ts";
import { type HostPort, parseAddress } from "../../base/text/address.ts";

export function frontDoorFlags(): Option[] {
  return [
    portOption("http", 80),
    portOption("https", 443),
    new Option("--caddy <program>", "Caddy executable that serves domains (default: caddy)"),
    new Option(
      "--front-door-socket <path>",
      "admin socket of a running Caddy to configure, instead of starting one",
    ).conflicts("caddy"),
    new Option(
      "--front-door-storage <dir>",
      "data directory of the Caddy at --front-door-socket, to share certificates",
    ),
    new Option(
      "--acme-directory <url>",
      "ACME server for certificates (default: Let's Encrypt)",
    ).argParser(matching("acme-directory", /^https?:\/\/[^\s{}]+$/, "a URL")),
    new Option("--acme-ca-file <file>", "CA certificate with which to verify the ACME server"),
    new Option("--acme-email <address>", "contact address for the ACME account").argParser(
      matching("acme-email", /^[^\s{}@]+@[^\s{}@]+$/, "an email address"),
    ),
  ];
}

function portOption(scheme: string, port: number): Option {
  const help = `where domains are served with ${scheme.toUpperCase()} (default: ${port})`;
  return new Option(`--${scheme}-port <[host:]port>`, help).argParser((text): HostPort => {
    const address = parseAddress(/^\d+$/.test(text) ? `:${text}` : text);
    if (typeof address !== "string" && address.port > 0 && /^[\w.:-]*$/.test(address.host))
      return address;
    throw new UsageError(`--${scheme}-port: "${text}" is not a port from 1 to 65535, or host:port`);
  });
}

/** The patterns exclude braces, which Caddy would read as placeholders. */
function matching(flag: string, pattern: RegExp, kind: string) {
  return (text: string): string => {
    if (pattern.test(text)) return text;
    throw new UsageError(`--${flag}: "${text}" is not ${kind}`);
  };
}
