/** A workload of map reads and updates, with the regression that the environment selects. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  defineWorkload,
  type Workload,
  type WorkloadRandom,
} from '../../lib/benchmarking/define-workload.ts';
import { type ClusterMap, RingletError } from '../../lib/index.ts';

type Request = () => Promise<unknown>;
export type Change = 'unchanged' | 'half-speed' | 'stalls' | 'slow-tail' | 'errors';

const STALL = { periodMs: 2000, durationMs: 400 } as const;
const baselineP99Ms = Number(process.env.RINGLET_VERDICTS_P99_MS);

const changes: Record<Change, (request: Request, random: WorkloadRandom) => Promise<unknown>> = {
  unchanged: (request) => request(),
  'half-speed': (request) => request().then(request),
  async stalls(request) {
    const remainingMs = STALL.durationMs - (performance.now() % STALL.periodMs);
    if (remainingMs > 0) await sleep(remainingMs);
    await request();
  },
  'slow-tail': (request, random) =>
    random.chance(0.015) ? Promise.all([request(), sleep(2.5 * baselineP99Ms)]) : request(),
  errors: (request, random) =>
    random.chance(0.05)
      ? Promise.reject(new RingletError('RINGLET_TIMEOUT', 'This failure is injected.'))
      : request(),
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
      run: ({ state, random, records }) =>
        perform(async () => {
          await state.get(`${random.int(records)}`);
          await state.update(`${random.int(records)}`, (count = 0) => count + 1);
        }, random),
    },
  },
});

export default workload;
