/**
 * The workload module that `main.ts` passes to `ringlet bench`. That command has one rate for a whole
 * run, so the hooks add the phases with other rates: a warm-up before it, and the recovery after it.
 */
import fs from 'node:fs';
import { defineWorkload, type SetupContext } from '../../lib/benchmarking/define-workload.ts';
import { createEventLoopPause, exactClock } from '../../lib/benchmarking/engine/run/pacing.ts';
import { runOperations } from '../../lib/core/base/runner.ts';

export interface StepSetup {
  readonly workload: 'transfers' | 'bookings';
  readonly warmUp: Load;
  readonly recovery: Load;
  /** The file that receives the {@link Aftermath}. */
  readonly resultFile: string;
}

interface Load {
  readonly seconds: number;
  readonly clients: number;
  readonly targetPerSecond: number | null;
}

export interface Aftermath {
  readonly peakMiB: number;
  readonly recovery: { readonly errors: number; readonly p50: number; readonly p99: number };
}

type Operation = () => Promise<unknown>;

const SEAT_COUNT = 10;
/** The number of shows that are on sale at any time. */
const OPEN_SHOW_COUNT = 1000;
/** A call that waits in a queue for a long time must not end the benchmark. */
const TIMEOUT_MS = 600_000;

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

async function offer(perform: Operation, load: Load): Promise<Aftermath['recovery']> {
  const endMs = performance.now() + 1000 * load.seconds;
  const latencies: number[] = [];
  let errors = 0;
  await runOperations({
    ...load,
    clock: exactClock,
    pause: createEventLoopPause(load.targetPerSecond !== null),
    next: () => (performance.now() < endMs ? true : null),
    perform,
    finish: (_, latencyMs, error) => (error === null ? latencies.push(latencyMs) : errors++),
  });
  latencies.sort((a, b) => a - b);
  const quantile = (share: number) => latencies[Math.floor(share * latencies.length)] ?? 0;
  return { errors, p50: quantile(0.5), p99: quantile(0.99) };
}

const step = JSON.parse(process.env.OVERLOAD_STEP!) as StepSetup;

export default defineWorkload({
  async setup(context) {
    const operation = await { transfers, bookings }[step.workload](context);
    await offer(operation, step.warmUp);
    return operation;
  },
  operations: { [step.workload]: { run: ({ state }) => state() } },
  async verify({ state }) {
    const peakMiB = process.resourceUsage().maxRSS / 1024;
    const aftermath: Aftermath = { peakMiB, recovery: await offer(state, step.recovery) };
    fs.writeFileSync(step.resultFile, JSON.stringify(aftermath));
  },
  operationTimeoutMs: TIMEOUT_MS,
  hookTimeoutMs: TIMEOUT_MS,
});
