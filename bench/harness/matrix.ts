/**
 * The parameter matrix of the macro suite, which determines the combinations of settings to
 * measure.
 *
 * If the user gives values for any settings, the suite measures every combination of them.
 * Otherwise it varies one setting at a time and keeps the others at {@link base}.
 */
import { InputError } from '../../lib/terminal/exit.ts';
import type { Trial } from './trial.ts';

/** One point of the parameter matrix, with a value for every setting. */
export type Point = {
  /**
   * The workload. `a` to `f` are the YCSB core workloads, and `put`, `get` and `mixed` choose keys
   * uniformly. `memory` measures memory usage instead of speed.
   */
  readonly workload: string;
  readonly valueBytes: number;
  readonly inFlight: number;
  readonly keys: number;
  readonly nodes: number;
  readonly threads: number;
  readonly durability: string;
  /** The latency that is added to each message between nodes. */
  readonly linkMs: number;
};

export const base: Point = {
  workload: 'a',
  valueBytes: 100,
  inFlight: 256,
  keys: 100_000,
  nodes: 6,
  threads: 2,
  durability: 'full',
  linkMs: 0,
};

/** The values that are measured for each setting if the user gives no settings. */
export const usualValues = {
  workload: ['a', 'b', 'c', 'd', 'e', 'f', 'put', 'get', 'memory'],
  valueBytes: [100, 1024],
  inFlight: [1, 16, 64, 256, 1024],
  keys: [100_000, 1_000_000],
  nodes: [3, 6, 30, 100],
  threads: [1, 2, 3, 4],
  durability: ['full', 'normal', 'memory'],
  linkMs: [0, 1],
} as const satisfies { readonly [Name in keyof Point]: readonly Point[Name][] };

/** The values that the user gave on the command line, by setting. */
export type Picked = { readonly [Name in keyof Point]?: readonly Point[Name][] };

const settingNames = Object.keys(base) as (keyof Point)[];

/**
 * Returns the distinct points to measure.
 * @throws {InputError} if a point has more threads than nodes
 */
export function matrixPoints(picked: Picked): Point[] {
  const isPicked = settingNames.some((name) => picked[name] !== undefined);
  const points = isPicked ? combine(picked) : settingNames.flatMap(varyAlone);
  const distinct = new Map(points.map(simplify).map((point) => [JSON.stringify(point), point]));
  for (const { nodes, threads } of distinct.values()) {
    if (threads <= nodes) continue;
    throw new InputError(
      `Cannot use ${threads} threads for ${nodes} nodes, because each thread needs at least one node. Lower --threads or raise --nodes.`,
    );
  }
  return [...distinct.values()];
}

function combine(picked: Picked): Point[] {
  let points: Point[] = [base];
  for (const name of settingNames) {
    const values = picked[name] ?? [base[name]];
    points = points.flatMap((point) => values.map((value) => ({ ...point, [name]: value })));
  }
  return points;
}

function varyAlone(name: keyof Point): Point[] {
  return usualValues[name].map((value) => ({ ...base, [name]: value }));
}

/**
 * Resets the concurrency and link latency of a `memory` point, so that duplicates can be removed.
 * Neither setting affects memory usage.
 */
function simplify(point: Point): Point {
  if (point.workload !== 'memory') return point;
  return { ...point, inFlight: base.inFlight, linkMs: base.linkMs };
}

/**
 * Returns the trial that measures a point of the matrix.
 * @param seconds The duration of each phase.
 * @param loads The percentages of peak throughput at which to measure latency.
 */
export function trialOf(point: Point, seconds: number, loads: readonly number[]): Trial {
  if (point.workload === 'memory') return { file: '../macro/memory.ts', options: { point } };
  const name = `workload ${point.workload}`;
  return { file: '../macro/workload.ts', options: { name, point, seconds, loads } };
}
