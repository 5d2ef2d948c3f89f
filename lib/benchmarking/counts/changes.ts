/** Compares the counts of two serial runs. */
import { compareWork, type WorkChange } from '../verdicts/baseline/work.ts';
import { type CountName, type Counts, countNames, rowsOf, type Totals } from './counts.ts';

export interface CountChange {
  /** The name of the operation, or `null` for the setup. */
  readonly operation: string | null;
  readonly counter: CountName;
  /** The totals of all executions. A total is `null` if its run does not have the operation. */
  readonly baseline: number | null;
  readonly value: number | null;
  readonly verdict: Verdict;
}

type Verdict =
  | Exclude<WorkChange, 'same'>
  | 'offset by savings'
  | 'fails more often'
  | 'finds nothing more often'
  | 'improved'
  | 'new operation'
  | 'missing operation'
  | 'not repeatable';

/** Values with timestamps or random IDs vary slightly in size. All other counters must be exact. */
const BYTES_MARGIN = 1.02;

export function isRegression({ verdict }: CountChange): boolean {
  return !['less work', 'offset by savings', 'improved', 'not repeatable'].includes(verdict);
}

/** Returns the counters that differ from the baseline. */
export function changesOf(baseline: Counts, run: Counts): CountChange[] {
  const [old, current] = [rowsOf(baseline), rowsOf(run)];
  return [...new Set([...current.keys(), ...old.keys()])].flatMap((operation): CountChange[] => {
    const [before, after] = [old.get(operation), current.get(operation)];
    const changeOf = (counter: CountName, verdict: Verdict): CountChange => ({
      ...{ operation, counter },
      ...{ baseline: before?.[counter] ?? null, value: after?.[counter] ?? null, verdict },
    });
    if (before === undefined) return [changeOf('calls', 'new operation')];
    if (after === undefined) return [changeOf('calls', 'missing operation')];
    return countNames.flatMap((counter) => {
      const verdict = verdictOf(counter, before, after);
      return verdict === null ? [] : changeOf(counter, verdict);
    });
  });
}

function verdictOf(counter: CountName, before: Totals, after: Totals): Verdict | null {
  const [was, is] = [before[counter], after[counter]];
  const margin = counter === 'bytesRead' || counter === 'bytesWritten' ? BYTES_MARGIN : 1;
  if (counter === 'errors' || counter === 'notFound') {
    if (is <= was) return is < was ? 'improved' : null;
    return counter === 'errors' ? 'fails more often' : 'finds nothing more often';
  }
  const { change } = compareWork(counter, before, after, margin);
  if (change !== 'same') return change;
  return is > was * margin ? 'offset by savings' : null;
}

/** Returns the counters in which two runs of the same code differ. `baseline` is the first run's total. */
export function instabilitiesOf(first: Counts, second: Counts): CountChange[] {
  return changesOf(first, second).map((change) => ({ ...change, verdict: 'not repeatable' }));
}
