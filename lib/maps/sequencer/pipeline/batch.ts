/** A staged change, and the batch of changes that one commit makes durable. */

import type { RecordKey } from '../../../core/base/address.ts';
import type { Deadline } from '../../../core/base/deadlines.ts';
import type { Begin } from '../../../core/base/steps.ts';
import { SharedMeter } from '../../../core/base/work-counts.ts';
import type { Linked } from '../../../core/runtime/request-list.ts';
import type { ItemWrite } from '../../contract/format/item.ts';
import { RangeSet } from '../../contract/format/range-set.ts';
import type { SharedTask } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { Commit, PendingEntry, StagedChange, WriteState } from '../tracking/write-tracker.ts';
import type { ClaimedWrites, StagedWrite } from '../unique/unique-claims.ts';

export const NONE: readonly never[] = [];

/** The place of a call in the order of the calls on its keys (`rerun-order.ts`). */
export interface RankedCall {
  readonly rank: number;
  readonly keys: readonly RecordKey[];
}

/** A change is `done` if its caller can get its result or its error. Otherwise, it had no effect and runs again. */
export type Outcome = 'done' | 'rerun' | 'rerun-alone';

/** A write of an item that has not been committed. */
export interface StagedItem {
  readonly change: Change;
  readonly write: ItemWrite;
}

/** One run of a change, from its decision until its outcome is known. */
export class Change implements StagedChange, Linked<Change> {
  previous: Change | null = null;
  next: Change | null = null;
  readonly call: RankedCall;
  readonly settings: TimedSettings;
  /** True if the change must not share a commit, and builds only on durable values. */
  readonly isAlone: boolean;
  /** True if it has released its locks while its callback was still running. */
  hasYielded = false;
  writes: readonly StagedWrite[] = NONE;
  entries: readonly PendingEntry[] = NONE;
  /** The pending changes whose writes it has read or replaces. */
  seen: readonly Change[] = NONE;
  /** The keys and ranges that it has read without writing them. */
  ranges: RangeSet = NO_RANGES;
  claimed: ClaimedWrites | null = null;
  /** The checks that the items which it assumes to be new do not exist. */
  assumptions: readonly SharedTask<boolean>[] = NONE;
  /** The probes that must succeed before it shares a commit. */
  probes: readonly SharedTask<boolean>[] = NONE;
  /** The staged writes that its own have replaced. */
  replaced: Map<RecordKey, StagedItem> | null = null;
  /** True once another change or a running transaction has read or replaced one of its writes. */
  isSeen = false;
  /** True if other transactions are likely to follow it on the same keys. */
  isContended = false;
  /** True for a `getMany` that follows a write of its client (`ordered-read.ts`). */
  isOrderedRead = false;
  /** True for such a read, and for a write that follows one. They would otherwise commit one after the other. */
  isLinkedByRead = false;
  /** Returns true while a transaction is running that will probably join its batch. */
  hasSuccessor: (() => boolean) | null = null;
  /** Its position in the order of staging. */
  order = 0;
  batch!: Batch;
  deadline: Deadline | null = null;
  /** The sequence number of each item after the change, or `null` if the caller gets `error`. */
  result: readonly number[] | null = null;
  error: unknown = null;
  outcome: Outcome | null = null;
  private onEnd: ((outcome: Outcome) => void) | null = null;

  constructor(call: RankedCall, settings: TimedSettings, isAlone: boolean) {
    this.call = call;
    this.settings = settings;
    this.isAlone = isAlone;
  }

  get commit(): Commit | null {
    return this.batch.commit;
  }

  get isSound(): boolean {
    return this.batch.state !== 'failed' && this.batch.state !== 'in-doubt';
  }

  /** True if all changes that it has seen are sound. */
  get hasSoundBase(): boolean {
    for (const { isSound } of this.seen) if (!isSound) return false;
    return true;
  }

  get isRunning(): boolean {
    return this.batch.isRunning;
  }

  onSettled(resume: () => void): void {
    this.batch.onSettled(resume);
  }

  /** A coroutine yields this to wait for the outcome. */
  readonly ending: Begin<unknown> = (onDone) => {
    if (this.outcome === null) this.onEnd = onDone;
    else onDone(this.outcome);
  };

  end(outcome: Outcome): void {
    if (this.outcome !== null) return;
    this.outcome = outcome;
    this.onEnd?.(outcome);
    // A change may outlive its caller's coroutine, and must not keep that in memory.
    this.onEnd = null;
  }

