// What a service offers: its name, and for each endpoint the messages that go in and out. A contract is made once, from
// schemas or from a protobuf service, and shared by the service and its callers, whose types follow from it.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { Kind } from "../../base/options/option-rules.ts";
import type {
  MessageInit,
  MessageOf,
  MethodDefinition,
  MethodKind,
  ServiceDefinition,
} from "../../rpc/grpc/types.ts";
import type { ProtoType } from "../codec/codec.ts";
import { PartRules } from "../part-rules.ts";
import { checkSchema } from "./check-message.ts";

/** How an endpoint is described by schemas of zod, valibot or any library that follows Standard Schema. */
export interface EndpointSpec {
  /** Left out: the endpoint takes nothing. */
  readonly request?: StandardSchemaV1;
  /** Left out: it answers nothing. */
  readonly response?: StandardSchemaV1;
  /** Who sends any number of messages instead of one. */
  readonly stream?: "request" | "response" | "both";
  /** Doing it twice is the same as doing it once: a call whose outcome is unknown is tried again. Default false. */
  readonly idempotent?: boolean;
}

/** The types of one endpoint. Who receives a message checks it, so the two ends may see different types. */
export interface EndpointTypes {
  readonly kind: MethodKind;
  /** What callers send, and what the handler gets of it. */
  readonly sent: unknown;
  readonly received: unknown;
  /** What the handler returns, and what callers get of it. */
  readonly returned: unknown;
  readonly result: unknown;
}

/** One endpoint, as clients and servers work with it. */
export interface Endpoint {
  readonly service: string;
  /** As it is called on the wire. */
  readonly name: string;
  readonly kind: MethodKind;
  readonly idempotent: boolean;
  /** Callers write their messages so; a server takes what it knows. */
  readonly contentType: string;
  readonly request?: StandardSchemaV1 | undefined;
  readonly response?: StandardSchemaV1 | undefined;
  readonly requestType?: ProtoType;
  readonly responseType?: ProtoType;
}

export type TypesByEndpoint = Readonly<Record<string, EndpointTypes>>;

export interface Contract<Types extends TypesByEndpoint = TypesByEndpoint> {
  readonly name: string;
  readonly endpoints: { readonly [Name in keyof Types]: Endpoint };
  /** Never there; carries the types. */
  readonly types?: Types;
}

export type KindOf<Spec extends EndpointSpec> = Spec["stream"] extends "request"
  ? "client-stream"
  : Spec["stream"] extends "response"
    ? "server-stream"
    : Spec["stream"] extends "both"
      ? "bidi"
      : "unary";

export type InputOf<Schema> = Schema extends StandardSchemaV1
  ? StandardSchemaV1.InferInput<Schema>
  : undefined;
export type OutputOf<Schema> = Schema extends StandardSchemaV1
  ? StandardSchemaV1.InferOutput<Schema>
  : undefined;

export type TypesOfSpecs<Specs extends Readonly<Record<string, EndpointSpec>>> = {
  readonly [Name in keyof Specs]: {
    readonly kind: KindOf<Specs[Name]>;
    readonly sent: InputOf<Specs[Name]["request"]>;
    readonly received: OutputOf<Specs[Name]["request"]>;
    readonly returned: InputOf<Specs[Name]["response"]>;
    readonly result: OutputOf<Specs[Name]["response"]>;
  };
};

export type KindOfMethod<Method extends MethodDefinition> = Method["requestStream"] extends true
  ? Method["responseStream"] extends true
    ? "bidi"
    : "client-stream"
  : Method["responseStream"] extends true
    ? "server-stream"
    : "unary";

export type TypesOfDefinition<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service["methods"]]: {
    readonly kind: KindOfMethod<Service["methods"][Name]>;
    readonly sent: MessageInit<Service["methods"][Name]["requestType"]>;
    readonly received: MessageOf<Service["methods"][Name]["requestType"]>;
    readonly returned: MessageInit<Service["methods"][Name]["responseType"]>;
    readonly result: MessageOf<Service["methods"][Name]["responseType"]>;
  };
};

/**
 * ```ts
 * const greeter = defineService("greeter", {
 *   hello: { request: z.object({ name: z.string() }), response: z.object({ text: z.string() }) },
 * });
 * ```
 * Or from what code generation writes for a protobuf service: `defineService(GreeterDefinition)`.
 */
export function defineService<const Specs extends Readonly<Record<string, EndpointSpec>>>(
  name: string,
  endpoints: Specs,
): Contract<TypesOfSpecs<Specs>>;
export function defineService<Service extends ServiceDefinition>(
  definition: Service,
): Contract<TypesOfDefinition<Service>>;
export function defineService(
  source: string | ServiceDefinition,
  specs: Readonly<Record<string, EndpointSpec>> = {},
): Contract {
  const name = typeof source === "string" ? source : source.fullName;
  checkName("service", name);
  const endpoints: Record<string, Endpoint> = {};
  if (typeof source === "string") {
    for (const [key, spec] of Object.entries(specs)) endpoints[key] = fromSpec(name, key, spec);
  } else {
    for (const [key, method] of Object.entries(source.methods)) {
      endpoints[key] = fromMethod(name, method);
    }
  }
  // An object with `then` would be taken for a promise where it is awaited.
  if (Object.hasOwn(endpoints, "then")) throw new TypeError('An endpoint can not be named "then"');
  return { name, endpoints };
}

const specRules = new PartRules<EndpointSpec>("an endpoint", {
  request: Kind.any,
  response: Kind.any,
  stream: Kind.any,
  idempotent: Kind.any,
});

function fromSpec(service: string, name: string, spec: EndpointSpec): Endpoint {
  checkName("endpoint", name);
  const kinds = { request: "client-stream", response: "server-stream", both: "bidi" } as const;
  if (spec.stream !== undefined && !Object.hasOwn(kinds, spec.stream)) {
    throw new TypeError(`The stream of ${service}/${name} must be "request", "response" or "both"`);
  }
  checkSchema(`The request of ${service}/${name}`, spec.request);
  checkSchema(`The response of ${service}/${name}`, spec.response);
  const stranger = ["input", "output", "~standard"].find((key) => key in spec);
  if (stranger !== undefined && !spec.request && !spec.response) {
    throw new TypeError(`${service}/${name} would drop its messages: give { request, response }`);
  }
  // Under a misspelt name a schema would be missing, and its messages with it.
  if (!spec.request || !spec.response) specRules.read({ ...spec });
  return {
    service,
    name,
    kind: spec.stream === undefined ? "unary" : kinds[spec.stream],
    idempotent: spec.idempotent ?? false,
    contentType: "application/json",
    request: spec.request,
    response: spec.response,
  };
}

function fromMethod(service: string, method: MethodDefinition): Endpoint {
  const { requestStream, responseStream } = method;
  const streaming = responseStream ? "server-stream" : "unary";
  return {
    service,
    name: method.name,
    kind: requestStream ? (responseStream ? "bidi" : "client-stream") : streaming,
    idempotent: false,
    contentType: "application/protobuf",
    requestType: method.requestType,
    responseType: method.responseType,
  };
}

/** Names are parts of keys, paths and header lines. */
function checkName(what: string, name: string): void {
  if (/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$/.test(name)) return;
  throw new TypeError(`"${name}" can not name ${what === "service" ? "a" : "an"} ${what}: \
use up to 128 letters, digits, ".", "_" and "-"`);
}
