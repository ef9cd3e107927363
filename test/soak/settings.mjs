// Reads the numeric settings of the soak tests from the environment.

/** Returns the value of the variable `name`, or `fallback` if it is not set. */
export function positiveNumber(name, fallback) {
  const value = Number(process.env[name] ?? fallback);
  if (!(value > 0)) throw new Error(`${name} must be a number greater than 0.`);
  return value;
}
