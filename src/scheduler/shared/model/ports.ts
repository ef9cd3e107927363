// The fields of a specification that concern ports and addresses, and the rules that follow from
// them: which ports an instance gets, which variables hold them, and where `${PORT}` is replaced.

import { z } from "zod";
import { formatAddress } from "../../../base/text/address.ts";
import { domainsOf, type Site } from "./site.ts";

const portName = z
  .string()
  .regex(/^[a-z][a-z0-9-]{0,31}$/, "use up to 32 lowercase letters, digits and '-', such as http");

export const portsSchema = z.array(portName).min(1).max(16);

export const exposeSchema = z.strictObject({
  port: z.number().int().min(1).max(65_535).describe("The port on which every agent listens."),
  host: z
    .string()
    .refine((host) => z.ipv4().or(z.ipv6()).safeParse(host).success, {
      error: "must be an IP address, such as 0.0.0.0 for all interfaces",
    })
    .optional()
    .describe(
      "The IP address to listen on. `0.0.0.0` also accepts clients on other machines. Default: `127.0.0.1`.",
    ),
  to: portName
    .optional()
    .describe("The name in `ports` to which connections are forwarded. Default: the first port."),
});

const publishTargets = ["grpc", "registry", "traefik"] as const;

export const publishSchema = z.strictObject({
  to: z
    .array(z.enum(publishTargets))
    .min(1)
    .max(publishTargets.length)
    .describe(
      "The formats to write, which are those of etcd's gRPC resolver, the service toolkit's registry and Traefik's etcd provider.",
    ),
  name: z
    .string()
    .max(255)
    .regex(/^[\w.-]+(?:\/[\w.-]+)*$/, "use letters, digits, '.', '-', '_' and inner '/'")
    .optional()
    .describe("The service name that clients look up. Default: the worker's name."),
  port: portName
    .optional()
    .describe("The name in `ports` whose address is published. Default: the first port."),
  metadata: z
    .record(z.string().min(1).max(63), z.string().max(255))
    .optional()
    .describe("Values that accompany each instance's address in `grpc` and `registry`."),
});

export interface PortFields {
  readonly ports?: readonly string[] | undefined;
  readonly expose?: z.output<typeof exposeSchema> | undefined;
  readonly site?: Site | undefined;
  readonly publish?: z.output<typeof publishSchema> | undefined;
}

/** The ports of one instance, by name. The first one is its main port. */
export type Ports = Readonly<Record<string, number>>;

export const loopback = "127.0.0.1";

/** Returns the names of the ports to assign. A worker that receives traffic has at least one. */
export function portNames({ ports, expose, site, publish }: PortFields): readonly string[] {
  return ports ?? (expose || site || publish ? ["http"] : []);
}

/** Returns the name of the port that receives the worker's traffic, if it receives any. */
export function trafficPort(spec: PortFields): string | undefined {
  if (spec.expose || spec.site) return spec.expose?.to ?? portNames(spec)[0];
  return spec.publish && (spec.publish.port ?? portNames(spec)[0]);
}

/** Returns the stable address as "host:port", or else the URL of the first domain. */
export function stableAddress({ expose, site }: PortFields): string | undefined {
  return expose ? formatAddress(expose.host ?? loopback, expose.port) : domainsOf(site)[0]?.address;
}

/** Returns the variable that holds a port, such as PORT_ADMIN for "admin". */
function portVariable(name: string): string {
  return `PORT_${name.toUpperCase().replaceAll("-", "_")}`;
}

export function portVariables(ports: Ports): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [name, port] of Object.entries(ports)) {
    variables.PORT ??= String(port);
    variables[portVariable(name)] = String(port);
  }
  return variables;
}

const placeholder = /\$\{(PORT(?:_\w+)?|PORTAL_SLOT)\}/g;

/** Replaces `${PORT}`, `${PORT_NAME}` and `${PORTAL_SLOT}`, unless `variables` lacks them. */
export function expandPorts(text: string, variables: Readonly<Record<string, string>>): string {
  return text.replace(placeholder, (whole, name: string) => variables[name] ?? whole);
}

/** Lists the variables that the address of an HTTP, TCP or gRPC probe refers to. */
export function probeVariables(probe: Readonly<Record<string, unknown>>): string[] {
  const text =
    typeof probe.http === "string" ? probeUrl(probe.http) : String(probe.tcp ?? probe.grpc);
  return [...text.matchAll(placeholder)].map(([, name = ""]) => name);
}

/** Returns the URL of an HTTP probe. A path alone addresses the instance's main port. */
export function probeUrl(text: string): string {
  return text.startsWith("/") ? `http://${loopback}:\${PORT}${text}` : text;
}

/** Whether an HTTP probe is a URL once its placeholders are replaced. */
export function isProbeUrl(text: string): boolean {
  return URL.canParse(probeUrl(text).replace(placeholder, "1"));
}
