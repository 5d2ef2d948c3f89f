/**
 * Makes a measurement include flushes. The open loop alone would take minutes to fill a write buffer,
 * so the buffers are almost filled beforehand.
 */
import fs from 'node:fs/promises';
import path from 'node:path';
import { generateLoad } from '../cost/load.ts';
import { type Figures, OPEN_LOOP_PER_SECOND } from '../scale/measure.ts';
import { IN_FLIGHT } from '../scale/workload.ts';
import { FAULTY_NODE } from './phases.ts';
import type { Subject } from './subject.ts';

/** The approximate size of a record's key and metadata in the write-ahead log. */
const RECORD_OVERHEAD_BYTES = 100;
const WARM_UP_MS = 2000;
const WINDOW_MS = 15_000;
const WINDOW_MS_MAX = 120_000;

/** Returns the used fraction of the faulty node's write buffer, which is 1 or more during a flush. */
async function readFill({ cluster }: Subject): Promise<number> {
  const { store } = (await cluster.node(FAULTY_NODE).stats())!;
  const { bufferCountMax, bufferBytesMax } = cluster.config.limits;
  return Math.max(store.bufferedCount / bufferCountMax, store.journalBytes / bufferBytesMax);
}

/**
 * Writes until the open loop needs about `leadMs` to fill the faulty node's buffer. The other nodes
 * receive nearly as many writes, so they flush at about the same time.
 */
export async function prepareFlush(subject: Subject, leadMs: number): Promise<void> {
  const { cluster, workload, setup } = subject;
  const { limits, replication } = cluster.config;
  const recordCount = Math.min(
    limits.bufferCountMax,
    limits.bufferBytesMax / (setup.valueBytes + RECORD_OVERHEAD_BYTES),
  );
  const writesPerBuffer = (recordCount * cluster.nodeIds.length) / replication.n;
  const leadWrites = (workload.scaled(WARM_UP_MS + leadMs) / 1000) * (OPEN_LOOP_PER_SECOND / 2);
  await subject.settle();
  for (let lastFill = 0; ; ) {
    const fill = await readFill(subject);
    // A small data set or memory budget makes a buffer flush before it reaches its limits.
    if (fill < lastFill) break;
    lastFill = fill;
    // Each step covers half of the remainder, so that an inexact estimate cannot overshoot.
    const count = Math.floor(((1 - fill) * writesPerBuffer - leadWrites) / 2);
    if (count < IN_FLIGHT) break;
    const load = { first: 0, count, inFlight: IN_FLIGHT };
    await generateLoad(load, () => subject.set(workload.drawKey()));
  }
  await subject.during(() => subject.wait(WARM_UP_MS));
}

/**
 * Waits for 15 s, or longer until the faulty node has started a flush and run a checkpoint.
 *
 * @returns the number of seconds in which it flushed, and in which it ran a checkpoint
 */
export async function observeFlush(subject: Subject): Promise<Figures> {
  // In WAL mode, SQLite modifies the database file only in a checkpoint.
  const file = path.join(subject.setup.dataDir, `${FAULTY_NODE}.db`);
  const sample = async () => ({
    fill: await readFill(subject),
    modifiedMs: (await fs.stat(file)).mtimeMs,
  });
  const startMs = performance.now();
  let [flushSeconds, checkpointSeconds] = [0, 0];
  let before = await sample();
  for (let waitedMs = 0; waitedMs < WINDOW_MS || checkpointSeconds === 0; waitedMs += 1000) {
    if (performance.now() - startMs > WINDOW_MS_MAX) {
      throw new Error(`Node ${FAULTY_NODE} ran no flush and checkpoint in ${WINDOW_MS_MAX} ms.`);
    }
    await subject.wait(1000);
    const after = await sample();
    if (after.fill >= 1 || after.fill < before.fill) flushSeconds++;
    if (flushSeconds > 0 && after.modifiedMs !== before.modifiedMs) checkpointSeconds++;
    before = after;
  }
  return { flushSeconds, checkpointSeconds };
}

/** Measures the open loop during a flush. Returns no figures if the release cannot delay fsyncs. */
export async function measureFlush(subject: Subject, delayMs: number): Promise<Figures> {
  const node = subject.cluster.node(FAULTY_NODE);
  if (delayMs > 0 && typeof node.slowDisk !== 'function') return {};
  await prepareFlush(subject, 2000);
  let observed: Figures = {};
  const figures = await subject.during(async () => {
    if (delayMs > 0) await node.slowDisk(delayMs);
    observed = await observeFlush(subject);
  });
  return { ...figures, ...observed };
}
