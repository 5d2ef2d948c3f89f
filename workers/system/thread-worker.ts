/**
 * The Node.js workers that run a cluster's threads. Starting a worker is the slowest part of
 * opening a cluster, so `Cluster.open` starts them first. They load their code while the main
 * thread loads its own and reads the data directory, and then they wait for their tasks. A worker
 * outlives its cluster briefly, so that the next one can use it (`idle-workers.ts`).
 *
 * This module is loaded with the package, so it has few imports.
 */

import fs from 'node:fs';
import { availableParallelism } from 'node:os';
import { type MessagePort, Worker } from 'node:worker_threads';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import { resolveConfig } from '../../lib/core/config/resolve-config.ts';
import { keepWorker, takeWorker } from './idle-workers.ts';
import { threadOptions } from './node-options.ts';
import { releaseName } from './release.ts';
import { virtualHost } from './virtual-host.ts';

const MEBIBYTE = 1024 * 1024;
/**
 * The largest size of V8's young generation in a worker. It is limited so that running out of memory ends
 * only that worker, and not the whole process.
 *
 * When a worker reaches its heap limit, Node.js grants it 16 MiB more to shut down. The process
 * aborts if one garbage collection moves more than that to the old generation. A collection moves
 * at most a third of the young generation, so up to 48 MiB is safe, and V8's larger default is not.
 * Dead array buffers also wait for a minor collection, so a smaller size frees them sooner. A much
 * smaller one (3 MiB) would cost more CPU time per request.
 */
const YOUNG_GENERATION_MIB = 24;

/** Below the default budget, the young generations together take up to a tenth of the budget. */
function youngGenerationMib(budgetBytes: number, threadCount: number): number {
  if (budgetBytes >= defaultLimits.memoryBytesMax) return YOUNG_GENERATION_MIB;
  const shareMib = budgetBytes / MEBIBYTE / 10 / threadCount;
  // A young generation consists of three spaces, and V8 may round each up to a power of two.
  return [YOUNG_GENERATION_MIB, 12].find((mib) => mib <= shareMib) ?? 6;
}

type WorkerConfig = Pick<ClusterConfig, 'limits'> & Partial<Pick<ClusterConfig, 'threads'>>;

export class ThreadWorker {
  /** It is `null` once the worker has become idle or is being terminated. */
  private worker: Worker | null;
  readonly ended: Promise<void>;
  private readonly exited: Promise<void>;
  private readonly fail: (reason: unknown) => void;

  /** @param entry The file that the thread loads, as a URL. */
  constructor({ limits, threads = 1 }: WorkerConfig, entry?: string) {
    // A pool such as piscina has no benefit for one long-lived task. Loading it would cost each
    // process and thread 0.5 MB and a few milliseconds.
    //
    // The worker imports its entry file through a data URL, because both alternatives fail. A
    // worker that inherits the flags of its process rejects a plain file under `--input-type`,
    // which inline scripts need. A worker started with `eval` skips the modules that `--import`
    // names.
    const start = entry === undefined ? checkedStartScript() : `import ${JSON.stringify(entry)}`;
    const options = {
      ...(needsCustomLoader() ? { env: { ...process.env } } : threadOptions()),
      resourceLimits: {
        maxOldGenerationSizeMb: limits.threadHeapBytesMax / MEBIBYTE,
        maxYoungGenerationSizeMb: youngGenerationMib(limits.memoryBytesMax, threads),
      },
    };
    const kind = JSON.stringify([start, options]);
    const worker =
      takeWorker(kind) ??
      new Worker(new URL(`data:text/javascript,${encodeURIComponent(start)}`), options);
    this.worker = worker;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.ended = promise;
    this.fail = reject;
    // This prevents an unhandled rejection if the worker fails before anything awaits `ended`.
    promise.catch(() => {});
    const exit = Promise.withResolvers<void>();
    this.exited = exit.promise;
    const onExit = (code: number): void => {
      exit.resolve();
      if (code === 0) resolve();
      else reject(new Error(`the exit code was ${code}`));
    };
    const onMessage = (message: unknown): void => {
      if (message !== 'idle' || this.worker === null) return;
      worker.off('error', reject).off('exit', onExit).off('message', onMessage);
      this.worker = null;
      keepWorker(worker, kind);
      onExit(0);
    };
    worker.on('error', reject).on('exit', onExit).on('message', onMessage);
  }

  /** Sends the thread its task, together with the ports in it. Call this once. */
  begin<Task extends { controlPort: MessagePort; noticePort?: MessagePort }>(task: Task): void {
    const { controlPort, noticePort } = task;
    const ports = noticePort === undefined ? [controlPort] : [controlPort, noticePort];
    this.worker?.postMessage(task, ports);
  }

  /** Leaves the worker to the next cluster instead of giving it a task. Resolves when it has loaded its code. */
  release(): Promise<void> {
    this.worker?.postMessage(null);
    return this.exited;
  }

  end(reason: Error): Promise<void> {
    this.fail(reason);
    void this.worker?.terminate();
    this.worker = null;
    return this.exited;
  }
}

/**
 * Starts as many workers as the options specify. An existing data directory may need fewer or more.
 */
export function startWorkers(options: ClusterOptions, entry?: string): ThreadWorker[] {
  if (virtualHost !== null) return [];
  const config = resolveConfig(options, {
    coreCount: availableParallelism(),
    containerBytes: process.constrainedMemory(),
    randomSeed: 0,
  });
  return Array.from({ length: config.threads }, () => new ThreadWorker(config, entry));
}

/** Terminates the workers that were started in advance but never used, and empties the array. */
export async function endWorkers(workers: ThreadWorker[]): Promise<void> {
  await Promise.all(workers.splice(0).map((worker) => worker.end(new Error('not needed'))));
}

/**
 * True if neither `node_modules` nor Plug'n'Play provides the thread's dependencies. Any preload may
 * then be the loader that finds them, so the thread must inherit all of them.
 */
function needsCustomLoader(): boolean {
  if (process.versions.pnp !== undefined) return false;
  const entry = defaultEntry();
  return !entry.split('/').some((_, depth) => {
    try {
      return fs.existsSync(new URL(`${'../'.repeat(depth)}node_modules/better-sqlite3`, entry));
    } catch {
      // The permission model denies access to this directory.
      return false;
    }
  });
}

/**
 * Returns a script that loads the thread's entry file, and fails if an upgrade has replaced it with
 * that of another release. The check runs before the thread handles its first call, so the other
 * release never opens a store. It is not in the entry file, because earlier releases do not have it.
 */
function checkedStartScript(): string {
  const problem = `This process runs Ringlet ${releaseName}, but another release has been installed in its place`;
  return `import * as entry from ${JSON.stringify(defaultEntry())};
if (entry.releaseName !== ${JSON.stringify(releaseName)}) {
  throw Object.assign(new Error(${JSON.stringify(problem)}), { code: 'RINGLET_OTHER_RELEASE' });
}`;
}

/**
 * Returns the URL of the thread's entry file. `build.js` turns it into a literal, so that tools
 * that trace file dependencies find the file.
 */
function defaultEntry(): string {
  return new URL('../thread/thread-entry.ts', import.meta.url).href;
}
