/**
 * The settings of the macro suite, and the combinations of them that are measured.
 *
 * All combinations of the given values are measured. Without any, each setting is varied by itself while the others stay
 * at {@link base}.
 */
import { InputError } from '../../lib/terminal/exit.ts';
import type { Trial } from './trial.ts';

/** The settings of one measurement. */
export type Point = {
  /**
   * `a` to `f`: YCSB's core workloads. `put`, `get` and `mixed`: all keys are equally likely. `memory`: measures memory
   * instead of speed.
   */
  readonly workload: string;
  readonly valueBytes: number;
  readonly inFlight: number;
  readonly keys: number;
  readonly nodes: number;
  readonly threads: number;
  readonly durability: string;
  /** The extra delay of each message between nodes. */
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

/** The values of each setting, if none are given. */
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

/** The given values of some settings. */
export type Picked = { readonly [Name in keyof Point]?: readonly Point[Name][] };

const settingNames = Object.keys(base) as (keyof Point)[];

/** The points to measure, each once. @throws {InputError} if there can be no such cluster */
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

/** Memory does not depend on the rate of requests and on links. Points that differ only in them are made equal. */
function simplify(point: Point): Point {
  if (point.workload !== 'memory') return point;
  return { ...point, inFlight: base.inFlight, linkMs: base.linkMs };
}

/** The trial for a point. @param seconds The duration of each phase. @param loads Percentages of the peak rate. */
export function trialOf(point: Point, seconds: number, loads: readonly number[]): Trial {
  if (point.workload === 'memory') return { file: '../macro/memory.ts', options: { point } };
  const name = `workload ${point.workload}`;
  return { file: '../macro/workload.ts', options: { name, point, seconds, loads } };
}
