/** Runs one step of the footprint benchmark, and sends its figures to the parent process. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { readSetup } from '../stages/child.ts';
import { generateLoad, IN_FLIGHT, type Perform } from '../stages/load.ts';
import { measure } from '../stages/process-cost.ts';
import { reportMemoryLimit, resetHeapFlags } from './container.ts';
import type { Figures, Step, StepSetup } from './rows.ts';
import { type Entry, openStore, type Store } from './stores.ts';
import { diskMiB, MIB, peakMiB, rssMiB } from './usage.ts';
import { Workload } from './workload.ts';

type Cost = Awaited<ReturnType<typeof measure>>;

const SESSION_COUNT = 5000;
const CYCLE_COUNT = 50;
const CYCLE_WRITE_COUNT = 300;

const setup = readSetup<StepSetup>();
const { records, dataDir } = setup;
const workload = new Workload(setup);
const sessionCount = Math.min(records, SESSION_COUNT);
let store: Store;

const insert: Perform = (index) => store.set(workload.keyAt(index), workload.drawValue());
const update: Perform = () => store.set(workload.drawKey(), workload.drawValue());

async function get(key: string): Promise<void> {
  assert.equal((await store.get(key))?.length, setup.valueBytes);
}

async function open(): Promise<Figures> {
  store = await openStore(setup);
  return { budgetMiB: (store.budgetBytes ?? Number.NaN) / MIB, openedMiB: rssMiB() };
}

function close(): Promise<Cost> {
  return measure(() => store.close());
}

async function repeat(count: number, perform: Perform): Promise<Cost & { perSecond: number }> {
  const cost = await measure(async () => {
    await generateLoad({ first: 0, count, inFlight: IN_FLIGHT }, perform);
    store.commit?.();
  });
  return { ...cost, perSecond: count / cost.seconds };
}

/** Leaves the store idle. The last quarter of the time shows whether its work has ended. */
async function idle(): Promise<{ cost: Cost; figures: Figures }> {
  // SQLite has no background work to wait for.
  const quarterMs = setup.checkout === null ? 0 : workload.scaled(250 * setup.idleSeconds);
  const busyDiskMiB = diskMiB(dataDir);
  const cost = await measure(() => sleep(3 * quarterMs));
  const end = await measure(() => sleep(quarterMs));
  const idleCpuPercent = quarterMs === 0 ? Number.NaN : (100 * end.cpuSeconds) / end.seconds;
  return {
    cost,
    figures: { idleMiB: rssMiB(), busyDiskMiB, idleDiskMiB: diskMiB(dataDir), idleCpuPercent },
  };
}

/** Returns the cost of one write. Buffers postpone work, so `costs` must include the flushes. */
function perWrite(count: number, costs: readonly Cost[]): Figures {
  const total = (name: keyof Cost): number => costs.reduce((sum, cost) => sum + cost[name], 0);
  return {
    writeCpuMicros: (1e6 * total('cpuSeconds')) / count,
    writtenKB: (1000 * total('writtenMB')) / count,
  };
}

async function* entries(count: number): AsyncGenerator<Entry> {
  for (let index = 0; index < count; index++) yield [workload.keyAt(index), workload.drawValue()];
}

async function insertAndClose(
  from: number,
  to: number,
  insertAll: () => Promise<Cost> = () => repeat(to - from, (index) => insert(from + index)),
): Promise<Figures> {
  const opened = await open();
  const inserts = await insertAll();
  const closing = await close();
  return {
    ...opened,
    peakMiB: peakMiB(),
    closedDiskMiB: diskMiB(dataDir),
    insertsPerSecond: (to - from) / inserts.seconds,
    ...perWrite(to - from, [inserts, closing]),
    closeSeconds: closing.seconds,
    closeCpuSeconds: closing.cpuSeconds,
  };
}

function streamAndClose(count: number): Promise<Figures> {
  return insertAndClose(0, count, () => measure(() => store.setMany!(entries(count))));
}

const steps: Record<Step, () => Promise<Figures>> = {
  /** Leaves the store open, so that the next step has to recover it. */
  async sessions() {
    const sessions = new Workload({ ...setup, records: sessionCount });
    const opened = await open();
    await repeat(sessionCount, insert);
    const count = 1.25 * records;
    const updates = await repeat(count, () => store.set(sessions.drawKey(), sessions.drawValue()));
    const pause = await idle();
    return {
      ...opened,
      peakMiB: peakMiB(),
      ...pause.figures,
      updatesPerSecond: updates.perSecond,
      ...perWrite(count, [updates, pause.cost]),
    };
  },

  async recover() {
    const { seconds } = await measure(open);
    await repeat(sessionCount, (index) => get(workload.keyAt(index)));
    await close();
    return { recoverySeconds: seconds, recoveryPeakMiB: peakMiB() };
  },

  async load() {
    const opened = await open();
    const inserts = await repeat(records, insert);
    const gets = await repeat(records / 2, () => get(workload.drawKey()));
    const updates = await repeat(0.45 * records, update);
    const pause = await idle();
    // An idle cluster has flushed its buffers, so the close would have no work without these.
    const lastUpdates = await repeat(0.05 * records, update);
    const closing = await close();
    return {
      ...opened,
      peakMiB: peakMiB(),
      ...pause.figures,
      insertsPerSecond: inserts.perSecond,
      updatesPerSecond: updates.perSecond,
      getsPerSecond: gets.perSecond,
      getCpuMicros: (1e6 * gets.cpuSeconds) / (records / 2),
      ...perWrite(1.5 * records, [inserts, updates, pause.cost, lastUpdates, closing]),
      closeSeconds: closing.seconds,
      closeCpuSeconds: closing.cpuSeconds,
    };
  },

  async cycles() {
    const closedMiB: number[] = [];
    while (closedMiB.length < workload.scaled(CYCLE_COUNT)) {
      await open();
      await repeat(CYCLE_WRITE_COUNT, insert);
      await close();
      closedMiB.push(rssMiB());
    }
    return { peakMiB: peakMiB(), afterFirstMiB: closedMiB[0]!, afterLastMiB: closedMiB.at(-1)! };
  },

  close: () => insertAndClose(0, records),

  stream: () => streamAndClose(5 * records),

  fill: () => streamAndClose(records),

  async reopen() {
    const { seconds, cpuSeconds } = await measure(open);
    await get(workload.keyAt(records - 1));
    return { openSeconds: seconds, openCpuSeconds: cpuSeconds };
  },

  async growth() {
    const figures: Record<string, number> = {};
    for (const [index, size] of setup.sizes.entries()) {
      const stage = await insertAndClose(setup.sizes[index - 1] ?? 0, size);
      for (const [name, figure] of Object.entries(stage)) figures[`${name} at ${size}`] = figure;
    }
    return figures;
  },
};

resetHeapFlags();
reportMemoryLimit(setup.containerMiB);
process.send!(await steps[setup.step]());
