// How a channel is secured: not at all, or by TLS, and then perhaps with credentials for each of its calls.

import type { ConnectionOptions, PeerCertificate, SecureContext } from "node:tls";
import { nodeTls } from "../../../io/node-modules.ts";
import { checkBuffer, tlsDefaults } from "../tls-defaults.ts";
import { CallCredentials } from "./call-credentials.ts";

export interface VerifyOptions {
  /** Instead of the usual comparison of names. An error refuses the server. */
  checkServerIdentity?: (hostname: string, certificate: PeerCertificate) => Error | undefined;
  rejectUnauthorized?: boolean;
}

export class ChannelCredentials {
  readonly tls: ConnectionOptions | undefined;
  readonly callCredentials: CallCredentials | undefined;

  protected constructor(tls?: ConnectionOptions, callCredentials?: CallCredentials) {
    // A subclass would believe that it secures the connection, and nobody would ask it.
    if (new.target !== ChannelCredentials)
      throw new TypeError("ChannelCredentials can not be extended: use createFromSecureContext");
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

  /** Not promised by grpc-js, but libraries ask it. */
  _isSecure(): boolean {
    return this.tls !== undefined;
  }
}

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
