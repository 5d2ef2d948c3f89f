/** One call of the application, as its client orders and admits it. */
import type { RequestSettings } from '../../../client/request.ts';
import { Latch } from '../../../core/base/latch.ts';
import type { Linked } from '../../../core/runtime/request-list.ts';
import type { Item, ItemLocation } from '../format/item.ts';

/** The kind of a call determines the calls for which it waits (`call-order.ts`). */
export type CallKind =
  /** A write that passes all of its items to the sequencer when it starts. */
  | 'write'
  /** A write of known items that passes them in several steps. */
  | 'long write'
  /** A write that goes on to items which are not known yet. */
  | 'stream'
  /** A read of known items that is ordered among their writes in the sequencer. */
  | 'ordered read'
  /** Any other read of known items. */
  | 'read'
  | 'listing'
  /** The start of a bulk call on a range. */
  | 'range'
  | 'snapshot'
  | 'transaction'
  | 'commit';

export type Start<Result> = (settings: RequestSettings, call: Call) => Promise<Result>;

export class Call implements Linked<Call> {
  previous: Call | null = null;
  next: Call | null = null;
  readonly kind: CallKind;
  readonly caller: string;
  readonly settings: RequestSettings;
  /** The name of its first map. It is empty if the call may use any map. */
  readonly map: string;
  readonly items: readonly ItemLocation[];
  /** The size of its values. */
  bytes = 0;
  /** Opens when no earlier call keeps it from starting. */
  readonly ready: Latch = new Latch();
  /** Opens when it has started or failed, but not before {@link ready}. */
  readonly started: Latch = new Latch();
  /** Opens when it and all earlier calls on its items have settled. */
  readonly finished: Latch = new Latch();
  /** Opens when its callback has run (`lock-waiters.ts`). */
  decided: Latch | null = null;
  /** For an ordered read, the write that it follows. For a transaction or its commit, the earlier reads and long writes. */
  earlier: Latch | null = null;
  /** For a get, the previous one of its item if they overlap, and the item that it returns. */
  earlierGet: Call | null = null;
  result: Item | null = null;
  /** For a long write, the consecutive parts of its items that later calls still wait for, with the next one last. */
  parts: Call[] | null = null;
  /** For such a part, the long write. */
  whole: Call | null = null;
  /** Its position in the order of calls while it waits, and in the order of starts afterward. */
  rank = 0;
  /** The time of the call while it waits, and of its start afterward. */
  sinceMs = 0;
  /** The time of the call if its client records requests, and otherwise -1. */
  submittedMs = -1;
  /** Its share of the window, or 0 while it has no place there. */
  weight = 0;
  hasWaited = false;
  /** True once it has left the queue for the window. */
  isRunning = false;
  /** True for a transaction that other writes may be waiting for, and for its commit. */
  hasReservation = false;
  /** Ends its wait. Without an outcome, the call then starts. */
  endWait: ((outcome: Promise<never> | null) => void) | null = null;
  /** The calls that its running callback has made on the transaction or snapshot. */
  activity: { readonly runningCount: number } | null = null;

  constructor(
    kind: CallKind,
    caller: string,
    settings: RequestSettings,
    map: string,
    items: readonly ItemLocation[] = [],
  ) {
    this.kind = kind;
    this.caller = caller;
    this.settings = settings;
    this.map = map;
    this.items = items;
  }

  onDecided(): void {
    const { decided } = this;
    this.decided = null;
    decided?.release();
  }

  /** Divides a long write into parts, which are released separately. */
  divide(partCountMax: number): void {
    const { kind, caller, settings, map, items } = this;
    this.parts = [];
    for (let at = 0; at < items.length; at += partCountMax) {
      const part = new Call(kind, caller, settings, map, items.slice(at, at + partCountMax));
      part.whole = this;
      this.finished.follow(part.finished);
      this.parts.push(part);
    }
    this.parts.reverse();
  }

  /** Lets later calls use the items of the next parts, which are all by default. */
  releaseParts(count: number = Number.POSITIVE_INFINITY): void {
    for (let left = count; left > 0 && this.parts?.length; left--)
      this.parts.pop()!.finished.release();
  }

  get isWrite(): boolean {
    return this.kind === 'write' || this.kind === 'long write' || this.kind === 'stream';
  }
}
