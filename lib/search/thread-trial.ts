/** Runs one trial in a thread of `ringlet sim`, and decides whether that thread can run another. */
import { getHeapStatistics } from 'node:v8';
import { messageOf } from '../core/errors.ts';
import { ExitStatus, exitStatusOf } from '../terminal/exit.ts';
import { runTrial, type Trial, type TrialOutcome } from './trial/trial.ts';

export interface TrialTask extends Trial {
  /** False to discard what the module prints, which would otherwise repeat for every run. */
  readonly isHeard: boolean;
}

const { write } = process.stderr;

/** The files of a module stay in memory, and with them its cluster. A thread with a larger heap is replaced. */
const HEAP_BYTES_MAX = 512 * 2 ** 20;

export interface TrialReply {
  /** It is a message if the input is invalid, because an error would lose its class between threads. */
  readonly outcome: TrialOutcome | string;
  /** False if the trial may have left something in the thread that would change the next one. */
  readonly isReusable: boolean;
}

/** Node.js and Ringlet define these global symbols when they first need them. */
const KEPT_SYMBOL = /^Symbol\((nodejs|undici|ringlet)\b/;

/** Deletes the global variables that a trial has added, and returns false if one cannot be deleted. */
function deleteNewGlobals(before: readonly PropertyKey[]): boolean {
  return Reflect.ownKeys(globalThis)
    .filter((name) => !before.includes(name) && !KEPT_SYMBOL.test(String(name)))
    .every((name) => Reflect.deleteProperty(globalThis, name));
}

export async function runInThread(task: TrialTask): Promise<TrialReply> {
  process.stderr.write = task.isHeard ? write : () => true;
  const before = Reflect.ownKeys(globalThis);
  try {
    const outcome = await runTrial(task);
    const heap = getHeapStatistics();
    const isSmall = heap.used_heap_size + heap.external_memory < HEAP_BYTES_MAX;
    return { outcome, isReusable: isSmall && !outcome.isBoundToThread && deleteNewGlobals(before) };
  } catch (error) {
    if (exitStatusOf(error) !== ExitStatus.BadInput) throw error;
    return { outcome: messageOf(error), isReusable: false };
  }
}
