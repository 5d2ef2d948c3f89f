/**
 * The baseline of the cost gate, and the rules by which a run is compared with it.
 *
 * Invariant: accepting replaces only the figures that fail. Small rises therefore add up until they fail too,
 * instead of being accepted along with an unrelated change.
 */
import { InputError } from '../../../lib/terminal/exit.ts';

/**
 * The messages are those that nodes handle, and the frames are those that all threads post, which include the
 * responses. A difference of at most `noise` never fails, which matters only for figures that are close to zero.
 */
export const counters = {
  applicationBytes: { label: 'application bytes', isAllocation: true, decimals: 0, noise: 64 },
  nodeBytes: { label: 'node bytes', isAllocation: true, decimals: 0, noise: 64 },
  messages: { label: 'messages', isAllocation: false, decimals: 3, noise: 0.001 },
  frames: { label: 'frames', isAllocation: false, decimals: 3, noise: 0.001 },
  fsyncs: { label: 'fsyncs', isAllocation: false, decimals: 3, noise: 0.001 },
} as const;

export type Counter = keyof typeof counters;
export const counterNames = Object.keys(counters) as readonly Counter[];

export type Figures = Readonly<Record<Counter, number>>;
/** The figures of each operation. */
export type Costs = Readonly<Record<string, Figures>>;

export interface Baseline {
  readonly costs: Readonly<Record<string, Partial<Figures>>>;
  /** The accepted rises, oldest first. */
  readonly accepted: readonly { readonly reason: string; readonly rises: readonly string[] }[];
}

const RISE_MAX = 0.1;
/** A larger fall fails too, because the cost could otherwise return to its old level unnoticed. */
const FALL_MAX = 0.05;

export interface CostChange {
  readonly operation: string;
  readonly counter: Counter;
  /** The figure in the baseline, or `undefined` for a new one, which counts as a rise. */
  readonly before: number | undefined;
  readonly after: number;
}

/** Returns the figures that fail the check. */
export function changesOf(baseline: Baseline, costs: Costs, hasAllocations: boolean): CostChange[] {
  const checked = counterNames.filter((name) => hasAllocations || !counters[name].isAllocation);
  return Object.entries(costs)
    .flatMap(([operation, figures]) =>
      checked.map((counter) => {
        const before = baseline.costs[operation]?.[counter];
        return { operation, counter, before, after: figures[counter] };
      }),
    )
    .filter(isBeyondLimits);
}

function isBeyondLimits({ counter, before, after }: CostChange): boolean {
  if (before === undefined) return true;
  const { decimals, noise } = counters[counter];
  const difference = Number(Math.abs(after - before).toFixed(decimals));
  return difference > Math.max(noise, before * (after > before ? RISE_MAX : FALL_MAX));
}

export function isRise({ before, after }: CostChange): boolean {
  return before === undefined || after > before;
}

export function describeChange({ operation, counter, before, after }: CostChange): string {
  const subject = `${operation}: ${counters[counter].label}`;
  if (before === undefined) return `${subject} started at ${after}`;
  const share = before === 0 ? '' : ` (${((100 * Math.abs(after - before)) / before).toFixed(1)}%)`;
  return `${subject} ${after > before ? 'rose' : 'fell'} from ${before} to ${after}${share}`;
}

/**
 * Returns the baseline with the failing figures of a run, and without the operations that the run lacks.
 * @throws {InputError} if a figure has risen and the reason is blank
 */
export function acceptCosts(baseline: Baseline, run: Costs, reason: string): Baseline {
  const changes = changesOf(baseline, run, true);
  const rises = changes.filter(isRise).map(describeChange);
  if (rises.length > 0 && reason.trim() === '')
    throw new InputError('A rise needs a reason. Add --reason "TEXT" to say why it is justified.');
  const costs = Object.fromEntries(
    Object.keys(run).map((name) => [name, { ...baseline.costs[name] }]),
  );
  for (const { operation, counter, after } of changes) costs[operation]![counter] = after;
  const added = rises.length > 0 ? [{ reason: reason.trim(), rises }] : [];
  return { costs, accepted: [...baseline.accepted, ...added] };
}
