// The cluster's active alarms, each a member id and an alarm type. Only applied commands change the
// set. It is stored as one row of the meta table.

export const AlarmType = { none: 0, noSpace: 1, corrupt: 2 } as const;

export interface Alarm {
  readonly memberId: bigint;
  /** The alarm type: 1 for NOSPACE, 2 for CORRUPT. */
  readonly type: number;
}

export class AlarmSet {
  #alarms: Alarm[] = [];

  /** `stored` is the result of `encode`, or undefined for a new member. */
  constructor(stored: Uint8Array | undefined) {
    this.load(stored);
  }

  /** Replaces the set with a stored one, for example after a snapshot is installed. */
  load(stored: Uint8Array | undefined): void {
    this.#alarms = stored ? decode(stored) : [];
  }

  list(type: number = AlarmType.none): readonly Alarm[] {
    if (type === AlarmType.none) return this.#alarms;
    return this.#alarms.filter((alarm) => alarm.type === type);
  }

  has(type: number): boolean {
    // This runs before every command, and the list is almost always empty.
    for (let i = 0; i < this.#alarms.length; i++) {
      if ((this.#alarms[i] as Alarm).type === type) return true;
    }
    return false;
  }

  /** Raises an alarm unless it is already active. Returns the active alarm. */
  activate(memberId: bigint, type: number): Alarm {
    const known = this.#find(memberId, type);
    if (known) return known;
    const alarm = { memberId, type };
    this.#alarms.push(alarm);
    return alarm;
  }

  /** Clears an alarm and returns it. Returns undefined if the alarm was not active. */
  deactivate(memberId: bigint, type: number): Alarm | undefined {
    const known = this.#find(memberId, type);
    if (known) this.#alarms.splice(this.#alarms.indexOf(known), 1);
    return known;
  }

  encode(): Uint8Array {
    const plain = this.#alarms.map((alarm) => [alarm.memberId.toString(), alarm.type]);
    return Buffer.from(JSON.stringify(plain));
  }

  #find(memberId: bigint, type: number): Alarm | undefined {
    return this.#alarms.find((alarm) => alarm.memberId === memberId && alarm.type === type);
  }
}

function decode(stored: Uint8Array): Alarm[] {
  const plain = JSON.parse(Buffer.from(stored).toString()) as [string, number][];
  return plain.map(([memberId, type]) => ({ memberId: BigInt(memberId), type }));
}
