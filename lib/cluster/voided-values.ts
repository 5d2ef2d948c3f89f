/** The export and the report of the values that crash recovery has voided (`fence-sweep.ts`). Both hosts use them. */
import { publicNames } from '../core/base/item-key.ts';
import { quote } from '../core/errors.ts';
import type { LocatedWrite } from '../maps/contract/format/item.ts';
import { formatRecord } from './record-line.ts';

/** Returns the content of a file that `cluster.import` accepts. */
export function formatVoided(writes: readonly LocatedWrite[]): string {
  const lines = writes.map(({ location, write: { value, expiresMs } }) => {
    const names = publicNames(location.recordKey);
    if (names.kind !== 'map' || value === null) throw new Error('Only values of maps are voided');
    const values = [{ bytes: value, expiresMs }];
    return `${formatRecord({ ...names, n: null, lastWriterWins: false, values })}\n`;
  });
  return lines.join('');
}

/** Explains a file of voided values, for warnings and reports. */
export function describeVoided(file: string, count: number): string {
  const [values, them] = count === 1 ? ['1 map value', 'it'] : [`${count} map values`, 'them'];
  return `Crash recovery has voided ${values}, and saved ${them} in ${quote(file)}. Reads had already returned an earlier state while a replica node was missing. Such writes are unacknowledged, unless a disk was restored from an older copy. Review the file, restore it with \`ringlet import\` if needed, and then delete it.`;
}
