/**
 * Detects an adapter that shares its map or bucket with the application, whose data the adapter's
 * `clear()` would delete too. That is a suspicious call.
 *
 * No owner is stored, so each adapter recognizes its values by their form. A value that the application
 * has written in the same form is not detected.
 */
import { show } from '../core/base/check.ts';
import { suspiciousCall } from '../core/base/suspicious-call.ts';
import { isRingletError, type RingletError } from '../core/errors.ts';

/** The map or bucket of an adapter. */
export interface AdapterStorage {
  readonly kind: 'map' | 'bucket';
  readonly name: string;
}

/**
 * Returns the error for a call of an adapter that includes the application's data.
 *
 * @param explicitForm Completes the sentence "If this is intended, …".
 */
export function foreignValuesError(
  { kind, name }: AdapterStorage,
  call: string,
  explicitForm: string = `use the ${kind} directly`,
): RingletError {
  const problem = `${call} would include values of the ${kind} ${show(name)} that the adapter does not seem to have written`;
  const advice = `Give the adapter a name of its own. If this is intended, ${explicitForm}.`;
  return suspiciousCall(problem, advice);
}

/** Scans for a foreign value. A corrupt record ends the scan, so that it cannot prevent a `clear()`. */
export async function hasForeignValue<Entry>(
  entries: AsyncIterable<Entry>,
  isForeign: (entry: Entry) => boolean,
): Promise<boolean> {
  try {
    for await (const entry of entries) if (isForeign(entry)) return true;
  } catch (error) {
    if (isRingletError(error, 'RINGLET_VALUE_UNREADABLE')) return true;
    if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
  }
  return false;
}
