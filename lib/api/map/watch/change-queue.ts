/**
 * The changes that a reader has not taken yet.
 *
 * Invariant: they need no more than `bytesMax` of memory. A reader that is slower than the changes gets an
 * error instead of the next ones.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { withOwnBuffer } from '../../../core/base/bytes.ts';
import { RingletError } from '../../../core/errors.ts';
import type { StoredChange } from './change-feed.ts';

/** Memory of a change beside its key and its values. */
const CHANGE_BYTES = 200;

interface ChangeQueueOptions {
  readonly bytesMax: number;
  /** Keeps only the last of several changes of an item. */
  readonly isLatestOnly: boolean;
  /** Called once, when no more changes are taken. */
  readonly onEnd: () => void;
}

export class ChangeQueue {
  private readonly options: ChangeQueueOptions;
  private changes: StoredChange[] = [];
  /** With `isLatestOnly`: where the change of an item stands. */
  private readonly positions = new Map<RecordKey, number>();
  private bytes = 0;
  /** Why there will be no further changes; `undefined` if there is no reason. */
  private end: { readonly error: unknown } | undefined;
  private waiting: (() => void) | null = null;

  constructor(options: ChangeQueueOptions) {
    this.options = options;
  }

  get hasEnded(): boolean {
    return this.end !== undefined;
  }

  /** True if there is room for much more. */
  get hasRoom(): boolean {
    return this.bytes < this.options.bytesMax / 4;
  }

  add(change: StoredChange): void {
    if (this.end !== undefined) return;
    const { isLatestOnly, bytesMax } = this.options;
    const position = isLatestOnly ? this.positions.get(change.recordKey) : undefined;
    if (position === undefined) {
      if (isLatestOnly) this.positions.set(change.recordKey, this.changes.length);
      this.changes.push(withOwnBytes(change));
      this.bytes += bytesOf(change);
    } else {
      const earlier = this.changes[position]!;
      const { before, isInitial } = earlier;
      const joined = { ...withOwnBytes(change), before, isInitial };
      this.changes[position] = joined;
      this.bytes += bytesOf(joined) - bytesOf(earlier);
    }
    if (this.bytes > bytesMax) {
      const problem = `watch(): the consumer fell behind, and its ${this.changes.length} unread changes exceed \`limits.watchBytesMax\` (${bytesMax} bytes)`;
      const advice =
        'Call watch() again with `initial: true` to catch up. Consume changes faster, or pass `latestOnly: true` to buffer fewer.';
      this.close(new RingletError('RINGLET_WATCH_BEHIND', problem, { advice }));
    }
    this.wake();
  }

  /**
   * Waits until there are changes, and takes them.
   *
   * @returns `null` if there will be no more
   * @throws what the queue was closed with
   */
  async take(): Promise<readonly StoredChange[] | null> {
    while (this.changes.length === 0 && this.end === undefined) {
      await new Promise<void>((resolve) => {
        this.waiting = resolve;
      });
    }
    if (this.end !== undefined) {
      if (this.end.error !== null) throw this.end.error;
      return null;
    }
    const taken = this.changes;
    this.changes = [];
    this.positions.clear();
    this.bytes = 0;
    // An item that came and went meanwhile is nothing to tell.
    return this.options.isLatestOnly ? taken.filter(isChange) : taken;
  }

  /** Ends the reader's wait. What it has not taken is dropped. @param error `null` if nothing is wrong */
  close(error: unknown): void {
    if (this.end !== undefined) return;
    this.end = { error };
    this.changes = [];
    this.positions.clear();
    this.wake();
    this.options.onEnd();
  }

  private wake(): void {
    this.waiting?.();
    this.waiting = null;
  }
}

function isChange({ before, item }: StoredChange): boolean {
  return before !== null || item.value !== null;
}

function bytesOf({ recordKey, item, before }: StoredChange): number {
  return CHANGE_BYTES + recordKey.length + (item.value?.length ?? 0) + (before?.length ?? 0);
}

/** Values that wait must not keep the larger buffers alive that they are parts of. */
function withOwnBytes({ recordKey, item, before, isInitial }: StoredChange): StoredChange {
  return { recordKey, item: { ...item, value: own(item.value) }, before: own(before), isInitial };
}

function own(value: Uint8Array | null): Uint8Array | null {
  return value === null ? null : withOwnBuffer(value);
}
