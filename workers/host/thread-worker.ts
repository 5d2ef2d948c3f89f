/**
 * The workers behind the threads of a cluster. To start one takes longer than anything else when a
 * cluster is opened, so `Cluster.open` starts them first. They load their code while it loads its own and
 * reads the data folder, and wait for their tasks then.
 *
 * This module is loaded with the package, so it imports little.
 */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { resolveConfig } from '../../lib/core/config/resolve-config.ts';
import type { MessageLink } from '../transport/message-link.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';

const MEBIBYTE = 1024 * 1024;
/**
 * Three times the 16 MiB by which Node.js lets a thread exceed its heap limit so that it can end
 * itself. V8 would choose a larger young generation. A single collection could then promote more
 * than 16 MiB, and abort the whole process instead of the thread. With 3 MiB a thread takes two
 * megabytes less, and requests more processor time.
 */
const YOUNG_GENERATION_MIB = 48;

/** What runs a thread's nodes: a worker, or the host's own thread. */
export interface ThreadRunner {
  /** Resolves when the thread was stopped, rejects with the reason when it died. */
  readonly ended: Promise<void>;
  /** Tells the thread what to do. Call this once. */
  begin(task: ThreadTask): void;
  /** Connects a client of the host's thread, if that is this one too. @returns the client's end */
  readonly linkClient?: (client: ActorAddress) => MessageLink;
  /** Ends the thread, whatever it is doing. Resolves when nothing of it is left. */
  end(reason: Error): Promise<void>;
}

export class ThreadWorker implements ThreadRunner {
  private readonly worker: Worker;
  readonly ended: Promise<void>;
  private readonly exited: Promise<void>;
  private readonly fail: (reason: unknown) => void;

  /** @param entry The file that the thread loads, as a URL. */
  constructor({ limits }: ClusterConfig, entry = defaultEntry()) {
    // Not a pool of piscina: with one worker that has one task for life it brings nothing, and each
    // process and thread would load its modules, which takes half a megabyte and a few milliseconds.
    // The thread has the flags of its process. With `--input-type`, which programs on a command line need,
    // it refuses a file. A text by `eval` would load no modules that `--import` names.
    const start = `import ${JSON.stringify(entry)}`;
    const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(start)}`), {
      resourceLimits: {
        maxOldGenerationSizeMb: limits.threadHeapBytesMax / MEBIBYTE,
        maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB,
      },
    });
    this.worker = worker;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.ended = promise;
    this.fail = reject;
    // Nobody may wait for it yet.
    promise.catch(() => {});
    this.exited = new Promise((resolve) => worker.once('exit', () => resolve()));
    worker.on('error', reject);
    worker.once('exit', (code) =>
      code === 0 ? resolve() : reject(new Error(`the exit code was ${code}`)),
    );
  }

  begin(task: ThreadTask): void {
    this.worker.postMessage(task, [task.controlPort, task.noticePort]);
  }

  end(reason: Error): Promise<void> {
    this.fail(reason);
    void this.worker.terminate();
    return this.exited;
  }
}

/** Starts the threads that a cluster will have by its options. An existing folder may want fewer or more. */
export function startWorkers(options: ClusterOptions, entry?: string): ThreadWorker[] {
  const config = resolveConfig(options, { coreCount: availableParallelism(), randomSeed: 0 });
  return Array.from({ length: config.threads }, () => new ThreadWorker(config, entry));
}

/** Ends workers that get no task, and empties the list. */
export async function endWorkers(workers: ThreadWorker[]): Promise<void> {
  await Promise.all(workers.splice(0).map((worker) => worker.end(new Error('not needed'))));
}

/** `build.js` writes this address so that tools which copy only what a program needs find the file. */
function defaultEntry(): string {
  return new URL('../thread/thread-entry.ts', import.meta.url).href;
}
