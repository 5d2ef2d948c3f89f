/**
 * Turns recorded requests into the operations of a benchmark, at their recorded times. The phases of a session
 * take consecutive stretches of the recording, so a warm-up is its beginning.
 */
import { NO_BYTES } from '../../core/base/bytes.ts';
import { Prng } from '../../core/base/prng.ts';
import type { RecordedRequest } from '../plan/requests/request-file.ts';
import { curveOf, DEFAULT_BYTES, type Requests } from '../plan/requests/requests.ts';
import { simulation } from '../workloads/current-simulation.ts';
import type { Operation } from '../workloads/ycsb/core-workload.ts';
import { printableBytes } from '../workloads/ycsb/records.ts';
import type { Phase } from './phase-load.ts';
import type { OperationSource } from './ycsb-tasks.ts';

export class Replay implements OperationSource {
  private readonly requests: Requests;
  private readonly unloaded: Iterator<[string, number | null]>;
  private readonly text: Uint8Array;
  private readonly batches: AsyncGenerator<readonly RecordedRequest[]>;
  /** The next batch, which is read while this one is replayed. */
  private ahead: Promise<IteratorResult<readonly RecordedRequest[]>> | null = null;
  /** The current batch, or `null` at the end of the file. */
  private batch: readonly RecordedRequest[] | null = [];
  private index = 0;
  /** The stretch of the current phase, in the time of the replay. */
  private startMs = 0;
  private endMs = 0;

  constructor(requests: Requests, seed: number) {
    const { file } = requests;
    this.requests = requests;
    this.unloaded = file.loaded.entries();
    this.batches = file.read();
    this.text = printableBytes(
      Math.max(DEFAULT_BYTES, file.largest.size),
      new Prng(seed).split('value'),
    );
  }

  /** Moves on to the next stretch, and skips the requests that the previous phase did not start. */
  async beginPhase(seconds: number): Promise<Pick<Phase, 'curve' | 'recordedMs'>> {
    [this.startMs, this.endMs] = [this.endMs, this.endMs + 1000 * seconds];
    while ((await this.dueMs()) < 0) this.index += 1;
    return { curve: curveOf(this.requests, this.startMs / 1000), recordedMs: () => this.dueMs() };
  }

  private dueMs(): number | Promise<number> {
    if (this.batch === null) return Number.POSITIVE_INFINITY;
    const request = this.batch[this.index];
    if (request === undefined) return this.takeBatch().then(() => this.dueMs());
    return request.atMs / this.requests.speed - this.startMs;
  }

  private async takeBatch(): Promise<void> {
    const ahead = this.ahead ?? this.batches.next();
    const { done, value } = await (simulation?.hold(ahead) ?? ahead);
    [this.batch, this.index] = [done ? null : value, 0];
    this.ahead = this.batches.next();
    // The error is reported when the replay reaches that batch.
    this.ahead.catch(() => {});
  }

  nextLoad(): Operation {
    const [key, size] = this.unloaded.next().value!;
    return this.operationOf('INSERT', key, size);
  }

  drawOperation(): Operation {
    const { kind, key, size } = this.batch![this.index++]!;
    return this.operationOf(kind, key, size);
  }

  finishInsert(): void {}

  private operationOf(kind: Operation['kind'], key: string, size: number | null): Operation {
    const hasValue = kind === 'INSERT' || kind === 'UPDATE';
    const value = hasValue ? this.text.subarray(0, size ?? DEFAULT_BYTES) : NO_BYTES;
    return { kind, record: 0, key, value, scanLength: 0 };
  }

  close(): void {
    this.batches.return(undefined).catch(() => {});
  }
}
