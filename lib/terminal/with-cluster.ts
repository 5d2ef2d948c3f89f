/** A cluster for the time of one command. It is closed however the command ends. */

import { untilAborted } from '../core/base/until-aborted.ts';
import type { ClusterOptions } from '../index.ts';
import { Cluster, isRingletError } from '../index.ts';
import { errorLine } from './exit.ts';
import { remarkOnLostData } from './lost-data.ts';
import type { Output } from './output.ts';

/** The surroundings of a command: where it prints, and the signal that ends it. */
export interface Terminal {
  readonly output: Output;
  /** Aborts on Ctrl-C. */
  readonly signal: AbortSignal;
}

/**
 * Opens a cluster, runs `work` on it, and closes it.
 *
 * @throws what `work` throws, and {@link InterruptedError} on Ctrl-C. Then `work` is not awaited: its requests fail when
 * the cluster closes.
 * @param hasDamaged The command damages files on purpose. A node may notice that only when it closes, which is no failure
 * then: its records are on other nodes.
 */
export async function withCluster<T>(
  options: ClusterOptions,
  { output, signal }: Terminal,
  work: (cluster: Cluster) => Promise<T>,
  hasDamaged = false,
): Promise<T> {
  signal.throwIfAborted();
  const { dataDir, shared = false } = options;
  // A program that shares the folder keeps its nodes, also if it ends before the command.
  const isGuest = shared && dataDir !== undefined && (await hasProgram(dataDir));
  const cluster = await Cluster.open(isGuest ? { ...options, host: false } : options);
  remarkOnLostData(cluster, output);
  const close = () =>
    cluster.close().catch((error: unknown) => {
      if (!hasDamaged || !isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
    });
  let result: T;
  try {
    result = await untilAborted(work(cluster), signal);
  } catch (error) {
    // A failure to close must not hide the error that ended the command.
    await close().catch((closeError: unknown) => output.remark(errorLine(closeError)));
    throw error;
  }
  await close();
  return result;
}

async function hasProgram(dataDir: string): Promise<boolean> {
  const { isServed } = await import('../../workers/internal.ts');
  return isServed(dataDir);
}
