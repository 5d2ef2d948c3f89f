/** A suspect is one kind of fault at one call site. It is the unit in which faults are injected. */
import type { FaultName } from '../../../emulators/fault-options.ts';

export interface Suspect {
  readonly fault: FaultName;
  /** The operation and the table, such as `GetItem carts`. */
  readonly request: string;
  /** The call site, such as `src/cart.ts:12`, or an empty string if it is unknown. */
  readonly place: string;
}

/** A suspect in one test. An empty name stands for every test. */
export interface TestSuspect extends Suspect {
  readonly test: string;
}

/** Returns the operation of a request such as `GetItem carts`. */
export function operationOf(request: string): string {
  return request.split(' ', 1)[0]!;
}

/** True for a Redis command. Those are written in capitals, and DynamoDB operations are not. */
export function isRedis(request: string): boolean {
  return /^(?:[A-Z_]+|read)\b/.test(request);
}

/**
 * Returns a string that identifies a fault at one call site and operation. The table is ignored if
 * the call site is known, because each test may use its own table.
 */
export function keyOf({ fault, request, place }: Suspect): string {
  return JSON.stringify([fault, place === '' ? request : operationOf(request), place]);
}

const ANY_CALL_SITE = '*';

export class SuspectSet {
  private readonly keys: ReadonlySet<string>;

  constructor(suspects: readonly TestSuspect[]) {
    this.keys = new Set(
      suspects.flatMap((one) =>
        [one.place, ANY_CALL_SITE].map((place) => `${keyOf({ ...one, place })}${one.test}`),
      ),
    );
  }

  has(suspect: TestSuspect): boolean {
    const isAt = (place: string) => {
      const key = keyOf({ ...suspect, place });
      return this.keys.has(key) || this.keys.has(`${key}${suspect.test}`);
    };
    // A request without a call site matches any call site. Some clients queue requests until they
    // are connected, and queued requests lose their call sites.
    return isAt(suspect.place) || (suspect.place === '' && isAt(ANY_CALL_SITE));
  }
}
