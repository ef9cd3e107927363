// Generates docs/reference/errors.md from etcd's statuses and the client's error classes.
import { Status } from "../../dist/src/base/status.js";
import {
  ClosedError,
  InvalidValueError,
  LeaseLostError,
  OutcomeUnknownError,
  PortalError,
  RolledBackError,
} from "../../dist/src/client/errors.js";
import { EtcdErrors } from "../../dist/src/wire/errors.js";
import { code, table } from "./markdown.mjs";

const introduction = `A failed call has a gRPC status code and a message. [The Node client](../store/node.md) rejects with a \`PortalError\`, which adds a
stable \`reason\`. Branch on the reason instead of the message. [Troubleshooting](../operate/troubleshooting.md) has remedies, and
[Guarantees](../store/guarantees.md#writes) explains whether a failed write may have been applied.`;

const clientErrors = [
  [new LeaseLostError(0n, ""), "The lease expired, was revoked or could not be renewed in time."],
  [new RolledBackError(0, ""), "The store was restored or replaced while it was being watched."],
  [new InvalidValueError("read", "", ""), "A stored value does not fit a typed view's schema."],
  [new InvalidValueError("write", "", ""), "A new value does not fit a typed view's schema."],
  [new OutcomeUnknownError(""), "An update was applied once or not at all."],
  [new ClosedError(""), "The client, watcher or lease was closed before or during the call."],
];

export function blocks() {
  const statuses = Object.entries(Status).filter(([name]) => name !== "OK");
  const nameOf = (status) => statuses.find(([, value]) => value === status)[0];
  const etcdRows = Object.values(EtcdErrors)
    .map((error) => new PortalError(error.code, error.message))
    .sort((a, b) => a.code - b.code)
    .map((error) => [code(error.message), nameOf(error.code), code(error.reason)]);
  return [
    "# Errors",
    introduction,
    "## etcd's errors",
    "These messages and codes are identical to etcd's, because etcd's clients compare them.",
    table(["Message", "Status", "Reason"], etcdRows),
    "## Errors that the client raises",
    table(
      ["Class", "Status", "Reason", "Cause"],
      clientErrors.map(([error, cause]) => [
        code(error.name),
        nameOf(error.code),
        code(error.reason),
        cause,
      ]),
    ),
    "## All other errors",
    "Every other error takes its reason from its status. This includes the errors of Portal's own [limits](limits.md).",
    table(
      ["Status", "Code", "Reason"],
      statuses.map(([name, value]) => [
        name,
        String(value),
        code(new PortalError(value, "").reason),
      ]),
    ),
  ];
}
