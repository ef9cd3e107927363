// What of an HTTP request's headers becomes metadata of the call: the token, `Grpc-Metadata-*`, a deadline, and
// where a trace comes from. All other headers stay behind.

import { Status, StatusError } from "../../../base/status.ts";

type Headers = Readonly<Record<string, string | undefined>>;

const prefix = "grpc-metadata-";
const nameForm = /^[0-9a-z_.-]+$/;
const valueForm = /^[\x20-\x7e]*$/;
const base64Form = /^[A-Za-z0-9+/]*={0,2}$/;

/** They belong to the transport. */
const reserved: ReadonlySet<string> = new Set(["connection", "content-type", "host", "te"]);

/** name, value, name, value ... Throws a StatusError when a header can not be understood. */
export function metadataOf(headers: Headers): string[] {
  const metadata: string[] = [];
  const timeout = headers["grpc-timeout"];
  if (timeout !== undefined) metadata.push("grpc-timeout", checkTimeout(timeout));
  for (const name of Object.keys(headers)) {
    const value = headers[name] as string;
    if (name === "authorization" || name === "traceparent" || name === "tracestate") {
      if (valueForm.test(value)) metadata.push(name, value);
    } else if (name.startsWith(prefix)) {
      addOwn(metadata, name.slice(prefix.length), value);
    }
  }
  return metadata;
}

function addOwn(metadata: string[], name: string, value: string): void {
  if (!nameForm.test(name) || reserved.has(name) || name.startsWith("grpc-")) return;
  if (name.endsWith("-bin") && !base64Form.test(value)) {
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      `invalid binary header ${prefix}${name}: illegal base64 data`,
    );
  }
  if (valueForm.test(value)) metadata.push(name, value);
}

/** The header as gRPC has it: eight digits at most. */
function checkTimeout(text: string): string {
  const parts = /^([0-9]{1,18})([HMSmun])$/.exec(text);
  if (parts === null) {
    throw new StatusError(Status.INVALID_ARGUMENT, `invalid grpc-timeout: ${text}`);
  }
  const [, count = "", unit = ""] = parts;
  return count.length <= 8 ? text : `99999999${unit}`;
}
