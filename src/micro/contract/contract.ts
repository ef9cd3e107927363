// A contract describes a service: its name, and the request and response of each endpoint. It is
// defined once, from schemas or a protobuf service. The service and its callers share it and derive
// their types from it.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { checkSchema } from "../../base/options/check-message.ts";
import { Kind } from "../../base/options/option-rules.ts";
import type {
  MessageInit,
  MessageOf,
  MethodDefinition,
  MethodKind,
  ServiceDefinition,
} from "../../rpc/grpc/types.ts";
import type { ProtoType } from "../codec/codec.ts";
import { ComponentRules } from "../component-rules.ts";

/** Describes an endpoint with schemas from zod, valibot or any other Standard Schema library. */
export interface EndpointSpec {
  /** The schema of the request. Omit it if the endpoint takes no request. */
  readonly request?: StandardSchemaV1;
  /** The schema of the response. Omit it if the endpoint returns nothing. */
  readonly response?: StandardSchemaV1;
  /** The direction that carries a stream of messages instead of a single one. */
  readonly stream?: "request" | "response" | "both";
  /**
   * Whether executing a call twice has the same effect as executing it once. If so, a call with an
   * unknown outcome is retried. Default false.
   */
  readonly idempotent?: boolean;
}

/**
 * The message types of one endpoint. The receiver's schema may transform a message, so the two
 * sides can see different types.
 */
export interface EndpointTypes {
  /** Whether the requests, the responses, both or neither are streamed. */
  readonly kind: MethodKind;
  /** The request as the caller sends it. The handler gets it as `received`. */
  readonly sent: unknown;
  /** The request as the handler gets it. */
  readonly received: unknown;
  /** The response as the handler returns it. The caller gets it as `result`. */
  readonly returned: unknown;
  /** The response as the caller gets it. */
  readonly result: unknown;
}

/** The run-time description of an endpoint, used by clients and servers. */
export interface Endpoint {
  /** The name of the service that has this endpoint. */
  readonly service: string;
  /** The endpoint's name on the wire. */
  readonly name: string;
  /** Whether the requests, the responses, both or neither are streamed. */
  readonly kind: MethodKind;
  /** True if a call with an unknown outcome may be retried. */
  readonly idempotent: boolean;
  /** The content type that clients send. A server accepts any type that it has a codec for. */
  readonly contentType: string;
  /** The schema that validates requests, if the contract has one. */
  readonly request?: StandardSchemaV1 | undefined;
  /** The schema that validates responses, if the contract has one. */
  readonly response?: StandardSchemaV1 | undefined;
  /** The codec of requests, if the contract comes from a protobuf service. */
  readonly requestType?: ProtoType;
  /** The codec of responses, if the contract comes from a protobuf service. */
  readonly responseType?: ProtoType;
}

/** The message types of a contract, keyed by endpoint name. */
export type TypesByEndpoint = Readonly<Record<string, EndpointTypes>>;

/**
 * A service's name and endpoints, created with `defineService`. The service and its callers share
 * it and derive their types from it.
 */
export interface Contract<Types extends TypesByEndpoint = TypesByEndpoint> {
  /** The name under which the service is registered and called. */
  readonly name: string;
  /** The endpoints, keyed by the names of their handlers and client methods. */
  readonly endpoints: { readonly [Name in keyof Types]: Endpoint };
  /** Carries the types at compile time. It is never set. */
  readonly types?: Types;
}

/** Derives the kind of an endpoint from its `stream` property. */
export type KindOf<Spec extends EndpointSpec> = Spec["stream"] extends "request"
  ? "client-stream"
  : Spec["stream"] extends "response"
    ? "server-stream"
    : Spec["stream"] extends "both"
      ? "bidi"
      : "unary";

/** The type that a schema accepts, or undefined without a schema. */
export type InputOf<Schema> = Schema extends StandardSchemaV1
  ? StandardSchemaV1.InferInput<Schema>
  : undefined;
/** The type that a schema produces, or undefined without a schema. */
export type OutputOf<Schema> = Schema extends StandardSchemaV1
  ? StandardSchemaV1.InferOutput<Schema>
  : undefined;

