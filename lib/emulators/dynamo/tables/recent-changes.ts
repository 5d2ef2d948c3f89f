/**
 * Simulates replication lag for the faults `staleReads` and `indexLagMs`. The cluster always has
 * the latest writes, so this module keeps the previous versions of recently changed items, and a
 * stale read returns those instead.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import type { Sender } from '../../sender.ts';
import type { Item } from '../values/attribute-value.ts';
import { nameOfKey, type PrimaryKey } from '../values/key-schema.ts';

export interface RecentChange {
  readonly name: string;
  readonly before: Item | undefined;
  readonly timeMs: number;
  readonly writer: Sender | null;
  /**
   * The names of the indexes in which this change is already visible, so later reads must not miss
   * it. '' stands for the table itself.
   */
  readonly visibleTo: Set<string>;
}

/** The simulated lag of one read, which decides which recent changes the read misses. */
export class ReplicationLag {
  private readonly ms: number;
  private readonly mayMiss: (change: RecentChange) => boolean;
  private readonly source: string;
  /** The changes that the read has missed. */
  readonly missed = new Set<RecentChange>();

  /**
   * @param ms The age of the oldest change that the read may miss.
   * @param source The name of the index that is read, or '' for the table.
   */
  constructor(ms: number, mayMiss: (change: RecentChange) => boolean = () => true, source = '') {
    this.ms = ms;
    this.mayMiss = mayMiss;
    this.source = source;
  }

  misses(change: RecentChange): boolean {
    const isKnown = change.visibleTo.has(this.source);
    return !isKnown && change.timeMs > hostTime.wallMs - this.ms && this.mayMiss(change);
  }

  /** Makes the changes that this read missed visible to later reads of the same index. */
  catchUp(): void {
    for (const { visibleTo } of this.missed) visibleTo.add(this.source);
  }
}

/** Outdated changes are pruned whenever the list's length reaches a multiple of this number. */
const PRUNE_INTERVAL_COUNT = 1000;

export class RecentChanges {
  private readonly lagMs: () => number;
  private changes: RecentChange[] = [];
  /** The last change of each item until it succeeds. A failed one may still be in flight. */
  private readonly inFlight = new Map<string, RecentChange>();
  /** The changes whose previous version may not be durable. Reads ignore them. */
  private readonly unconfirmed = new WeakSet<RecentChange>();

  /**
   * @param lagMs Returns the longest lag that a read may have. The value can change at any time.
   */
  constructor(lagMs: () => number) {
    this.lagMs = lagMs;
  }

  /**
   * True if a replication lag is simulated, so that writes must be recorded. If there is no lag,
   * reading this property also discards the recorded changes.
   */
  get isOn(): boolean {
    if (this.lagMs() > 0) return true;
    if (this.changes.length > 0) this.changes = [];
    if (this.inFlight.size > 0) this.inFlight.clear();
    return false;
  }

  /**
   * Records a change of an item.
   * @param before The item immediately before the change.
   * @returns A function to call when the write has ended. If the item had another write in flight,
   * `before` is known to be durable only once this one has succeeded.
   */
  record(
    key: PrimaryKey,
    before: Item | undefined,
    writer: Sender | null,
  ): (isStored: boolean) => void {
    const name = nameOfKey(key);
    const change = { name, before, timeMs: hostTime.wallMs, writer, visibleTo: new Set<string>() };
    if (this.inFlight.has(name)) this.unconfirmed.add(change);
    this.inFlight.set(name, change);
    if (this.changes.push(change) % PRUNE_INTERVAL_COUNT === 0) this.prune();
    return (isStored) => {
      if (!isStored) return;
      this.unconfirmed.delete(change);
      if (this.inFlight.get(name) === change) this.inFlight.delete(name);
    };
  }

  /**
   * Finds the changes that a stale read misses. For each item, it returns the oldest missed change,
   * keyed by the name of the item's key. If the read sees a change, it also sees all earlier
   * changes of the same item.
   */
  read(lag: ReplicationLag): ReadonlyMap<string, RecentChange> {
    this.prune();
    const missed = new Map<string, RecentChange>();
    const known = new Set<string>();
    for (const change of this.changes.toReversed()) {
      if (known.has(change.name) || this.unconfirmed.has(change)) continue;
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
