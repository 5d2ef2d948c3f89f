/** The workload module that `main.ts` passes to `ringlet bench`. */
import fs from 'node:fs';
import { defineWorkload, type SetupContext } from '../../lib/benchmarking/define-workload.ts';

export interface StepSetup {
  readonly workload: 'transfers' | 'bookings';
  /** The file that receives the {@link StepPeaks} as JSON. */
  readonly memoryFile: string;
}

/** The peak memory of the process, and the largest number of calls that were unfinished at once. */
export interface StepPeaks {
  readonly peakMiB: number;
  readonly peakCallCount: number;
}

type Operation = () => Promise<unknown>;

const SEAT_COUNT = 10;
/** The number of shows that are on sale at any time. */
const OPEN_SHOW_COUNT = 1000;

async function transfers({ cluster, random, records }: SetupContext): Promise<Operation> {
  const accounts = cluster.map<number>('accounts');
  await accounts.setMany(Array.from({ length: records }, (_, id) => [`${id}`, 1000]));
  return () => {
    const from = random.int(records);
    const to = (from + 1 + random.int(records - 1)) % records;
    const items = [
      [accounts, `${from}`],
      [accounts, `${to}`],
    ] as const;
    return cluster.transaction(items, ([source = 0, target = 0]) => [source - 1, target + 1]);
  };
}

/** A new show goes on sale whenever one sells out, so each booking counts a few seats and inserts one. */
async function bookings({ cluster }: SetupContext): Promise<Operation> {
  const seats = cluster.map<{ show: number }>('seats').withIndexes({ byShow: 'show' });
  await seats.count({ index: 'byShow', equals: 0 });
  let startedCount = 0;
  return () => {
    let id: number | undefined;
    return cluster.transaction(async (tx) => {
      // A rejected call takes no number, so the shows fill in the same way at every load.
      id ??= startedCount++;
      const show = Math.floor((id + (id % SEAT_COUNT) * OPEN_SHOW_COUNT) / SEAT_COUNT);
      const taken = await tx.map(seats).count({ index: 'byShow', equals: show });
      if (taken < SEAT_COUNT) await tx.map(seats).set(`${id}`, { show });
    });
  };
}

const step = JSON.parse(process.env.OVERLOAD_STEP!) as StepSetup;

let callCount = 0;
let peakCallCount = 0;
const onSettled = () => void callCount--;

function runCounted(operation: Operation): Promise<unknown> {
  peakCallCount = Math.max(peakCallCount, ++callCount);
  const running = operation();
  running.then(onSettled, onSettled);
  return running;
}

function savePeaks(): void {
  const peaks: StepPeaks = { peakMiB: process.resourceUsage().maxRSS / 1024, peakCallCount };
  fs.writeFileSync(step.memoryFile, JSON.stringify(peaks));
}

export default defineWorkload({
  setup: { transfers, bookings }[step.workload],
  operations: { [step.workload]: { run: ({ state }) => runCounted(state) } },
  teardown: savePeaks,
});
