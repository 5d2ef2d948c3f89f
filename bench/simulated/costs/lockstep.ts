/**
 * Runs the application's thread and the worker threads in lockstep, so that the load of the machine decides neither
 * which messages share a turn nor when a timer fires. All of these threads preload this module.
 *
 * In a **tick**, each worker runs its due timers and one iteration of its event loop, and then the application's
 * thread does the same. An fsync is counted but skipped, because a disk would finish it in an arbitrary tick.
 *
 * Invariants, except in {@link inRealTime}:
 * 1. The application's thread never runs at the same time as a worker.
 * 2. The clock advances only after a tick in which no thread has posted a message or scheduled an immediate.
 */
import fs from 'node:fs';
import timers from 'node:timers';
import { isMainThread, threadId } from 'node:worker_threads';
import { sharedMemory } from '../../harness/shared-memory.ts';
import { emptyYoungGeneration, startAllocations, stopAllocations } from './allocations.ts';
import { advanceClock, countImmediates, realTimers, runDueTimers } from './thread-clock.ts';

function skipFsync(_descriptor: number, onEnd?: (error: null) => void): void {
  if (onEnd !== undefined) timers.setImmediate(() => onEnd(null));
}
for (const name of ['fsync', 'fsyncSync', 'fdatasync', 'fdatasyncSync'])
  Object.assign(fs, { [name]: skipFsync });
// This module wraps the functions above, so it must load after them.
const { readCallCount } = await import('../../cost/call-counts.ts');

const THREAD_COUNT_MAX = 256;
/** A worker that has not finished a tick after this much real time has hung or failed. */
const TICK_MS_MAX = 120_000;

const sharedIntegers = (name: string, count: number): Int32Array =>
  new Int32Array(sharedMemory(name, count * Int32Array.BYTES_PER_ELEMENT));

/** By thread ID: the current tick for the main thread, and the last finished tick for a worker. */
const ticks = sharedIntegers('ticks', THREAD_COUNT_MAX);
/** By thread ID: the result of the thread's last measurement. */
const allocatedBytes = sharedIntegers('allocated bytes', THREAD_COUNT_MAX);
/** The task that each worker runs in the current tick instead of its timers, as its position in `tasks` plus one. */
const currentTask = sharedIntegers('task', 1);
const saveAllocations = (): void => void Atomics.store(allocatedBytes, threadId, stopAllocations());
const tasks = [emptyYoungGeneration, startAllocations, saveAllocations];

const workerIds: number[] = [];

if (isMainThread) {
  process.on('worker', (worker) => {
    const id = worker.threadId;
    workerIds.push(id);
    worker.on('exit', () => workerIds.splice(workerIds.indexOf(id), 1));
  });
} else serveTick(-1);

/** Reports that this worker has finished a tick, and blocks it until the next one. */
function serveTick(finished: number): void {
  Atomics.store(ticks, threadId, finished);
  Atomics.notify(ticks, threadId);
  while (Atomics.load(ticks, 0) === finished) Atomics.wait(ticks, 0, finished);
  realTimers.setImmediate(serveTick, Atomics.load(ticks, 0));
  (tasks[currentTask[0]! - 1] ?? runDueTimers)();
}

function releaseWorkers(): number {
  const tick = Atomics.add(ticks, 0, 1) + 1;
  Atomics.notify(ticks, 0);
  return tick;
}

function runWorkers(): void {
  const tick = releaseWorkers();
  for (const id of workerIds) {
    // A thread without this module, such as an I/O thread, keeps the number 0.
    for (let last = Atomics.load(ticks, id); last !== 0 && last !== tick; ) {
      if (Atomics.wait(ticks, id, last, TICK_MS_MAX) === 'timed-out')
        throw new Error('A worker thread has hung or failed.');
      last = Atomics.load(ticks, id);
    }
  }
}

function runOnAllThreads(task: () => void): void {
  currentTask[0] = tasks.indexOf(task) + 1;
  runWorkers();
  currentTask[0] = 0;
  task();
}

/** Runs ticks until `isDone` returns true. It uses callbacks, because promises would allocate several times as much. */
function tickUntil(isDone: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const tick = (): void => {
      if (isDone()) return resolve();
      runWorkers();
      runDueTimers();
      realTimers.setImmediate(tick);
    };
    realTimers.setImmediate(tick);
  });
}

/**
 * Makes one call per millisecond. Each starts after the previous one has resolved and all threads have become idle.
 * A call that rejects ends the process.
 */
export function runSerially(count: number, call: () => Promise<unknown>): Promise<void> {
  const readActivity = (): number => countImmediates() + readCallCount('postMessages');
  let [startedCount, endedCount, lastActivity] = [0, 0, -1];
  const onEnded = (): void => void endedCount++;
  return tickUntil(() => {
    const activity = readActivity();
    if (activity !== lastActivity) {
      lastActivity = activity;
      return false;
    }
    if (endedCount === count) return true;
    advanceClock();
    if (startedCount === endedCount) {
      startedCount++;
      void call().then(onEnded);
    }
    return false;
  });
}

/** Lets the clock follow the real one, for work that waits for files or starts threads. */
export function inRealTime<Result>(work: () => Promise<Result>): Promise<Result> {
  const interval = realTimers.setInterval(() => {
    advanceClock();
    releaseWorkers();
    runDueTimers();
  }, 1);
  return work().finally(() => clearInterval(interval));
}

export interface Usage {
  readonly applicationBytes: number;
  readonly nodeBytes: number;
  readonly frames: number;
  readonly fsyncs: number;
}

/** The number of idle ticks from which the allocations of one tick are calculated. */
const IDLE_TICK_COUNT = 500;

/** Returns what all threads use during `work`, without the allocations of the ticks themselves. */
export async function measureUsage(work: () => Promise<void>): Promise<Usage> {
  const { tickCount, ...usage } = await measureWithTicks(work);
  let leftCount = IDLE_TICK_COUNT;
  const idle = await measureWithTicks(() => tickUntil(() => leftCount-- === 0));
  const ratio = tickCount / idle.tickCount;
  return {
    ...usage,
    applicationBytes: usage.applicationBytes - ratio * idle.applicationBytes,
    nodeBytes: usage.nodeBytes - ratio * idle.nodeBytes,
  };
}

async function measureWithTicks(work: () => Promise<void>): Promise<Usage & { tickCount: number }> {
  if (workerIds.every((id) => ticks[id] === 0))
    throw new Error("The nodes' threads have not preloaded the module that measures them.");
  runOnAllThreads(emptyYoungGeneration);
  runOnAllThreads(startAllocations);
  const [tick, frames, fsyncs] = [
    ticks[0]!,
    readCallCount('postMessages'),
    readCallCount('fsyncs'),
  ];
  await work();
  runOnAllThreads(saveAllocations);
  return {
    applicationBytes: allocatedBytes[0]!,
    nodeBytes: workerIds.reduce((sum, id) => sum + allocatedBytes[id]!, 0),
    frames: readCallCount('postMessages') - frames,
    fsyncs: readCallCount('fsyncs') - fsyncs,
    tickCount: ticks[0]! - tick,
  };
}
