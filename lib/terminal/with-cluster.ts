/**
 * Opens a cluster for the duration of one command, and closes it whether the command succeeds,
 * fails or is interrupted.
 */

import { untilAborted } from '../core/base/until-aborted.ts';
import { adviceOf, problemOf, quote, RingletError } from '../core/errors.ts';
import type { ClusterOptions } from '../index.ts';
import { Cluster, isRingletError } from '../index.ts';
import { errorLine, InputError } from './exit.ts';
import { remarkOnLostData } from './lost-data.ts';
import { type MemoryArguments, withMemoryBudget } from './memory-option.ts';
import { remarkOnMigration } from './migration-progress.ts';
import type { Output } from './output.ts';
import { remarkOnIgnoredZones } from './zones.ts';

/** The environment of a command: its output, its memory budget, and the signal that interrupts it. */
export interface Terminal extends MemoryArguments {
  readonly output: Output;
  /** The signal that aborts when the command is interrupted, for example by Ctrl-C or SIGTERM. */
  readonly signal: AbortSignal;
  /**
   * How long {@link withCluster} still waits for its work after an interrupt. A command sets this if
   * its work watches the signal and then reports partial results. @default 0
   */
  readonly interruptGraceMs?: number;
  /** True if the command reports damaged stores itself, so opening does not warn of them. */
  readonly reportsStores?: boolean;
  /** Opens the cluster. A benchmark passes the original function, because it replaces `Cluster.open` for its module. */
  readonly open?: typeof Cluster.open;
}

/**
 * Opens a cluster, runs `work` on it, and closes it.
 * @param hasInjectedCorruption True if the command corrupts files on purpose. A node may detect the corruption
 * only when it closes. That error is then ignored, because other nodes have the records.
 * @throws the error of `work`, or {@link InterruptedError} if `work` has not finished
 * `interruptGraceMs` after Ctrl-C. Its requests then fail when the cluster closes.
 */
export async function withCluster<T>(
  options: ClusterOptions,
  {
    output,
    signal,
    interruptGraceMs = 0,
    reportsStores = false,
    memoryBudget,
    open = (all) => Cluster.open(all),
  }: Terminal,
  work: (cluster: Cluster) => Promise<T>,
  hasInjectedCorruption = false,
): Promise<T> {
  signal.throwIfAborted();
  const { dataDir, ...others } = options;
  const { shared = false } = others;
  const isClientProcess = shared && dataDir !== undefined && (await hasHostProcess(dataDir));
  const cluster = await open({
    ...remarkOnMigration(output),
    // A command gains nothing from a lower latency of its first requests.
    warmUpMs: 0,
    ...withMemoryBudget(dataDir === undefined ? others : options, { memoryBudget }),
    ...(isClientProcess && clientOptionsOf(options)),
  }).catch(withReplicationAdvice);
  remarkOnLostData(cluster, output, reportsStores);
  remarkOnIgnoredZones(options, cluster.config, output);
  const close = () =>
    cluster.close().catch((error: unknown) => {
      if (!hasInjectedCorruption || !isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
    });
  let result: T;
  try {
    result = await untilInterrupted(work(cluster), signal, interruptGraceMs);
  } catch (error) {
    // A failure to close must not hide the error that ended the command.
    await close().catch((closeError: unknown) => output.remark(errorLine(closeError)));
    const mayHaveLostHost = isClientProcess && isRingletError(error, 'RINGLET_UNAVAILABLE');
    if (mayHaveLostHost && !(await hasHostProcess(dataDir))) throw lostHostError(dataDir, error);
    throw error;
  }
  await close();
  return result;
}

/**
 * Returns the options with which a command joins an application that hosts a shared directory. The
 * command never takes over the nodes, and accepts the application's durability unless it has asked for one.
 */
export function clientOptionsOf({ durability = 'normal' }: ClusterOptions = {}): ClusterOptions {
  return { host: false, durability };
}

/** Rethrows an error of `Cluster.open`, and names the flags for another N instead of the options. */
export function withReplicationAdvice(error: unknown): never {
  if (!isRingletError(error) || !adviceOf(error)?.includes('allowReplicationChange')) throw error;
  throw new InputError(
    `${problemOf(error)}. Omit --replication, or pass that N. To use buckets with another N anyway, pass --allow-replication-change to \`ringlet start\` or \`ringlet import\`.`,
  );
}

/** Settles as `work` does, but rejects with the signal's reason `graceMs` after the signal aborts. */
export async function untilInterrupted<T>(
  work: Promise<T>,
  signal: AbortSignal,
  graceMs: number,
): Promise<T> {
  try {
    return await untilAborted(work, signal);
  } catch (error) {
    if (!signal.aborted || graceMs === 0) throw error;
    const expired = new AbortController();
    const timer = setTimeout(() => expired.abort(signal.reason), graceMs);
    return untilAborted(work, expired.signal).finally(() => clearTimeout(timer));
  }
}

function lostHostError(dataDir: string, cause: unknown): RingletError {
  const problem = `The process that ran the cluster in ${quote(dataDir)} stopped before this command had finished`;
  const advice =
    'Run the command again. To import an export into the same directory, save it to a file first.';
  return new RingletError('RINGLET_UNAVAILABLE', problem, { cause, advice, definite: false });
}

/** True if another process shares the directory. */
export async function hasHostProcess(dataDir: string): Promise<boolean> {
  const { isServed } = await import('../../workers/internal.ts');
  return isServed(dataDir);
}
