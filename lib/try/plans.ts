/** The runs of `ringlet try`. Faults that do not disturb each other share one. */
import { Prng } from '../core/base/prng.ts';
import type { FaultName, FaultOptions } from '../serve/fault-options.ts';

/** A fault as users know it. */
export interface FaultKind {
  /** Such as `stale-reads`. */
  readonly name: string;
  readonly fault: FaultName;
  readonly options: FaultOptions;
}

export interface Plan {
  /** Names its files. */
  readonly name: string;
  readonly kinds: readonly FaultKind[];
  readonly faults: FaultOptions;
  readonly seed: number;
  /** Single requests meet its faults, so it can be found out which of them a test does not bear. */
  readonly isByRequest: boolean;
}

/**
 * The SDK waits a quarter of a second on average after a request was refused as one too many. If all were, tests would take
 * too long for their runner.
 */
const THROTTLED_RATE = 0.2;

/** Shares are as large as a program must bear: whoever tries again comes to an end. */
const kinds: readonly FaultKind[] = [
  { name: 'partial-batches', fault: 'partialBatches', options: { partialBatches: 1 } },
  { name: 'conflicts', fault: 'conflicts', options: { conflicts: 1 } },
  { name: 'lost-answers', fault: 'lostAnswers', options: { lostAnswers: 1 } },
  { name: 'small-pages', fault: 'smallPages', options: { smallPages: 1 } },
  { name: 'late-indexes', fault: 'indexLagMs', options: { indexLagMs: 1000 } },
  { name: 'stale-reads', fault: 'staleReads', options: { staleReads: 1 } },
  { name: 'slow-tables', fault: 'tableLagMs', options: { tableLagMs: 500 } },
  { name: 'throttling', fault: 'throttled', options: { throttled: THROTTLED_RATE } },
  { name: 'late-expiry', fault: 'expiryLagMs', options: { expiryLagMs: 48 * 3_600_000 } },
  { name: 'dead-node', fault: 'killed', options: { killed: ['b'] } },
  { name: 'slow-links', fault: 'latencyMs', options: { latencyMs: 10 } },
];

/** The kinds that share a run. All others are tried on request, each alone. */
const defaultNames: readonly string[] = [
  'partial-batches',
  'conflicts',
  'lost-answers',
  'small-pages',
  'late-indexes',
  'stale-reads',
];
/** Names the files of their run, unless it has one kind alone. */
const USUAL = 'usual';

const clusterWideNames: readonly string[] = ['dead-node', 'slow-links', 'late-expiry'];

export const MIXED = 'mixed';
export const planNames: readonly string[] = [...kinds.map(({ name }) => name), MIXED];

/** The usual faults together. While none takes place, it is noted which requests could meet them. */
export const defaultFaults: FaultOptions = optionsOf(
  kinds.filter(({ name }) => defaultNames.includes(name)),
);

/** A plan with those of its faults that requests can meet; `null` if there are none. */
export function narrow(plan: Plan, isInjectable: (fault: FaultName) => boolean): Plan | null {
  if (!plan.isByRequest) return plan;
  const left = plan.kinds.filter(({ fault }) => !(fault in defaultFaults) || isInjectable(fault));
  if (left.length === 0) return null;
  if (left.length === plan.kinds.length) return plan;
  const names = left.map(({ name }) => name);
  return planOf(names, plan.seed);
}

/** @param only Names, or `null` for the usual ones. @param mixedCount Runs with several faults, each from a seed of its own. */
export function plansOf(only: readonly string[] | null, seed: number, mixedCount: number): Plan[] {
  const isWanted = (name: string) => only === null || only.includes(name);
  const shared = planOf(defaultNames.filter(isWanted), seed);
  const alone = kinds
    .filter(({ name }) => only?.includes(name) && !defaultNames.includes(name))
    .map(({ name }) => planOf([name], seed));
  const mixed = Array.from({ length: mixedCount }, (_, index) => mix(seed + index));
  const all = [shared, ...alone, ...(only === null || only.includes(MIXED) ? mixed : [])];
  return all.filter((plan) => plan.kinds.length > 0);
}

function planOf(members: readonly string[], seed: number): Plan {
  const name = members.length === 1 ? members[0]! : USUAL;
  const chosen = kinds.filter((kind) => members.includes(kind.name));
  const isByRequest = !members.some((member) => clusterWideNames.includes(member));
  return { name, kinds: chosen, faults: optionsOf(chosen), seed, isByRequest };
}

function optionsOf(chosen: readonly FaultKind[]): FaultOptions {
  return Object.assign({ retriesSucceed: true }, ...chosen.map(({ options }) => options));
}

function mix(seed: number): Plan {
  const random = new Prng(seed).split(MIXED);
  const rate = () => random.pick([0, 0.2, 0.5]);
  const faults = {
    staleReads: rate(),
    throttled: Math.min(rate(), THROTTLED_RATE),
    lostAnswers: rate(),
    partialBatches: rate(),
    conflicts: rate(),
    retriesSucceed: true,
    indexLagMs: random.pick([0, 200, 1000]),
    latencyMs: random.pick([0, 2]),
    killed: random.pick([[], ['a'], ['c']]),
  };
  const met = kinds.filter(({ fault }) => isOn(faults[fault as keyof typeof faults]));
  return { name: `${MIXED}-${seed}`, kinds: met, faults, seed, isByRequest: false };
}

function isOn(value: unknown): boolean {
  return Array.isArray(value) ? value.length > 0 : Boolean(value);
}
