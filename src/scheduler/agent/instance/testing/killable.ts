// Simulates the death of a process by wrapping its dependencies. After the death, no call returns
// and no callback runs.

/**
 * Wraps each member of `world`, and the objects that they return. The wrappers behave normally
 * until `die` is called.
 */
export function killable<World extends Readonly<Record<string, object>>>(
  world: World,
): { readonly wrapped: World; readonly die: () => void } {
  const life = { isOver: false };
  const entries = Object.entries(world).map(([name, one]) => [name, wrap(one, life)]);
  return {
    wrapped: Object.fromEntries(entries),
    die: () => {
      life.isOver = true;
    },
  };
}

interface Life {
  isOver: boolean;
}

function wrap(value: unknown, life: Life): unknown {
  if (value instanceof Promise) {
    return new Promise((resolve, reject) => {
      value.then(
        (result) => life.isOver || resolve(wrap(result, life)),
        (error) => life.isOver || reject(error),
      );
    });
  }
  if (typeof value === "function") {
    return (...args: unknown[]) => {
      if (life.isOver) return new Promise(() => undefined);
      return wrap(value(...args.map((argument) => asCallback(argument, life))), life);
    };
  }
  if (typeof value !== "object" || value === null || !hasMethods(value)) return value;
  return new Proxy(value, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name, target);
      return wrap(typeof member === "function" ? member.bind(target) : member, life);
    },
  });
}

function asCallback(argument: unknown, life: Life): unknown {
  if (typeof argument !== "function") return argument;
  return (...args: unknown[]) => (life.isOver ? undefined : argument(...args));
}

/** Whether a value needs wrapping. Plain data, such as bytes, arrays and maps, does not. */
function hasMethods(value: object): boolean {
  if (ArrayBuffer.isView(value) || Array.isArray(value) || value instanceof Map) return false;
  const own = Object.values(value);
  return (
    Object.getPrototypeOf(value) !== Object.prototype ||
    own.some((one) => typeof one === "function")
  );
}
