/** A workload of map reads and updates, with the regression that the environment selects. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  defineWorkload,
  type Workload,
  type WorkloadRandom,
} from '../../lib/benchmarking/define-workload.ts';
import { type ClusterMap, RingletError } from '../../lib/index.ts';
import type { Change } from './changes.ts';

type Request = () => Promise<unknown>;

/** The two requests of an operation, a read that finds nothing, and both requests in turn. */
type Requests = Record<'get' | 'update' | 'getAbsent' | 'both', Request>;

const STALL = { periodMs: 2000, durationMs: 400 } as const;
const baseline: Record<string, number> = JSON.parse(process.env.RINGLET_VERDICTS_BASELINE!);

function spin(micros: number): void {
  const endMs = performance.now() + micros / 1000;
  while (performance.now() < endMs);
}

const changes: Record<Change, (requests: Requests, random: WorkloadRandom) => Promise<unknown>> = {
  unchanged: ({ both }) => both(),
  'half-speed': ({ both }) => both().then(both),
  async stalls({ both }) {
    const remainingMs = STALL.durationMs - (performance.now() % STALL.periodMs);
    if (remainingMs > 0) await sleep(remainingMs);
    await both();
  },
  'slow-tail': ({ both }, random) =>
    random.chance(0.015) ? Promise.all([both(), sleep(2.5 * baseline.p99!)]) : both(),
  'slow-third': ({ both }, random) =>
    random.chance(1 / 3) ? Promise.all([both(), sleep(3 * baseline.p75!)]) : both(),
  cpu({ both }) {
    spin(1.5 * baseline.cpuMicrosPerOperation!);
    return both();
  },
  'no-write': ({ get }) => get(),
  'not-found': ({ getAbsent, update }) => getAbsent().then(update),
  errors: ({ both }, random) =>
    random.chance(0.05)
      ? Promise.reject(new RingletError('RINGLET_TIMEOUT', 'This failure is injected.'))
      : both(),
};
const perform = changes[process.env.RINGLET_VERDICTS_CHANGE as Change];

const workload: Workload<ClusterMap<number>> = defineWorkload({
  async setup({ cluster, records }) {
    const counters = cluster.map<number>('counters');
    await counters.setMany(Array.from({ length: records }, (_, id) => [`${id}`, 0] as const));
    return counters;
  },
  operations: {
    visit: {
      run({ state, random, records }) {
        const get = () => state.get(`${random.int(records)}`);
        const getAbsent = () => state.get(`absent-${random.int(records)}`);
        const update = () => state.update(`${random.int(records)}`, (count = 0) => count + 1);
        return perform({ get, getAbsent, update, both: () => get().then(update) }, random);
      },
    },
  },
});

export default workload;
