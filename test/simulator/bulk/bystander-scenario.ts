/** Draws the cluster and the disturbances with which a seed checks I37. */
import { assert } from '../../../lib/core/base/assert.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { DISTURBANCES, type Disturbance } from './disturbances.ts';

export interface Scenario {
  readonly seed: number;
  readonly nodes: number;
  readonly partitions: number;
  /** The duration of every fsync. */
  readonly syncMs: number;
  readonly readCache: boolean;
  /** True if the client makes the calls of another thread or process. */
  readonly isRemote: boolean;
  /** The time between the start of the disturbances and the first bystander. */
  readonly delayMs: number;
  /** The disturbances need at most one kind of outage between them. */
  readonly disturbances: readonly (Disturbance & { readonly size: number })[];
}

/** Every size exceeds the default windows of a client. */
const SIZE_MIN = 300;
const SIZE_MAX = 700;
const DELAY_MS_MIN = 500;
const DELAY_MS_MAX = 1_500;
const PAIR_RATE = 0.3;

/** @param sizes The names and sizes of the disturbances. By default, the seed draws one or two. */
export function drawScenario(seed: number, sizes?: Readonly<Record<string, number>>): Scenario {
  const random = new Prng(seed).split('bystander scenario');
  const disturbances = Object.entries(sizes ?? drawSizes(random.split('disturbances'))).map(
    ([name, size]) => {
      const disturbance = DISTURBANCES.find((one) => one.name === name);
      assert(disturbance !== undefined, `"${name}" is the name of a disturbance`);
      return { ...disturbance, size };
    },
  );
  return {
    seed,
    nodes: between(random, 6, 9),
    partitions: random.pick([16, 32, 64]),
    syncMs: Math.max(random.pick([0, 1, 5, 20]), ...disturbances.map(({ syncMs = 0 }) => syncMs)),
    readCache: random.chance(0.7),
    isRemote: random.chance(0.3),
    delayMs: between(random, DELAY_MS_MIN, DELAY_MS_MAX),
    disturbances,
  };
}

function drawSizes(random: Prng): Record<string, number> {
  // All families are equally likely, although outages have the most variants.
  const pick = (candidates: readonly Disturbance[]): Disturbance =>
    random.pick(
      random.pick([...Map.groupBy(candidates, ({ name }) => name.split(':')[0]).values()]),
    );
  const first = pick(DISTURBANCES);
  // A run has one kind of outage, and a map can have only one backfill of an index. Most disturbances need the intents.
  const partners = DISTURBANCES.filter(
    ({ outage, hitsIntents }) =>
      hitsIntents === first.hitsIntents &&
      (!outage || !first.outage || (outage === first.outage && outage !== 'stalled disks')),
  );
  const drawn = random.chance(PAIR_RATE) ? [first, pick(partners)] : [first];
  return Object.fromEntries(drawn.map(({ name }) => [name, between(random, SIZE_MIN, SIZE_MAX)]));
}

function between(random: Prng, min: number, max: number): number {
  return min + random.int(max - min + 1);
}
