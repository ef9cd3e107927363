// Helpers that plant a bug by temporarily replacing a method or getter of an exported class. They
// are for code that has no injectable dependency, so that production code needs no switches for
// planted bugs.

/**
 * Replaces a method with the result of `make`, which receives the original. Returns a function that
 * restores the original.
 */
export function replaceMethod<Instance extends object, Name extends keyof Instance>(
  owner: { readonly prototype: Instance },
  name: Name,
  make: (original: Instance[Name]) => Instance[Name],
): () => void {
  const { prototype } = owner;
  const original = prototype[name];
  if (original === undefined) throw new Error(`there is no method ${String(name)} to replace`);
  prototype[name] = make(original);
  return () => {
    prototype[name] = original;
  };
}

/** Replaces a getter. Returns a function that restores the original. */
export function replaceGetter<Instance extends object, Name extends keyof Instance>(
  owner: { readonly prototype: Instance },
  name: Name,
  get: (this: Instance) => Instance[Name],
): () => void {
  const original = Object.getOwnPropertyDescriptor(owner.prototype, name);
  if (original?.get === undefined) throw new Error(`there is no getter ${String(name)} to replace`);
  Object.defineProperty(owner.prototype, name, { ...original, get });
  return () => Object.defineProperty(owner.prototype, name, original);
}
