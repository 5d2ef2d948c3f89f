/**
 * Makes reads old on command. The cluster has the last writes, so this remembers what changed items were before, and
 * reads that are to be old show that for a while.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import type { Sender } from '../../sender.ts';
import { nameOfKey, type PrimaryKey } from '../tables/key-schema.ts';
import type { Item } from '../values/attribute-value.ts';

export interface RecentChange {
  readonly name: string;
  readonly before: Item | undefined;
  readonly timeMs: number;
  readonly writer: Sender | null;
  /** The indexes whose reads know of it from now on; '' is the table. */
  readonly visibleTo: Set<string>;
}

/** What a read does not know yet. */
export class ReplicationLag {
  private readonly ms: number;
  private readonly mayMiss: (change: RecentChange) => boolean;
  private readonly source: string;
  /** The changes that the read has missed. */
  readonly missed = new Set<RecentChange>();

  /** @param ms The age of the oldest change that it may miss. @param source The index that it reads; '' for the table. */
  constructor(ms: number, mayMiss: (change: RecentChange) => boolean = () => true, source = '') {
    this.ms = ms;
    this.mayMiss = mayMiss;
    this.source = source;
  }

  misses(change: RecentChange): boolean {
    const isKnown = change.visibleTo.has(this.source);
    return !isKnown && change.timeMs > hostTime.wallMs - this.ms && this.mayMiss(change);
  }

  /** Later reads of the same index know what this one has missed. */
  catchUp(): void {
    for (const { visibleTo } of this.missed) visibleTo.add(this.source);
  }
}

/** Old changes go whenever there are so many more. */
const PRUNE_INTERVAL_COUNT = 1000;

export class RecentChanges {
  private readonly lagMs: () => number;
  private changes: RecentChange[] = [];

  /** @param lagMs The longest {@link ReplicationLag} that a read may have. It may change at any time. */
  constructor(lagMs: () => number) {
    this.lagMs = lagMs;
  }

  /** Asked before each write. While no read is old, earlier changes are forgotten. */
  get isOn(): boolean {
    if (this.lagMs() > 0) return true;
    if (this.changes.length > 0) this.changes = [];
    return false;
  }

  /** @param before What the item is just before it changes. */
  record(key: PrimaryKey, before: Item | undefined, writer: Sender | null): void {
    const name = nameOfKey(key);
    this.changes.push({ name, before, timeMs: hostTime.wallMs, writer, visibleTo: new Set() });
    if (this.changes.length % PRUNE_INTERVAL_COUNT === 0) this.prune();
  }

  /**
   * Finds the items that a read shows as they were: for each the oldest change that it misses, by the name of the
   * item's key. Whoever knows a change also knows the earlier ones of that item.
   */
  read(lag: ReplicationLag): ReadonlyMap<string, RecentChange> {
    this.prune();
    const missed = new Map<string, RecentChange>();
    const known = new Set<string>();
    for (const change of this.changes.toReversed()) {
      if (known.has(change.name)) continue;
      if (lag.misses(change)) missed.set(change.name, change);
      else known.add(change.name);
    }
    return missed;
  }

  private prune(): void {
    const sinceMs = hostTime.wallMs - this.lagMs();
    this.changes = this.changes.filter(({ timeMs }) => timeMs > sinceMs);
  }
}
