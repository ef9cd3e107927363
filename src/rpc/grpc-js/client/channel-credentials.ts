// Channel credentials, which secure a channel's connections and may add call credentials to every
// call. As in grpc-js, each kind supplies a connector that performs the handshake. Applications
// extend the class to supply their own.

import type { Socket } from "node:net";
import type { ConnectionOptions, PeerCertificate, SecureContext } from "node:tls";
import { nodeTls } from "../../../io/node-modules.ts";
import type { ChannelOptions } from "../options.ts";
import type { GrpcUri } from "../target-uri.ts";
import { tlsDefaults } from "../tls-defaults.ts";
import { CallCredentials } from "./call-credentials.ts";
import { type SecureConnector, startTls } from "./handshake.ts";

/** Controls how a client verifies the server's certificate. */
export interface VerifyOptions {
  /** Replaces the default host name check. Return an error to reject the server. */
  checkServerIdentity?: (hostname: string, certificate: PeerCertificate) => Error | undefined;
  /** Whether to refuse a peer whose certificate fails verification. Default true. */
  rejectUnauthorized?: boolean;
}

/** Defines whether and how a channel uses TLS. */
export abstract class ChannelCredentials {
  /** The TLS options, if the credentials come from `createSsl` or `createFromSecureContext`. */
  declare readonly tls?: ConnectionOptions | undefined;
  /** The call credentials, if the credentials come from `compose`. */
  declare readonly callCredentials?: CallCredentials | undefined;

  /** Creates credentials for connections without TLS. */
  static createInsecure(): ChannelCredentials {
    return new InsecureCredentials();
  }

  /**
   * Creates TLS credentials from PEM data. Without root certificates, the default authorities are
   * trusted. A client certificate needs both the private key and the chain.
   */
  static createSsl(
    rootCerts?: Buffer | null,
    privateKey?: Buffer | null,
    certChain?: Buffer | null,
    verifyOptions?: VerifyOptions,
  ): ChannelCredentials {
    const named = {
      "Root certificate": rootCerts,
      "Private key": privateKey,
      "Certificate chain": certChain,
    };
    for (const [name, value] of Object.entries(named))
      if (value && !Buffer.isBuffer(value))
        throw new TypeError(`${name}, if provided, must be a Buffer.`);
    if (privateKey && !certChain)
      throw new Error("Private key must be given with accompanying certificate chain");
    if (certChain && !privateKey)
      throw new Error("Certificate chain must be given with accompanying private key");
    const identity = privateKey && certChain && { key: privateKey, cert: certChain };
    const context = nodeTls().createSecureContext({ ...tlsDefaults(rootCerts), ...identity });
    return ChannelCredentials.createFromSecureContext(context, verifyOptions);
  }

  /** Creates TLS credentials from a secure context of `node:tls`. */
  static createFromSecureContext(
    secureContext: SecureContext,
    verifyOptions?: VerifyOptions,
  ): ChannelCredentials {
    return new TlsCredentials({ secureContext, ...verificationOf(verifyOptions) });
  }

  /** Returns credentials that also apply `callCredentials` to every call. Throws without TLS. */
  compose(callCredentials: CallCredentials): ChannelCredentials {
    if (!this._isSecure()) throw new Error("Cannot compose insecure credentials");
    return new ComposedCredentials(this, callCredentials);
  }

  /** Returns true if connections use TLS. */
  abstract _isSecure(): boolean;
  /** Returns true if both credentials secure connections in the same way. */
  abstract _equals(other: ChannelCredentials): boolean;
  /** Creates the connector for a channel's connections. It must return `callCredentials` to calls. */
  abstract _createSecureConnector(
    target: GrpcUri,
    options: ChannelOptions,
    callCredentials?: CallCredentials,
  ): SecureConnector;
}

export class InsecureCredentials extends ChannelCredentials {
  _isSecure(): boolean {
    return false;
  }

  _equals(other: ChannelCredentials): boolean {
    return other instanceof InsecureCredentials;
  }

  _createSecureConnector(
    _target: GrpcUri,
    _options: ChannelOptions,
    own?: CallCredentials,
  ): SecureConnector {
    return staticConnector(async (socket) => ({ socket, secure: false }), own);
  }
}

