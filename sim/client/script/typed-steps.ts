// The steps of scripts on a typed view. Another version of the app stores a field that it hides.

import { z } from "zod";
import type { Random } from "../../../src/base/random.ts";
import {
  callText,
  type DrawStep,
  drawKey,
  type Model,
  perClient,
  type Step,
  someOf,
  ttlMs,
} from "./step.ts";

export const typedSteps: readonly DrawStep[] = [
  put,
  put,
  putHidden,
  putHidden,
  putInvalid,
  editAndPut,
  update,
  update,
  remove,
  get,
  get,
  list,
];

const schema = z.object({ name: z.string(), active: z.boolean() });
const users = perClient((client) => client.typed("users/", schema));

/** A new object replaces the record, whatever the client has read before. */
function put(random: Random, name: string): Step {
  const [key, options] = [drawKey(random), someOf(random, { ttlMs })];
  return {
    text: callText("typed.put", key, name, options),
    run: (...api) => users(...api).put(key, { name, active: true }, options),
    apply: (model) => store(model, key, { name, active: true }, "ttlMs" in options),
  };
}

function putHidden(random: Random, name: string): Step {
  const [key, user] = [drawKey(random), { name, active: true, role: `role of ${name}` }];
  return {
    text: callText("put in users/", key, user),
    run: (client) => client.put(`users/${key}`, JSON.stringify(user)),
    apply: (model) => store(model, key, user, false),
  };
}

function putInvalid(random: Random): Step {
  const key = drawKey(random);
  return {
    text: callText("typed.put", key, { name: 1 }),
    run: (...api) => users(...api).put(key, { name: 1 } as never),
    apply: () => ({ error: "invalidValue" }),
  };
}

function editAndPut(random: Random, name: string): Step {
  const key = drawKey(random);
  return {
    text: callText("typed.get, edit and typed.put", key, name),
    mustBeAwaited: true,
    async run(...api) {
      const user = await users(...api).get(key);
      return user && users(...api).put(key, Object.assign(user, { name }));
    },
    apply: (model) =>
      stored(model, key) && store(model, key, { ...stored(model, key), name }, false),
  };
}

function update(random: Random, name: string): Step {
  const key = drawKey(random);
  const change = (old?: z.infer<typeof schema>) => ({ ...old, name, active: !old?.active });
  return {
    text: callText("typed.update", key, name),
    run: (...api) => users(...api).update(key, change),
    apply(model) {
      store(model, key, change(stored(model, key)));
      return { changed: true, current: visible(model, key) };
    },
  };
}

function remove(random: Random): Step {
  const key = drawKey(random);
  return {
    text: callText("typed.delete", key),
    run: (...api) => users(...api).delete(key),
    apply: (model) => ({ deleted: Number(model.delete(`users/${key}`)) }),
  };
}

function get(random: Random): Step {
  const key = drawKey(random);
  return {
    text: callText("typed.get", key),
    run: (...api) => users(...api).get(key),
    apply: (model) => visible(model, key),
  };
}

function list(): Step {
  return {
    text: "typed.list(), and the stored pairs",
    mustBeAwaited: true,
    run: async (client, library) => [
      await users(client, library).list(),
      await client.getAll({ prefix: "users/" }),
    ],
    apply(model) {
      const kvs = model.list("users/");
      const keys = kvs.map(({ key }) => key.slice("users/".length));
      return [keys.map((key) => ({ key, value: visible(model, key) })), { kvs }];
    },
  };
}

function store(model: Model, key: string, user: object, isLeased?: boolean): object {
  model.put(`users/${key}`, JSON.stringify(user), isLeased);
  return {};
}

function stored(model: Model, key: string): z.infer<typeof schema> | undefined {
  const pair = model.get(`users/${key}`);
  return pair && JSON.parse(pair.text);
}

function visible(model: Model, key: string): object | undefined {
  const user = stored(model, key);
  return user && { ...user, role: undefined };
}
