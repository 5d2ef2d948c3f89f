/**
 * Searches for the highest rate at which a step passes. The search raises or lowers the rate until
 * one rate passes and a higher one fails, and then bisects that range.
 *
 * Invariant: a confirmed result has passed twice, and a rate just above it has failed twice. If two
 * steps at one rate disagree, a third decides. One noisy step therefore cannot change the result.
 */

/** The search stops when the lowest failing rate is at most this factor above the result. */
export const PRECISION = 1.05;

/** The limit on steps, which ends the search on a machine whose results keep changing. */
export const STEPS_MAX = 30;

const RAISE_FACTOR = 2;
const LOWER_FACTOR = 4;
const CONFIRMATIONS = 2;

export interface SearchRange {
  readonly firstRate: number;
  /** The lowest rate to try, as a positive integer. */
  readonly rateMin: number;
}

export interface SearchResult {
  /** The highest rate that passed, or `null` if none did. */
  readonly rate: number | null;
  /** The lowest rate above `rate` that failed, or `null` if none did. */
  readonly failedRate: number | null;
  /** False if the search was interrupted or reached {@link STEPS_MAX}. */
  readonly isConfirmed: boolean;
}

/** The outcomes of all steps at one rate. */
interface Tally {
  readonly rate: number;
  passed: number;
  failed: number;
}

/**
 * Runs the search.
 * @param runStep Runs one step. It resolves to whether the step passed, or to `null` if it was
 * interrupted.
 */
export async function searchRate(
  range: SearchRange,
  runStep: (rate: number) => Promise<boolean | null>,
): Promise<SearchResult> {
  const tallies: Tally[] = [];
  let rate: number | null = Math.max(range.rateMin, roundRate(range.firstRate));
  for (let count = 0; rate !== null && count < STEPS_MAX; count++) {
    const hasPassed = await runStep(rate);
    if (hasPassed === null) break;
    if (!tallies.some((one) => one.rate === rate)) tallies.push({ rate, passed: 0, failed: 0 });
    tallies.find((one) => one.rate === rate)![hasPassed ? 'passed' : 'failed'] += 1;
    rate = nextRate(tallies, range.rateMin);
  }
  const { low, high } = boundsOf(tallies);
  return { rate: low?.rate ?? null, failedRate: high?.rate ?? null, isConfirmed: rate === null };
}

/** Checks a single rate. As in a search, the outcome needs two steps that agree. */
export async function checkRate(
  rate: number,
  runStep: (rate: number) => Promise<boolean | null>,
): Promise<SearchResult> {
  const tally: Tally = { rate, passed: 0, failed: 0 };
  const isConfirmed = () => Math.max(tally.passed, tally.failed) >= CONFIRMATIONS;
  while (!isConfirmed()) {
    const hasPassed = await runStep(rate);
    if (hasPassed === null) break;
    tally[hasPassed ? 'passed' : 'failed'] += 1;
  }
  const { low, high } = boundsOf([tally]);
  return { rate: low?.rate ?? null, failedRate: high?.rate ?? null, isConfirmed: isConfirmed() };
}

/** Returns the highest rate that has mostly passed, and the next rate that has mostly failed. */
function boundsOf(tallies: readonly Tally[]): Record<'low' | 'high', Tally | undefined> {
  const sorted = tallies.toSorted((a, b) => a.rate - b.rate);
  const low = sorted.findLast(({ passed, failed }) => passed > failed);
  const high = sorted.find(
    ({ rate, passed, failed }) => failed > passed && rate > (low?.rate ?? 0),
  );
  return { low, high };
}

/** Returns the rate of the next step, or `null` if the search is complete. */
function nextRate(tallies: readonly Tally[], rateMin: number): number | null {
  const tied = tallies.find(({ passed, failed }) => passed === failed);
  if (tied !== undefined) return tied.rate;
  const { low, high } = boundsOf(tallies);
  if (high === undefined) return roundRate(low!.rate * RAISE_FACTOR);
  if (low === undefined) {
    if (high.rate > rateMin) return Math.max(rateMin, roundRate(high.rate / LOWER_FACTOR));
  } else {
    const middle = roundRate(Math.sqrt(low.rate * high.rate));
    if (high.rate > low.rate * PRECISION && middle > low.rate && middle < high.rate) return middle;
    if (low.passed < CONFIRMATIONS) return low.rate;
  }
  return high.failed < CONFIRMATIONS ? high.rate : null;
}

/** Rounds a rate to an integer with at most three significant digits. */
function roundRate(rate: number): number {
  return Math.round(Number(rate.toPrecision(3)));
}
