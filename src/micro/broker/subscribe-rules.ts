// What the options of a subscription may be. A queue under another name would give every message to every subscriber.

import { hint } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { PartRules } from "../part-rules.ts";
import type { SubscribeOptions } from "./broker.ts";

export const subscribeRules = new PartRules<SubscribeOptions>(
  "subscribe",
  { queue: Kind.any, manualAck: Kind.any, handlersMax: Kind.number, onError: Kind.function },
  { group: hint("give queue, or each subscriber gets every message") },
);
