// Deduplicates concurrent work for the same key, like Go's singleflight.
//
// A change to a key detaches its flight. Callers that are already waiting still get the result, but
// later callers start a new flight, and the detached result is not cached.

export interface Flight {
  /** False if the key has changed since the flight began, in which case its result may be stale. */
  readonly isCurrent: boolean;
}

class RunningFlight<T> implements Flight {
  isCurrent = true;
  outcome!: Promise<T>;
}

export class SingleFlight<T> {
  readonly #byKey = new Map<string, RunningFlight<T>>();
  #running = 0;

  /** Number of running flights, including detached ones. */
  get running(): number {
    return this.#running;
  }

  /** Returns the result of the key's current flight, if there is one. */
  get(key: string): Promise<T> | undefined {
    return this.#byKey.get(key)?.outcome;
  }

  /** Starts a flight. The caller must have checked that the key has none. */
  begin(key: string, work: (flight: Flight) => Promise<T>): Promise<T> {
    const flight = new RunningFlight<T>();
    this.#byKey.set(key, flight);
    this.#running++;
    flight.outcome = work(flight).finally(() => {
      this.#running--;
      if (this.#byKey.get(key) === flight) this.#byKey.delete(key);
    });
    return flight.outcome;
  }

  detach(key: string): void {
    const flight = this.#byKey.get(key);
    if (flight === undefined) return;
    flight.isCurrent = false;
    this.#byKey.delete(key);
  }

  detachAll(): void {
    for (const flight of this.#byKey.values()) flight.isCurrent = false;
    this.#byKey.clear();
  }
}