class TlsCredentials extends ChannelCredentials {
  override readonly tls: ConnectionOptions;

  constructor(tls: ConnectionOptions) {
    super();
    this.tls = tls;
  }

  _isSecure(): boolean {
    return true;
  }

  _equals(other: ChannelCredentials): boolean {
    const names = ["secureContext", "checkServerIdentity", "rejectUnauthorized"] as const;
    return (
      other instanceof TlsCredentials && names.every((name) => this.tls[name] === other.tls[name])
    );
  }

  _createSecureConnector(
    target: GrpcUri,
    options: ChannelOptions,
    own?: CallCredentials,
  ): SecureConnector {
    return staticConnector((socket: Socket) => startTls(socket, this.tls, target, options), own);
  }
}

export class ComposedCredentials extends ChannelCredentials {
  readonly channelCredentials: ChannelCredentials;
  override readonly tls: ConnectionOptions | undefined;
  override readonly callCredentials: CallCredentials;

  constructor(channelCredentials: ChannelCredentials, callCredentials: CallCredentials) {
    super();
    this.channelCredentials = channelCredentials;
    this.tls = channelCredentials.tls;
    this.callCredentials = callCredentials;
  }

  override compose(other: CallCredentials): ChannelCredentials {
    return new ComposedCredentials(this.channelCredentials, this.callCredentials.compose(other));
  }

  _isSecure(): boolean {
    return true;
  }

  _equals(other: ChannelCredentials): boolean {
    return (
      other instanceof ComposedCredentials &&
      this.channelCredentials._equals(other.channelCredentials) &&
      this.callCredentials._equals(other.callCredentials)
    );
  }

  _createSecureConnector(
    target: GrpcUri,
    options: ChannelOptions,
    own?: CallCredentials,
  ): SecureConnector {
    const all = own ? this.callCredentials.compose(own) : this.callCredentials;
    return this.channelCredentials._createSecureConnector(target, options, all);
  }
}

/** Returns the TLS options for `verifyOptions`. node:tls does not accept undefined values for them. */
export function verificationOf(verifyOptions: VerifyOptions | undefined): ConnectionOptions {
  const { checkServerIdentity, rejectUnauthorized } = verifyOptions ?? {};
  return {
    ...(checkServerIdentity && { checkServerIdentity }),
    ...(rejectUnauthorized !== undefined && { rejectUnauthorized }),
  };
}

function staticConnector(
  connect: SecureConnector["connect"],
  callCredentials = CallCredentials.createEmpty(),
): SecureConnector {
  return {
    connect,
    waitForReady: async () => {},
    getCallCredentials: () => callCredentials,
    destroy() {},
  };
}

/** Functions that create and combine channel and call credentials. */
export const credentials = {
  /** Creates credentials for connections without TLS. */
  createInsecure: ChannelCredentials.createInsecure,
  /**
   * Creates TLS credentials from PEM data. Without root certificates, the default authorities are
   * trusted. A client certificate needs both the private key and the chain.
   */
  createSsl: ChannelCredentials.createSsl,
  /** Creates TLS credentials from a secure context of `node:tls`. */
  createFromSecureContext: ChannelCredentials.createFromSecureContext,
  /** Creates call credentials that invoke a function for each call's metadata. */
  createFromMetadataGenerator: CallCredentials.createFromMetadataGenerator,
  /** Creates call credentials that take their headers from a client of google-auth-library. */
  createFromGoogleCredential: CallCredentials.createFromGoogleCredential,
  /** Creates call credentials that add no metadata. */
  createEmpty: CallCredentials.createEmpty,
  /** Adds call credentials to channel credentials, which must use TLS. */
  combineChannelCredentials: combine<ChannelCredentials>,
  /** Returns call credentials that generate the metadata of all arguments. */
  combineCallCredentials: combine<CallCredentials>,
};

function combine<First extends { compose(other: CallCredentials): First }>(
  first: First,
  ...others: CallCredentials[]
): First {
  return others.reduce((all, other) => all.compose(other), first);
}
