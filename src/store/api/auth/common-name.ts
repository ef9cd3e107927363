// The common name of a certificate, as node:tls shows certificates.

/** Undefined without a certificate; "" when it has no common name. Of several, the last, as Go reads them. */
export function commonNameOf(certificate: unknown): string | undefined {
  if (typeof certificate !== "object" || certificate === null) return undefined;
  const { subject } = certificate as { readonly subject?: { readonly CN?: string | string[] } };
  if (subject === undefined) return undefined;
  const name: string | readonly string[] | undefined = subject.CN;
  return (typeof name === "string" ? name : name?.at(-1)) ?? "";
}
