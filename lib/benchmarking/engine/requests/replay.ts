/**
 * Turns recorded requests into the operations of a benchmark, at their recorded times. The phases of a session
 * take consecutive stretches of the recording, so a warm-up is its beginning.
 */
import { NO_BYTES } from '../../../core/base/bytes.ts';
import { Prng } from '../../../core/base/prng.ts';
import { InputError } from '../../../terminal/exit.ts';
import { formatCount } from '../../../terminal/output.ts';
import { LoadCurve, type RatePoint } from '../run/load-curve.ts';
import type { Phase } from '../run/phase-load.ts';
import type { OperationSource } from '../run/ycsb-tasks.ts';
import { simulation } from '../simulation/current.ts';
import type { Operation } from '../workload/core-workload.ts';
import { printableBytes } from '../workload/records.ts';
import { FIELD_BYTES_MAX, type WorkloadSettings } from '../workload/settings.ts';
import type { RecordedRequest, RequestFile } from './request-file.ts';

/** The size of a value that the file does not state, which is about that of a YCSB record. */
const DEFAULT_BYTES = 1000;

export interface Requests {
  readonly file: RequestFile;
  /** The factor by which the replay is faster than the recording. */
  readonly speed: number;
  /** The options that name the file and say how to read it, for the command that repeats the benchmark. */
  readonly options: readonly string[];
}

/**
 * Returns the settings of a YCSB workload that describe the recorded requests. Every value is assumed to be
 * as large as the largest.
 * @throws {InputError} if that value cannot be stored
 */
export function workloadOf({ file }: Requests, defaults: WorkloadSettings): WorkloadSettings {
  const { name, largest, countByKind, requestCount } = file;
  if (largest.size > FIELD_BYTES_MAX) {
    throw new InputError(
      `Line ${largest.line} of ${name} has a size of ${formatCount(largest.size)} bytes, but a value can have at most ${formatCount(FIELD_BYTES_MAX)}. Check the column of sizes.`,
    );
  }
  const shares = Object.entries(countByKind).map(([kind, count]) => [kind, count / requestCount]);
  return {
    ...defaults,
    proportions: { ...defaults.proportions, ...Object.fromEntries(shares) },
    recordCount: file.keyCount,
    insertCount: file.loaded.size,
    fieldCount: 1,
    fieldLengthMax: largest.size || DEFAULT_BYTES,
  };
}

/** Returns the rate of the replay from `startSeconds` on. */
export function curveOf({ file, speed }: Requests, startSeconds: number): LoadCurve {
  const { intervalMs, counts } = file.histogram;
  const seconds = intervalMs / speed / 1000;
  const timeOf = (index: number): number => Math.max(0, index * seconds - startSeconds);
  const points = counts.flatMap((count, index): RatePoint[] => [
    [timeOf(index), count / seconds],
    [timeOf(index + 1), count / seconds],
  ]);
  return new LoadCurve([...points, [timeOf(counts.length), 0]]);
}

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
