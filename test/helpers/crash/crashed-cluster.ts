/**
 * A cluster in one folder whose processes are killed, one after the other. It keeps a log of what
 * they wrote, and can check that all of it is still there.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Bucket } from '../../../lib/api/bucket/bucket.ts';
import type { GetOptions } from '../../../lib/api/bucket/options.ts';
import type { RunningCluster } from '../../../lib/api/cluster/cluster.ts';
import type { VerifyReport } from '../../../lib/api/cluster/verification.ts';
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

  /** They must name a folder, in which each process continues with the files of the last one. */
  constructor(options: ClusterOptions, keyCount: number) {
    this.options = options;
    this.keys = Array.from({ length: keyCount }, (_, index) => `key${index}`);
  }

  /**
   * Runs a process that writes, and kills it.
   *
   * @param task As `cluster-crash-child.ts` takes it.
   * @param writeCount How many writes are acknowledged before it is killed. With `once` it is
   * killed at the latest when all keys are written.
   * @param restMs How long it lives after that.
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

  /** Reads all keys. @returns the problems with what was read */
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

/** The problems with the siblings that a read returned. */
export function problemsWith(log: WriteLog, key: string, siblings: readonly string[]): string[] {
  const garbled = siblings.filter((value) => writeOf(key, value) === null);
  if (garbled.length > 0) return [`${key}: ${JSON.stringify(garbled)} is no value`];
  return log.check(key, siblings.map((value) => writeOf(key, value)) as WriteId[]);
}

/** True if the report finds nothing missing, damaged or still on its way. */
export function isConverged({ keyCount: _, ...counts }: VerifyReport): boolean {
  return Object.values(counts).every((count) => count === 0);
}

/** Waits until all copies are equal, or for a limited time. @returns the last report */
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
