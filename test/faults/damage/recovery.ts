/** Runs `ringlet recover` as a user would: first for the preview, and then with `--yes`. */
import { recover } from '../../../lib/cli/recover.ts';
import { type LostRecords, mayHaveCommits } from '../../../workers/internal.ts';
import { keyOf, withoutPadding } from './items.ts';

interface Preview {
  readonly lost: readonly unknown[];
  readonly mayMissWrites: boolean;
  readonly lostRecords: readonly LostRecords[];
}

/** Returns a function that tells whether the preview has warned of an item's loss. */
export async function previewAndRecover(
  dataDir: string,
  trace: (line: string) => void,
): Promise<(id: number) => boolean> {
  const results: object[] = [];
  for (const yes of [false, true]) {
    const say = (line = ''): void => {
      if (yes) trace(`recover: ${withoutPadding(line)}`);
    };
    const output = { isJson: true, say, remark: say, result: (one: object) => results.push(one) };
    const status = await recover(
      dataDir,
      { folder: [], yes },
      { output, signal: new AbortController().signal },
    );
    if (yes && status !== 0) throw new Error(`recover exited with status ${status}`);
  }
  const { lost, mayMissWrites, lostRecords } = results[0] as Preview;
  return (id) =>
    (mayMissWrites && lost.length > 0) ||
    lostRecords.some((one) => mayHaveCommits(one) || includes(one, keyOf(id)));
}

function includes({ kind, name, key, from, to }: LostRecords, wanted: string): boolean {
  if (kind !== 'map' || name !== 'items') return false;
  return `${key ?? from ?? wanted}` <= wanted && wanted <= `${key ?? to ?? wanted}`;
}
