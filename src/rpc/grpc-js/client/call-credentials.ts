// Call credentials: functions that generate authentication metadata for each call. They can be
// composed.

import type { Untyped } from "../definitions.ts";
import { Metadata } from "../metadata.ts";

export interface CallMetadataOptions {
  method_name: string;
  service_url: string;
}

export type CallMetadataGenerator = (
  options: CallMetadataOptions,
  callback: (error: Error | null, metadata?: Metadata) => void,
) => void;

type GoogleHeaders = Record<string, string> | Iterable<[string, string]>;

/** A client from any version of google-auth-library. */
export type OAuth2Client =
  | { getRequestHeaders(url?: string): Promise<GoogleHeaders> }
  | {
      getRequestMetadata(
        url: string,
        callback: (error: Error | null, headers?: GoogleHeaders) => void,
      ): void;
    };

/** Generates the authentication metadata for each call. */
export abstract class CallCredentials {
  static createFromMetadataGenerator(generator: CallMetadataGenerator): CallCredentials {
    return new GeneratorCredentials(
      (options) => fromCallback((callback) => generator(options, callback)),
      [generator],
    );
  }

  static createFromGoogleCredential(client: OAuth2Client): CallCredentials {
    return new GeneratorCredentials(
      async ({ service_url: url }) => {
        const headers = await ("getRequestHeaders" in client
          ? client.getRequestHeaders(url)
          : fromCallback<GoogleHeaders>((callback) => client.getRequestMetadata(url, callback)));
        const metadata = new Metadata();
        for (const [name, value] of Symbol.iterator in headers ? headers : Object.entries(headers))
          metadata.add(name, value);
        return metadata;
      },
      [client],
    );
  }

  static createEmpty(): CallCredentials {
    return new GeneratorCredentials(async () => new Metadata(), []);
  }

  /** This overload cannot be called. It makes the class assignable to that of the real grpc-js. */
  abstract generateMetadata(this: never, ...foreign: Untyped[]): Untyped;
  abstract generateMetadata(options: CallMetadataOptions): Promise<Metadata>;

  /** Returns credentials that generate the metadata of both `this` and `other`. */
  compose(other: CallCredentials): CallCredentials {
    return new GeneratorCredentials(
      async (options) => {
        const parts = await Promise.all([this, other].map((one) => one.generateMetadata(options)));
        const metadata = new Metadata();
        for (const part of parts) metadata.merge(part);
        return metadata;
      },
      [...sourcesOf(this), ...sourcesOf(other)],
    );
  }

  /** Returns whether both credentials generate their metadata from the same sources. */
  _equals(other: CallCredentials): boolean {
    const [ours, theirs] = [sourcesOf(this), sourcesOf(other)];
    return ours.length === theirs.length && ours.every((source, at) => source === theirs[at]);
  }
}

/** Returns true if the credentials are known to generate nothing, so that calls can skip them. */
export function isEmpty(credentials: CallCredentials): boolean {
  return sourcesOf(credentials).length === 0;
}

function sourcesOf(credentials: CallCredentials): readonly unknown[] {
  return credentials instanceof GeneratorCredentials ? credentials.sources : [credentials];
}

type Generate = (options: CallMetadataOptions) => Promise<Metadata>;

class GeneratorCredentials extends CallCredentials {
  readonly generateMetadata: Generate;
  readonly sources: readonly unknown[];

  constructor(generate: Generate, sources: readonly unknown[]) {
    super();
    this.sources = sources;
    this.generateMetadata = generate;
  }
}

function fromCallback<Result>(
  generate: (callback: (error: Error | null, result?: Result) => void) => void,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    generate((error, result) =>
      result ? resolve(result) : reject(error ?? new Error("the generator returned no metadata")),
    );
  });
}
