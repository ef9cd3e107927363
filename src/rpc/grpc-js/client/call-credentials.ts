// Call credentials: functions that generate authentication metadata for each call. They can be
// composed.

import type { Untyped } from "../definitions.ts";
import { Metadata } from "../metadata.ts";

/** Identifies the call for which credentials generate metadata. */
export interface CallMetadataOptions {
  /** The method's path, in the form "/package.Service/Method". */
  method_name: string;
  /** The service's URL, in the form `https://host/package.Service`. */
  service_url: string;
}

/** Passes the authentication metadata of one call, or an error, to its callback. */
export type CallMetadataGenerator = (
  options: CallMetadataOptions,
  callback: (error: Error | null, metadata?: Metadata) => void,
) => void;

/** The headers that a client of google-auth-library returns. */
type GoogleHeaders = Record<string, string> | Iterable<[string, string]>;

/** A client from any version of google-auth-library. */
export type OAuth2Client =
  | {
      /** Resolves to the headers that authenticate a request to `url`. */
      getRequestHeaders(url?: string): Promise<GoogleHeaders>;
    }
  | {
      /** The callback form of `getRequestHeaders`, which older clients have. */
      getRequestMetadata(
        url: string,
        callback: (error: Error | null, headers?: GoogleHeaders) => void,
      ): void;
    };

/** Generates the authentication metadata for each call. */
export abstract class CallCredentials {
  /** Creates call credentials that invoke a function for each call's metadata. */
  static createFromMetadataGenerator(generator: CallMetadataGenerator): CallCredentials {
    return new GeneratorCredentials(
      (options) => fromCallback((callback) => generator(options, callback)),
      [generator],
    );
  }

  /** Creates call credentials that take their headers from a client of google-auth-library. */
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

  /** Creates call credentials that add no metadata. */
  static createEmpty(): CallCredentials {
    return new GeneratorCredentials(async () => new Metadata(), []);
  }

  /** This overload cannot be called. It makes the class assignable to that of the real grpc-js. */
  abstract generateMetadata(this: never, ...foreign: Untyped[]): Untyped;
  /** Resolves to the metadata that authenticates one call. */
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
