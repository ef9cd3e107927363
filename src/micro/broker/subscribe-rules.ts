// Validates subscription options. Ignoring a misnamed `queue` option would deliver every message to
// every subscriber.

import { hint, Kind } from "../../base/options/option-rules.ts";
import { ComponentRules } from "../component-rules.ts";
import type { SubscribeOptions } from "./broker.ts";

export const subscribeRules = new ComponentRules<SubscribeOptions>(
  "subscribe",
  { queue: Kind.any, manualAck: Kind.any, handlersMax: Kind.number, onError: Kind.function },
  { group: hint("use queue, or each subscriber gets every message") },
);
