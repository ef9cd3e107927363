// Collects the certificates that `portal cluster health` checks: those of the members, and the
// command's own.
//
// A member lists its certificates in its repair report. etcd and earlier releases do not, and no
// report can be fetched once the client port's certificate has expired. The survey therefore also
// reads the chain from a TLS handshake.

import { parseEndpoint } from "../../../client/connection/endpoint.ts";
import { presentedChain } from "../../../io/net/presented-chain.ts";
import {
  type CertificateHolder,
  checkCertificates,
} from "../../../operations/check/certificate-check.ts";
import type { HealthCheck } from "../../../operations/check/health-checks.ts";
import {
  type LoadedPem,
  reportAuthorities,
  reportChain,
} from "../../../store/config/tls/certificate-reports.ts";
import type { RepairReport } from "../../../wire/repair-report.ts";
import type { GlobalOptions } from "../../context/global-options.ts";
import { loadTls } from "../../context/tls-files.ts";

interface SurveyedMember {
  readonly name: string;
  readonly endpoint: string;
  readonly repair?: RepairReport | undefined;
  readonly hasResponded?: boolean;
}

export class CertificateSurvey {
  readonly #globals: GlobalOptions;
  readonly #presented = new Map<string, LoadedPem>();

  constructor(globals: GlobalOptions) {
    this.#globals = globals;
  }

  /** Records the chain that an endpoint presents. Other checks report a failure to connect. */
  async visit(endpoint: string): Promise<void> {
    const pem = await chainAt(this.#globals, endpoint).catch(() => []);
    this.#presented.set(endpoint, { flag: "cert-file", file: "its --cert-file", pem });
  }

  async check(members: readonly SurveyedMember[]): Promise<HealthCheck[]> {
    const holders = members.map((member) => this.#holderOf(member));
    return checkCertificates([...holders, await this.#command()], Date.now());
  }

  #holderOf({ name, endpoint, repair, hasResponded }: SurveyedMember): CertificateHolder {
    if (repair?.certificates) return { name, certificates: repair.certificates, seen: "all" };
    const chain = this.#presented.get(endpoint);
    const certificates = chain ? reportChain(chain) : [];
    const isReachable = hasResponded || certificates.length > 0;
    return { name, certificates, seen: isReachable ? "clientPort" : "none" };
  }

  async #command(): Promise<CertificateHolder> {
    const { certFile = "", caFile = "" } = this.#globals;
    const tls = await loadTls(this.#globals, []);
    const own = { flag: "cert", file: certFile, pem: tls?.cert };
    const bundle = { flag: "cacert", file: caFile, pem: tls?.ca };
    const authorities = reportAuthorities(bundle, [own, ...this.#presented.values()]);
    const certificates = [...reportChain(own), ...authorities];
    return { name: "this command", certificates, seen: "all" };
  }
}

async function chainAt(globals: GlobalOptions, endpoint: string): Promise<string[]> {
  const tls = await loadTls(globals, [endpoint]);
  if (tls === undefined || /^http:/i.test(endpoint)) return [];
  const target = parseEndpoint(endpoint);
  const address =
    target.kind === "unix" ? { path: target.path } : { host: target.host, port: target.port };
  return presentedChain(address, tls, globals.dialTimeoutMs);
}
