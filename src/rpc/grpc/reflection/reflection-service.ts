// Server reflection (v1 and v1alpha), which describes a server's services and messages to tools
// such as grpcurl. Any client that can reach the server can query it, so do not register it if the
// API is confidential.

import { Kind } from "../../../base/options/option-rules.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import { grpcDescriptors } from "../../../wire/generated/grpc-descriptors.ts";
import {
  ServerReflectionDefinition,
  type ServerReflectionRequest,
  type ServerReflectionResponse,
} from "../../../wire/generated/reflection.ts";
import { grpcOptionRules } from "../option-kinds.ts";
import type { GrpcServer } from "../server/server.ts";
import type { ServiceHandlers } from "../server-types.ts";
import type { DescriptorPool } from "./descriptor-pool.ts";

/** Supplies the descriptors that a `ReflectionService` cannot get from the services. */
export interface ReflectionOptions {
  /**
   * Serialized descriptor sets, as written by `buf build -o FILE` or `protoc --include_imports
   * --descriptor_set_out=FILE`. They are needed for services whose generated code has no
   * descriptors, such as code from ts-proto.
   */
  readonly descriptors?: Uint8Array | readonly Uint8Array[];
}

const descriptorSet = { wanted: "the bytes of a FileDescriptorSet", accepts: ArrayBuffer.isView };
const optionRules = grpcOptionRules<ReflectionOptions>("ReflectionService", {
  descriptors: Kind.either(descriptorSet, Kind.listOf(descriptorSet)),
});

type ReflectionResponse = NonNullable<ServerReflectionResponse["messageResponse"]>;

const v1alphaDefinition = {
  ...ServerReflectionDefinition,
  fullName: "grpc.reflection.v1alpha.ServerReflection",
} as const;

/** The reflection service, which describes a server's API to tools such as grpcurl. */
export class ReflectionService {
  readonly #options: ReflectionOptions;
  /**
   * The services and file lists already added to the pool. Several services may share one file
   * list.
   */
  readonly #known = new Set<object>();
  #server: GrpcServer | undefined;
  #pool: Promise<DescriptorPool> | undefined;

  constructor(options: ReflectionOptions = {}) {
    this.#options = optionRules.read(options);
  }

  /** Adds the reflection service to a server. It also describes services that are added later. */
  register(server: GrpcServer): void {
    this.#server = server;
    const handlers: ServiceHandlers<typeof ServerReflectionDefinition> = {
      serverReflectionInfo: (requests) => this.#answerAll(requests),
    };
    server.addService(ServerReflectionDefinition, handlers);
    server.addService<typeof v1alphaDefinition>(v1alphaDefinition, handlers);
  }

  async *#answerAll(requests: AsyncIterable<ServerReflectionRequest>) {
    /** Names of the files already sent on this stream. */
    const sent = new Set<string>();
    for await (const request of requests) {
      const pool = await this.#currentPool();
      const messageResponse = this.#answer(pool, request, sent);
      yield { validHost: request.host, originalRequest: request, messageResponse };
    }
  }

  /**
   * Returns the pool with all current services in it. The pool is built on the first request,
   * because most servers never receive one.
   */
  async #currentPool(): Promise<DescriptorPool> {
    this.#pool ??= this.#makePool();
    const pool = await this.#pool;
    for (const service of this.#server?.services() ?? []) {
      if (this.#known.has(service)) continue;
      this.#known.add(service);
      const files = service.files?.() ?? [];
      if (!this.#known.has(files)) pool.addAll(files);
      this.#known.add(files);
    }
    return pool;
  }

  async #makePool(): Promise<DescriptorPool> {
    const { DescriptorPool } = await import("./descriptor-pool.ts");
    const pool = new DescriptorPool();
    const { descriptors = [] } = this.#options;
    for (const set of [descriptors].flat()) {
      pool.addSet(set);
    }
    pool.addSet(Buffer.from(grpcDescriptors, "base64"));
    return pool;
  }

  #answer(
    pool: DescriptorPool,
    request: ServerReflectionRequest,
    sent: Set<string>,
  ): ReflectionResponse {
    const query = request.messageRequest;
    switch (query?.$case) {
      case "listServices": {
        const names = this.#server?.serviceNames() ?? [];
        const service = [...names].sort().map((name) => ({ name }));
        return { $case: "listServicesResponse", value: { service } };
      }
      case "fileByFilename": {
        const file = pool.fileOf(query.value);
        return this.#files(pool, file, sent, `file ${query.value}`);
      }
      case "fileContainingSymbol": {
        const file = pool.fileWith(query.value);
        return this.#files(pool, file, sent, `symbol ${query.value}`);
      }
      case "fileContainingExtension": {
        const { containingType, extensionNumber } = query.value;
        const file = pool.fileWithExtension(containingType, extensionNumber);
        return this.#files(pool, file, sent, `extension ${extensionNumber} of ${containingType}`);
      }
      case "allExtensionNumbersOfType": {
        const extensionNumber = pool.extensionsOf(query.value);
        if (extensionNumber === undefined) return notFound(`message ${query.value}`);
        const value = { baseTypeName: query.value, extensionNumber: [...extensionNumber] };
        return { $case: "allExtensionNumbersResponse", value };
      }
      default:
        return failure(
          Status.INVALID_ARGUMENT,
          "the reflection request is empty or of an unsupported kind",
        );
    }
  }

  #files(
    pool: DescriptorPool,
    file: ReturnType<DescriptorPool["fileOf"]>,
    sent: Set<string>,
    subject: string,
  ): ReflectionResponse {
    if (file === undefined) return notFound(subject);
    const fileDescriptorProto = pool.encodeWithImports(file, sent);
    return { $case: "fileDescriptorResponse", value: { fileDescriptorProto } };
  }
}

function notFound(subject: string): ReflectionResponse {
  return failure(Status.NOT_FOUND, `the server has no descriptor for ${subject}`);
}

function failure(errorCode: StatusCode, errorMessage: string): ReflectionResponse {
  return { $case: "errorResponse", value: { errorCode, errorMessage } };
}