  reject(error: unknown): void {
    if (this.outcome !== null) return;
    this.result = null;
    this.error = error;
    this.end('done');
  }
}

const NO_RANGES = new RangeSet();

export class Batch {
  /** Changes can join an `open` batch. It is `sealed` once another batch follows it. */
  state: 'open' | 'sealed' | WriteState = 'open';
  changes: readonly Change[] = NONE;
  /** The changes of one key that write nothing, and only wait for a write in this batch. */
  dependents: Change[] | null = null;
  /** The pending batches that must commit before this one, and those that wait for it. */
  predecessors: readonly Batch[] = NONE;
  successors: Batch[] | null = null;
  itemCount = 0;
  bytes = 0;
  commit: Commit | null = null;
  /** The end of the commit delay, during which the batch waits for running transactions to join. */
  delay: Deadline | null = null;
  /** Run when the batch has ended or is in doubt. */
  waiters: (() => void)[] | null = null;
  private writesByKey: Map<RecordKey, ItemWrite> | null = null;

  /** The changes and their dependents, in the order of their calls. */
  get callers(): readonly Change[] {
    return this.dependents === null
      ? this.changes
      : [...this.changes, ...this.dependents].sort(byRank);
  }

  get isWaiting(): boolean {
    return this.state === 'open' || this.state === 'sealed';
  }

  get isReady(): boolean {
    return this.isWaiting && this.predecessors.length === 0;
  }

  /** True until the batch has ended or is in doubt. */
  get isRunning(): boolean {
    return this.isWaiting || this.state === 'writing';
  }

  /** The combined settings of its changes, with the last of their deadlines. */
  get settings(): TimedSettings {
    if (this.changes.length === 1) return this.changes[0]!.settings;
    const each = this.changes.map(({ settings }) => settings);
    const last = each.reduce((one, other) => (other.endMs > one.endMs ? other : one));
    const meters = each.flatMap(({ meter }) => meter ?? NONE);
    return {
      ...last,
      // A commit for several locations has none, so that a problem at one cannot fail the others.
      location: each.every(({ location }) => location === last.location)
        ? last.location
        : undefined,
      meter: meters.length === 0 ? undefined : new SharedMeter(meters),
      traces: last.traces && [...new Set(each.flatMap(({ traces }) => traces ?? NONE))],
    };
  }

  /** Returns the last write of one of its items, or `null` unless the batch has committed. */
  committedWriteOf(key: RecordKey): ItemWrite | null {
    if (this.state !== 'committed') return null;
    this.writesByKey ??= new Map(
      this.commit!.items.map((one) => [one.location.recordKey, one.write]),
    );
    return this.writesByKey.get(key)!;
  }

  follow(earlier: Batch): void {
    if (earlier.state === 'open') earlier.state = 'sealed';
    if (this.predecessors.includes(earlier)) return;
    this.predecessors = [...this.predecessors, earlier];
    earlier.successors ??= [];
    earlier.successors.push(this);
  }

  /** Call this when a predecessor has committed. */
  stopFollowing(earlier: Batch): void {
    this.predecessors = this.predecessors.filter((other) => other !== earlier);
    // A batch must not keep collecting predecessors that are younger than itself.
    if (
      this.state === 'open' &&
      this.predecessors.length > 0 &&
      earlier.changes[0]!.order > this.changes[0]!.order
    )
      this.state = 'sealed';
  }

  onSettled(resume: () => void): void {
    this.waiters ??= [];
    this.waiters.push(resume);
  }

  wake(): void {
    if (this.waiters !== null) for (const resume of this.waiters.splice(0)) resume();
  }
}

/** Returns one write for each item, which has the effect of all of its writes. */
export function coalesce(writes: readonly StagedWrite[]): StagedWrite[] {
  return Array.from(Map.groupBy(writes, ({ location }) => location.recordKey).values(), (own) => {
    const [first, last] = [own[0]!, own.at(-1)!];
    if (first === last) return first;
    // Entries that were computed for other index definitions count as unknown.
    const oldEntries = first.entries?.map === last.entries?.map ? first.entries?.oldEntries : null;
    const entries = last.entries && {
      ...last.entries,
      oldEntries: oldEntries ?? null,
      changed: undefined,
    };
    return { ...first, write: last.write, entries };
  });
}

export function byRank(one: Change, other: Change): number {
  return one.call.rank - other.call.rank;
}
