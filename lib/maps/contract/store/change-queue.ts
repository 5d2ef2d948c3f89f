/**
 * The bounded buffer of changes that a watch's consumer has not read yet.
 *
 * Invariant: the buffered changes use at most `bytesMax` of memory. If the consumer falls further
 * behind, the watch fails with RINGLET_WATCH_BEHIND.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { withOwnBuffer } from '../../../core/base/bytes.ts';
import { RingletError } from '../../../core/errors.ts';
import type { StoredChange } from './change-source.ts';

/** The estimated memory of a change, excluding its key and values. */
export const CHANGE_BYTES = 200;

interface ChangeQueueOptions {
  readonly bytesMax: number;
  /** True to coalesce the unread changes of each item into the latest one. */
  readonly isLatestOnly: boolean;
  /** Called once, when the queue closes. */
  readonly onEnd: () => void;
}

export class ChangeQueue {
  private readonly options: ChangeQueueOptions;
  private changes: StoredChange[] = [];
  /** The index of each item's change in `changes`. It is used only with `isLatestOnly`. */
  private readonly positions = new Map<RecordKey, number>();
  private bytes = 0;
  /** The reason why the queue was closed, or `undefined` while it is open. */
  private end: { readonly error: unknown } | undefined;
  private waiting: (() => void) | null = null;

  constructor(options: ChangeQueueOptions) {
    this.options = options;
  }

  get hasEnded(): boolean {
    return this.end !== undefined;
  }

  /** True if the queue is less than a quarter full, so that the initial scan may continue. */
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
      const joined = { ...earlier, item: { ...change.item, value: own(change.item.value) } };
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
   * Waits until there are changes, and then removes and returns all of them.
   *
   * @returns `null` if the queue was closed without an error.
   * @throws The error that the queue was closed with.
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
    // An item that was created and deleted since the last read is not reported.
    return this.options.isLatestOnly ? taken.filter(isChange) : taken;
  }

  /**
   * Closes the queue, drops its unread changes, and wakes the consumer.
   *
   * @param error The error for the consumer, or `null` for a normal close.
   */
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

function isChange({ before, item, isBeforeUnknown }: StoredChange): boolean {
  return before !== null || item.value !== null || isBeforeUnknown === true;
}

function bytesOf({ recordKey, item, before }: StoredChange): number {
  return CHANGE_BYTES + recordKey.length + (item.value?.length ?? 0) + (before?.length ?? 0);
}

/**
 * Copies values that are views into larger buffers, so that a queued change does not keep those
 * buffers alive.
 */
function withOwnBytes(change: StoredChange): StoredChange {
  const { item, before } = change;
  return { ...change, item: { ...item, value: own(item.value) }, before: own(before) };
}

function own(value: Uint8Array | null): Uint8Array | null {
  return value === null ? null : withOwnBuffer(value);
}
