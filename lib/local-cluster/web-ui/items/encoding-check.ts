/** Keeps the item editor from saving a value that the application may not be able to decode. */
import { equalBytes } from '../../../core/base/bytes.ts';
import { findMismatch, inferEncoding } from '../../../core/base/value-encoding.ts';
import { isRingletError } from '../../../core/errors.ts';
import { UNREADABLE_NOTE } from './item-view.ts';
import { invalidInput } from './store.ts';

/**
 * @param replaced The current values of the item.
 * @param sample Lists some values of its map or bucket.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export async function checkEncoding(
  value: Uint8Array,
  replaced: readonly Uint8Array[],
  sample: () => AsyncIterable<Uint8Array>,
): Promise<void> {
  if (replaced.some((old) => equalBytes(old, value))) return;
  const own = await inferEncoding(replaced);
  if (own !== null && own !== 'structured' && findMismatch(own, value) === null) return;
  // An item can be writable although its map cannot be listed.
  const sampled = await inferEncoding(sample()).catch((error: unknown) => {
    if (!isRingletError(error)) throw error;
    return null;
  });
  const expected = sampled ?? own;
  const problem =
    expected === 'structured'
      ? 'The existing values use the `structured` codec, which the web UI cannot write'
      : findMismatch(expected, value)?.problem;
  if (problem !== undefined) throw invalidInput(problem, UNREADABLE_NOTE);
}
