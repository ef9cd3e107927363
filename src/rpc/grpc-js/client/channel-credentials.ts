// Channel credentials: either insecure, or TLS with optional call credentials that apply to every
// call.

import type { ConnectionOptions, PeerCertificate, SecureContext } from "node:tls";
import { nodeTls } from "../../../io/node-modules.ts";
import { checkBuffer, tlsDefaults } from "../tls-defaults.ts";
import { CallCredentials } from "./call-credentials.ts";

export interface VerifyOptions {
  /** Replaces the default host name check. Return an error to reject the server. */
  checkServerIdentity?: (hostname: string, certificate: PeerCertificate) => Error | undefined;
  rejectUnauthorized?: boolean;
}

/** Defines whether and how a channel uses TLS. */
export class ChannelCredentials {
  readonly tls: ConnectionOptions | undefined;
  readonly callCredentials: CallCredentials | undefined;

  protected constructor(tls?: ConnectionOptions, callCredentials?: CallCredentials) {
    // Portal would never call a subclass's overrides, so the subclass would silently fail to secure
    // the connection.
    if (new.target !== ChannelCredentials)
      throw new TypeError("ChannelCredentials cannot be extended: use createFromSecureContext");
    this.tls = tls;
    this.callCredentials = callCredentials;
  }

  static createInsecure(): ChannelCredentials {
    return new ChannelCredentials();
  }

  static createSsl(
    rootCerts?: Buffer | null,
    privateKey?: Buffer | null,
    certChain?: Buffer | null,
    verifyOptions?: VerifyOptions,
  ): ChannelCredentials {
    for (const [name, value] of Object.entries({ rootCerts, privateKey, certChain }))
      if (value) checkBuffer(value, name);
    if (!privateKey !== !certChain)
      throw new Error("A private key and its certificate chain must be given together");
    const identity = privateKey && certChain && { key: privateKey, cert: certChain };
    const context = nodeTls().createSecureContext({ ...tlsDefaults(rootCerts), ...identity });
    return ChannelCredentials.createFromSecureContext(context, verifyOptions);
  }

  static createFromSecureContext(
    secureContext: SecureContext,
    verifyOptions?: VerifyOptions,
  ): ChannelCredentials {
    const { checkServerIdentity, rejectUnauthorized } = verifyOptions ?? {};
    return new ChannelCredentials({
      secureContext,
      ...(checkServerIdentity && { checkServerIdentity }),
      ...(rejectUnauthorized !== undefined && { rejectUnauthorized }),
    });
  }

  compose(callCredentials: CallCredentials): ChannelCredentials {
    if (this.tls === undefined) throw new Error("Cannot compose insecure credentials");
    return new ChannelCredentials(
      this.tls,
      this.callCredentials?.compose(callCredentials) ?? callCredentials,
    );
  }

  /**
   * Returns whether the credentials use TLS. This method is internal to grpc-js, but libraries call
   * it.
   */
  _isSecure(): boolean {
    return this.tls !== undefined;
  }
}

/** Functions that create and combine channel and call credentials. */
export const credentials = {
  createInsecure: ChannelCredentials.createInsecure,
  createSsl: ChannelCredentials.createSsl,
  createFromSecureContext: ChannelCredentials.createFromSecureContext,
  createFromMetadataGenerator: CallCredentials.createFromMetadataGenerator,
  createFromGoogleCredential: CallCredentials.createFromGoogleCredential,
  createEmpty: CallCredentials.createEmpty,
  combineChannelCredentials: combine<ChannelCredentials>,
  combineCallCredentials: combine<CallCredentials>,
};

function combine<First extends { compose(other: CallCredentials): First }>(
  first: First,
  ...others: CallCredentials[]
): First {
  return others.reduce((all, other) => all.compose(other), first);
}
