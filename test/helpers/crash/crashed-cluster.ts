/**
 * Runs a series of writer processes on one data directory and kills each of them. A log of their
 * writes is used to check that no acknowledged write was lost.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import type { GetOptions } from '../../../lib/buckets/options.ts';
import type { RunningCluster } from '../../../lib/cluster/cluster.ts';
import type { VerifyReport } from '../../../lib/cluster/verification.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import type { NodeStats } from '../../../workers/transport/thread-messages.ts';
import { type WriteId, writeOf } from './marked-values.ts';
import { WriteLog } from './write-log.ts';

const childFile = fileURLToPath(new URL('./cluster-crash-child.ts', import.meta.url));

export class CrashedCluster {
  readonly log = new WriteLog();
  readonly keys: readonly string[];
  private readonly options: ClusterOptions;
  private runCount = 0;

  /**
   * @param options Must include a data directory, so that each process recovers its predecessor's
   * files.
   */
  constructor(options: ClusterOptions, keyCount: number) {
    this.options = options;
    this.keys = Array.from({ length: keyCount }, (_, index) => `key${index}`);
  }

  /**
   * Runs a writer process and kills it.
   * @param task One of the tasks that `cluster-crash-child.ts` describes.
   * @param writeCount The number of acknowledged writes after which the process is killed. With
   * `once`, it is killed at the latest when all keys are written.
   * @param restMs An additional delay before the kill.
   */
  async run(task: string, writeCount = Number.POSITIVE_INFINITY, restMs = 0): Promise<void> {
    const run = String(++this.runCount);
    const parameters = [run, String(this.keys.length), task, JSON.stringify(this.options)];
    const child = spawn(process.execPath, ['--no-warnings', childFile, ...parameters], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exit = once(child, 'exit');
    let storedCount = 0;
    let killed: Promise<unknown> | null = null;
    for await (const line of createInterface({ input: child.stdout })) {
      if (line.startsWith('stored')) storedCount++;
      if (line === 'done' || storedCount >= writeCount) {
        killed ??= setTimeout(restMs).then(() => child.kill('SIGKILL'));
      }
      this.note(line.trimEnd().split(' '));
    }
    await killed;
    const [, signal] = await exit;
    if (signal !== 'SIGKILL') throw new Error('the process ended by itself');
  }

  private note([word, id, key, ...seen]: string[]): void {
    if (word === 'try') this.log.try(id!, key!, seen);
    else if (word === 'stored' || word === 'refused') this.log.end(id!, word);
  }

  /** Reads all keys and returns the discrepancies with the write log. */
  async problemsOf(bucket: Bucket<string>, options: GetOptions = {}): Promise<string[]> {
    const problems = await Promise.all(
      this.keys.map(async (key) => {
        const { siblings } = await bucket.get(key, options);
        return problemsWith(this.log, key, siblings);
      }),
    );
    return problems.flat();
  }
}

/** Checks the siblings that a read returned against the write log, and returns the problems. */
export function problemsWith(log: WriteLog, key: string, siblings: readonly string[]): string[] {
  const garbled = siblings.filter((value) => writeOf(key, value) === null);
  if (garbled.length > 0) return [`${key}: ${JSON.stringify(garbled)} is no value`];
  return log.check(key, siblings.map((value) => writeOf(key, value)) as WriteId[]);
}

/** Returns true if the report shows no replica that is missing, corrupt or still in transit. */
export function isConverged({ keyCount: _, ...counts }: VerifyReport): boolean {
  return Object.values(counts).every((count) => count === 0);
}

/** Waits until all replicas have converged or the timeout expires, and returns the last report. */
export async function untilConverged(
  cluster: RunningCluster<NodeStats>,
  timeoutMs = 30_000,
): Promise<VerifyReport> {
  const endMs = performance.now() + timeoutMs;
  for (;;) {
    const report = await cluster.verify();
    if (isConverged(report) || performance.now() > endMs) return report;
    await setTimeout(50);
  }
}
