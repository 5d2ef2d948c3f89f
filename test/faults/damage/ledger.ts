/**
 * Judges the reads of a round. It knows every write, and which replicas the damage has hit.
 *
 * - A read never returns anything but the latest write, until the user accepts a loss.
 * - After that, an item can revert only if neither a replica nor an intent of its latest write was intact, and the
 *   preview of the loss included it.
 * - Before that, reads may keep failing only if a majority of a record's replicas is in doubt,
 *   because that majority could have acknowledged a later write. If that record may be an intent, all reads may fail.
 */
import { isDeepStrictEqual } from 'node:util';
import { type RecordKey, SEQUENCE_KEY } from '../../../lib/core/base/address.ts';
import {
  ABSENT,
  ids,
  intendedWrites,
  itemValue,
  storedId,
  storedVersion,
  type Value,
} from './items.ts';
import type { Replica, StoreLayout } from './store-layout.ts';
import type { Template } from './templates.ts';

/** The effect of permanent damage on one node. */
export interface Impact {
  readonly layout: Pick<StoreLayout, 'node' | 'replicas'>;
  /** The records whose replica on this node may be unreadable. */
  readonly keys: ReadonlySet<RecordKey>;
  /** Those of the keys whose own bytes are damaged, so that salvage cannot find them either. */
  readonly destroyedKeys: ReadonlySet<RecordKey>;
  /** True if the node may be unable to tell which records it has lost. */
  readonly isUnbounded: boolean;
  /** True if the node may be unable to tell which intents it had. */
  readonly hitsIntents: boolean;
}

function isMajority(nodes: readonly string[], matches: (node: string) => boolean): boolean {
  return nodes.filter(matches).length > nodes.length / 2;
}

export class Ledger {
  /** The items of whose latest write no intact replica is left. */
  readonly lost = new Set<number>();
  /** True while a node has a file of another node, which only `recover` sets aside. */
  hasForeignFile = false;
  /** The nodes that have lost commits, and have not reported that yet. */
  readonly unreportedNodes = new Set<string>();
  private readonly histories: number[][];
  /** The versions that a read of each item may return. A failed write adds a second one. */
  private readonly allowed: number[][];
  private readonly replicaNodes: Template['replicaNodes'];
  private readonly unboundedNodes = new Set<string>();
  private readonly doubtedKeys = new Set<RecordKey>();
  private readonly doubtedIds = new Set<number | null>();
  private areIntentsDoubted = false;

  constructor({ histories, replicaNodes }: Template) {
    this.histories = histories.map((history) => [...history]);
    this.allowed = histories.map((history) => history.slice(-1));
    this.replicaNodes = replicaNodes;
  }

  /** Performs and records a write. Each item may be written only once in a round. */
  async write(
    id: number,
    isDelete: boolean,
    perform: (version: number) => Promise<void>,
  ): Promise<void> {
    const version = isDelete ? ABSENT : this.histories[id]!.length;
    this.histories[id]!.push(version);
    this.allowed[id]!.push(version);
    await perform(version);
    this.allowed[id] = [version];
    this.lost.delete(id);
    this.doubtedIds.delete(id);
  }

  /** Records damage, given its impact on every node. */
  recordDamage(impacts: readonly Impact[]): void {
    for (const { layout, isUnbounded } of impacts)
      if (isUnbounded) this.unboundedNodes.add(layout.node);
    const all = impacts.flatMap(({ layout }) => [...layout.replicas.values()]);
    const intact = impacts.flatMap(({ layout, destroyedKeys }) =>
      [...layout.replicas.values()].filter(({ key }) => !destroyedKeys.has(key)),
    );
    const doubtedPartitions = new Set<number>();
    const stored = this.latestIn(intact);
    for (const key of new Set(impacts.flatMap(({ keys }) => [...keys]))) {
      const id = storedId(key);
      const { partition } = impacts.flatMap(({ layout }) => layout.replicas.get(key) ?? [])[0]!;
      const isInDoubt = (node: string): boolean =>
        this.unboundedNodes.has(node) ||
        impacts.some(({ keys, layout }) => layout.node === node && keys.has(key));
      if (!isMajority(this.replicaNodes[partition] ?? [], isInDoubt)) continue;
      this.doubtedKeys.add(key);
      this.doubtedIds.add(id);
      doubtedPartitions.add(partition);
      if (id !== null && !stored.has(id)) this.lost.add(id);
    }
    const home = all.find(({ key }) => key === SEQUENCE_KEY)?.partition ?? -1;
    const hidesIntents = (node: string): boolean =>
      this.unboundedNodes.has(node) ||
      impacts.some(({ layout, hitsIntents }) => layout.node === node && hitsIntents);
    if (doubtedPartitions.has(home) && isMajority(this.replicaNodes[home]!, hidesIntents))
      this.areIntentsDoubted = true;
    const intended = this.latestIntendedIn(intact);
    const known = new Set(all.map(({ key }) => storedId(key)));
    for (const { id, version, partition } of all.flatMap(intendedWrites)) {
      if (stored.has(id) || !this.allowed[id]!.includes(version)) continue;
      if (this.areIntentsDoubted && !intended.has(id)) this.lost.add(id);
      // A new item cannot always be told from the unreadable keys around it, which may include a later write.
      if (known.has(id) || !doubtedPartitions.has(partition)) continue;
      this.doubtedIds.add(id);
      this.lost.add(id);
    }
  }

