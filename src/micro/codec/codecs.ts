// An immutable table of codecs by content type.

import { Status, StatusError } from "../../base/status.ts";
import { bytesCodec, type Codec, textCodec } from "./codec.ts";
import { jsonCodec } from "./json-codec.ts";
import { createProtoCodec } from "./proto-codec.ts";

/** An immutable table of codecs by content type. */
export class Codecs {
  readonly #byType: ReadonlyMap<string, Codec>;

  /** If two codecs have the same content type, the later one wins. */
  constructor(codecs: Iterable<Codec>) {
    this.#byType = new Map([...codecs].map((codec) => [codec.contentType, codec]));
  }

  /**
   * Returns a new table with `codecs` added. They replace existing codecs of the same content type.
   */
  with(...codecs: readonly Codec[]): Codecs {
    return new Codecs([...this.#byType.values(), ...codecs]);
  }

  /** The content types for which the table has a codec. */
  get contentTypes(): string[] {
    return [...this.#byType.keys()];
  }

  /** Looks up a codec, ignoring case and parameters such as "; charset=utf-8". */
  find(contentType: string): Codec | undefined {
    return this.#byType.get(contentType) ?? this.#byType.get(plainType(contentType));
  }

  /** Like `find`, but throws a StatusError with INVALID_ARGUMENT if there is no such codec. */
  of(contentType: string): Codec {
    const codec = this.find(contentType);
    if (codec !== undefined) return codec;
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      `Unsupported content type ${JSON.stringify(contentType)}: use one of ${this.contentTypes.join(", ")}`,
    );
  }
}

function plainType(contentType: string): string {
  return (contentType.split(";", 1)[0] as string).trim().toLowerCase();
}

/** The codecs that every client and server supports by default. */
export const standardCodecs: Codecs = new Codecs([
  jsonCodec,
  ...["application/protobuf", "application/proto", "application/grpc+proto"].map(createProtoCodec),
  textCodec,
  bytesCodec,
]);
