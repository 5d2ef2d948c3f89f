/**
 * Turns the options of `ringlet try` into plans. A plan is a set of faults that are injected in one
 * run of the tests. Faults that do not interfere with each other share a plan.
 */
import { Prng } from '../../core/base/prng.ts';
import type { FaultName, FaultOptions } from '../../emulators/fault-options.ts';

/** A fault as it is named on the command line, with the server options that inject it. */
export interface FaultKind {
  /** The fault's name in `ringlet try --only`, which selects faults, such as `stale-reads`. */
  readonly name: string;
  readonly fault: FaultName;
  readonly options: FaultOptions;
}

export interface Plan {
  /** The plan's name, which is also the base name of its log files. */
  readonly name: string;
  readonly kinds: readonly FaultKind[];
  readonly faults: FaultOptions;
  readonly seed: number;
  /**
   * True if the plan's faults are injected into individual requests, so a failure can be traced to
   * one request.
   */
  readonly isByRequest: boolean;
}

/**
 * The fraction of requests that are throttled. The SDK backs off for 250 ms on average after each,
 * so throttling all requests would make tests exceed their runner's timeout.
 */
const THROTTLED_RATE = 0.2;

/**
 * All fault kinds. Their rates are high, but a retry eventually succeeds, so an application that
 * retries correctly always finishes.
 */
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

/**
 * The faults that are tested by default, in one shared run. Every other fault runs alone, and only
 * if `--only` names it.
 */
const defaultNames: readonly string[] = [
  'partial-batches',
  'conflicts',
  'lost-answers',
  'small-pages',
  'late-indexes',
  'stale-reads',
];
/** The name of a plan that combines several of the default faults. */
const USUAL = 'usual';

const clusterWideNames: readonly string[] = ['dead-node', 'slow-links', 'late-expiry'];

export const MIXED = 'mixed';
/** The checks of the run without faults. `--only` selects them like faults. */
export const checkNames = { lostUpdates: 'lost-updates', tables: 'table-definitions' } as const;
/** All names that `--only` accepts. */
export const onlyNames: readonly string[] = [
  ...kinds.map(({ name }) => name),
  MIXED,
  ...Object.values(checkNames),
];

/** Returns the command-line name of a fault, such as `stale-reads`. */
export function nameOfFault(fault: FaultName): string {
  return kinds.find((kind) => kind.fault === fault)?.name ?? fault;
}

/**
 * The server options for all default faults. The run without faults sets them to record which
 * requests they apply to, without injecting them.
 */
export const defaultFaults: FaultOptions = optionsOf(
  kinds.filter(({ name }) => defaultNames.includes(name)),
);

/** Returns the plan without the faults that apply to no request, or `null` if none remain. */
export function narrow(plan: Plan, isInjectable: (fault: FaultName) => boolean): Plan | null {
  if (!plan.isByRequest) return plan;
  const left = plan.kinds.filter(({ fault }) => !(fault in defaultFaults) || isInjectable(fault));
  if (left.length === 0) return null;
  if (left.length === plan.kinds.length) return plan;
  const names = left.map(({ name }) => name);
  return planOf(names, plan.seed);
}

/**
 * Returns the plans to run.
 * @param only The fault names from `--only`, or `null` for the default faults.
 * @param mixedCount The number of runs with a random mix of faults, each from its own seed.
 */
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