/** Derives the message types of a contract from its schemas. */
export type TypesOfSpecs<Specs extends Readonly<Record<string, EndpointSpec>>> = {
  readonly [Name in keyof Specs]: {
    /** Whether the requests, the responses, both or neither are streamed. */
    readonly kind: KindOf<Specs[Name]>;
    /** The request as the caller sends it. */
    readonly sent: InputOf<Specs[Name]["request"]>;
    /** The request as the handler gets it. */
    readonly received: OutputOf<Specs[Name]["request"]>;
    /** The response as the handler returns it. */
    readonly returned: InputOf<Specs[Name]["response"]>;
    /** The response as the caller gets it. */
    readonly result: OutputOf<Specs[Name]["response"]>;
  };
};

/** Derives the kind of an endpoint from a protobuf method. */
export type KindOfMethod<Method extends MethodDefinition> = Method["requestStream"] extends true
  ? Method["responseStream"] extends true
    ? "bidi"
    : "client-stream"
  : Method["responseStream"] extends true
    ? "server-stream"
    : "unary";

/** Derives the message types of a contract from a protobuf service. */
export type TypesOfDefinition<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service["methods"]]: {
    /** Whether the requests, the responses, both or neither are streamed. */
    readonly kind: KindOfMethod<Service["methods"][Name]>;
    /** The request as the caller sends it. */
    readonly sent: MessageInit<Service["methods"][Name]["requestType"]>;
    /** The request as the handler gets it. */
    readonly received: MessageOf<Service["methods"][Name]["requestType"]>;
    /** The response as the handler returns it. */
    readonly returned: MessageInit<Service["methods"][Name]["responseType"]>;
    /** The response as the caller gets it. */
    readonly result: MessageOf<Service["methods"][Name]["responseType"]>;
  };
};

/**
 * Defines a service's contract.
 *
 * ```ts
 * const greeter = defineService("greeter", {
 *   hello: { request: z.object({ name: z.string() }), response: z.object({ text: z.string() }) },
 * });
 * ```
 *
 * For a protobuf service, pass its generated definition: `defineService(GreeterDefinition)`.
 */
export function defineService<const Specs extends Readonly<Record<string, EndpointSpec>>>(
  name: string,
  endpoints: Specs,
): Contract<TypesOfSpecs<Specs>>;
/** Defines a contract from a generated protobuf service, under that service's full name. */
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
  // `await` would treat a client with a `then` method as a promise.
  if (Object.hasOwn(endpoints, "then")) throw new TypeError('An endpoint cannot be named "then"');
  return { name, endpoints };
}

const specRules = new ComponentRules<EndpointSpec>("an endpoint", {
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
  const foreignKey = ["input", "output", "~standard"].find((key) => key in spec);
  if (foreignKey !== undefined && !spec.request && !spec.response) {
    throw new TypeError(
      `${service}/${name} has no request or response schema and would drop its messages: pass { request, response }`,
    );
  }
  // A missing schema may be a misspelled option, which would silently drop the messages.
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

/** Restricts names to characters that are safe in keys, URL paths and headers. */
function checkName(what: string, name: string): void {
  if (/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$/.test(name)) return;
  throw new TypeError(
    `"${name}" is not a valid ${what} name: use up to 128 letters, digits, ".", "_" and "-"`,
  );
}

/** A name with an optional schema for its messages. */
export interface Topic<Value = unknown> {
  /** The name that publishers and consumers share, such as "user.created". */
  readonly name: string;
  /** The schema that receivers validate messages against. */
  readonly schema?: StandardSchemaV1<unknown, Value>;
}

/**
 * Defines a typed topic, for example `defineTopic("user.created", z.object({ id: z.string() }))`.
 */
export function defineTopic<Schema extends StandardSchemaV1>(
  name: string,
  schema: Schema,
): Topic<StandardSchemaV1.InferOutput<Schema>> {
  checkSchema(`The schema of ${name}`, schema);
  return {
    name,
    schema: schema as StandardSchemaV1<unknown, StandardSchemaV1.InferOutput<Schema>>,
  };
}
