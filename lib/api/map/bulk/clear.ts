/** Implements `map.clear()`, which scans the keys of a range and deletes their items. */
import { flatten } from '../../../core/base/batches.ts';
import { readOptions } from '../../../core/base/check.ts';
import { runInWindow } from '../../../core/base/sliding-window.ts';
import { indefinite } from '../../../core/errors.ts';
import { bulkWindowOf } from '../many-writes.ts';
import { type ClearOptions, clearOptionNames } from '../options.ts';
import { readCountMax } from '../read-window.ts';
import { type BulkTarget, checkBoundsDefined } from './bulk-target.ts';

export async function clear<T>(target: BulkTarget<T>, options: ClearOptions): Promise<number> {
  const { environment, reads } = target;
  const given = readOptions('clear option', options, clearOptionNames);
  const { timeoutMs, signal } = given;
  checkBoundsDefined('clear', options);
  const settings = reads.settingsOf({ timeoutMs, signal });
  const removal = { ...target.removal, ifConfirmed: true };
  const keys = flatten(reads.scan(given, (reader, scan) => reader.keys(scan)));
  // Deleting an indexed or watched item reads its value, whose size is unknown.
  const countMax = Math.min(readCountMax(environment.limits), bulkWindowOf(environment).countMax);
  let deletedCount = 0;
  let startedCount = 0;
  let deleteError: unknown;
  try {
    await runInWindow(keys, { countMax }, async ({ key: recordKey, partition }) => {
      startedCount++;
      const location = { recordKey, partition };
      try {
        const version = await environment.items.set('delete', location, removal, settings);
        if (version !== 0 || (await target.remove(location, settings))) deletedCount++;
      } catch (error) {
        deleteError = error;
        throw error;
      }
    });
  } catch (error) {
    // The error of a delete describes the whole call only if no other delete has started.
    throw startedCount > (error === deleteError ? 1 : 0) ? indefinite(error) : error;
  }
  return deletedCount;
}