  /** Returns the items whose latest write is one of these replicas. */
  private latestIn(replicas: readonly Replica[]): Set<number> {
    return this.latestOf(
      replicas.map(({ key, record }) => ({ id: storedId(key), version: storedVersion(record) })),
    );
  }

  /** Returns the items whose latest write is in an intent among these replicas. */
  private latestIntendedIn(replicas: readonly Replica[]): Set<number> {
    return this.latestOf(replicas.flatMap(intendedWrites));
  }

  private latestOf(writes: readonly { id: number | null; version: number }[]): Set<number> {
    return new Set(
      writes.flatMap(({ id, version }) =>
        id !== null && this.allowed[id]!.includes(version) ? id : [],
      ),
    );
  }

  /** Records that only these nodes are sure to have their replicas, because the others lost files. */
  recordSurvivors(intact: readonly StoreLayout[]): void {
    if (this.mustOpen) return;
    const replicas = intact.flatMap((layout) => [...layout.replicas.values()]);
    const surviving = this.latestIn(replicas).union(this.latestIntendedIn(replicas));
    for (const id of ids) if (!surviving.has(id)) this.lost.add(id);
  }

  acceptLoss(isPreviewed: (id: number) => boolean): void {
    for (const id of this.lost) if (isPreviewed(id)) this.allowed[id] = this.histories[id]!;
    this.hasForeignFile = false;
    this.unreportedNodes.clear();
    this.unboundedNodes.clear();
    this.doubtedKeys.clear();
    this.doubtedIds.clear();
    this.areIntentsDoubted = false;
  }

  get mustOpen(): boolean {
    const isUnbounded = (node: string): boolean => this.unboundedNodes.has(node);
    return (
      !this.hasForeignFile && !this.replicaNodes.some((nodes) => isMajority(nodes, isUnbounded))
    );
  }

  get mustServeAll(): boolean {
    return this.mustOpen && this.doubtedKeys.size === 0;
  }

  /** Returns true if a write has failed, and no get has shown yet that it was applied. */
  isInDoubt(id: number): boolean {
    return this.allowed[id]!.length > 1;
  }

  mustServe(id: number): boolean {
    // A key without a record cannot always be told from the unreadable keys around it.
    if (this.allowed[id]!.includes(ABSENT)) return this.mustServeAll;
    return this.mustOpen && !this.areIntentsDoubted && !this.doubtedIds.has(id);
  }

  /** Checks the result of a get. Gets are linearizable, so later reads cannot return an older one. */
  checkGet(id: number, value: Value | undefined): void {
    this.check('a get', id, value);
    const version = value?.version ?? ABSENT;
    const hasReverted = this.allowed[id] === this.histories[id];
    if (hasReverted || version === this.allowed[id]!.at(-1)) this.allowed[id] = [version];
  }

  /** Checks a listing of all items or of those with one color, up to the item with the ID `end`. */
  checkListing(listed: ReadonlyMap<number, Value>, color: number | null, end = ids.length): void {
    const read = color === null ? 'a scan' : `the index query for ${color}`;
    for (const [id, value] of listed) {
      this.check(read, id, value);
      if (color !== null && value.color !== color) throw new Error(`${read} returned item ${id}`);
    }
    for (const id of ids.slice(0, end)) {
      if (!listed.has(id) && this.matches(id, color).every(Boolean))
        this.check(read, id, undefined);
    }
  }

  checkCount(count: number, color: number | null): void {
    const min = ids.filter((id) => this.matches(id, color).every(Boolean)).length;
    const max = ids.filter((id) => this.matches(id, color).some(Boolean)).length;
    if (count >= min && count <= max) return;
    throw new Error(
      `WRONG READ: the count of ${color === null ? 'all items' : `color ${color}`} is ${count}, expected ${min} to ${max}`,
    );
  }

  private matches(id: number, color: number | null): boolean[] {
    return this.allowed[id]!.map(
      (version) =>
        version !== ABSENT && (color === null || itemValue(id, version)!.color === color),
    );
  }

  private check(read: string, id: number, value: Value | undefined): void {
    const version = value?.version ?? ABSENT;
    const isIntact = isDeepStrictEqual(value, itemValue(id, version));
    if (isIntact && this.allowed[id]?.includes(version)) return;
    const show = (one: number): string => (one === ABSENT ? 'absent' : `version ${one}`);
    const state = this.lost.has(id) ? 'no intact replica' : 'an intact replica';
    throw new Error(
      `WRONG READ: ${read} found item ${id} ${isIntact ? show(version) : 'corrupt'}, expected ${this.allowed[id]?.map(show).join(' or ')}; it has ${state}`,
    );
  }
}
