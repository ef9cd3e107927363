// Reads the common name from a certificate in the form that node:tls provides.

/**
 * Returns the common name, "" if the certificate has none, or undefined without a certificate. If
 * there are several, returns the last, as Go does.
 */
export function commonNameOf(certificate: unknown): string | undefined {
  if (typeof certificate !== "object" || certificate === null) return undefined;
  const { subject } = certificate as { readonly subject?: { readonly CN?: string | string[] } };
  if (subject === undefined) return undefined;
  const name: string | readonly string[] | undefined = subject.CN;
  return (typeof name === "string" ? name : name?.at(-1)) ?? "";
}
