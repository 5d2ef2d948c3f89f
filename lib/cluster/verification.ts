/**
 * `cluster.verify`: checks that all replicas of every key have the same bytes. It reads the stored
 * rows rather than the Merkle trees of anti-entropy (Dynamo §4.7), because a bug in those trees
 * would hide itself.
 *
 * Each node lists all partitions in one pass, and the lists are merged by key.
 *
 * Invariant: at most two pages of keys and digests from each node are in memory at a time.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../core/base/address.ts';
import { intervalOf } from '../core/base/key-interval.ts';
import { checkAborted, isRingletError } from '../core/errors.ts';
import type { PreferenceLists } from '../core/ring/preference-lists.ts';
import type {
  ClusterHost,
  ListedSpace,
  ReplicaPage,
  ReplicaSummary,
  StoredReplica,
} from '../core/runtime/host.ts';
import { isEqualDigest } from '../core/store/digest.ts';

/**
 * The result of `cluster.verify()`. In a healthy, idle cluster, every count except `keyCount` is 0.
 */
export interface VerifyReport {
  /**
   * The number of keys that were compared. It includes deleted and expired keys until they are
   * garbage-collected, and a few internal records of maps.
   */
  readonly keyCount: number;
  /**
   * The number of keys whose replicas on running nodes are not identical, because one is missing,
   * corrupt or different.
   */
  readonly divergedCount: number;
  /**
   * The number of replicas that are missing from a node that should store them. A deleted or expired
   * key whose remaining replicas are identical counts neither as missing nor as diverged, because
   * garbage collection removes it from one node after another.
   */
  readonly missingCount: number;
  /**
   * The number of replicas and hints that fail their checksum, plus the keys and key ranges that a
   * node has lost to corruption and has not restored.
   */
  readonly damagedCount: number;
  /**
   * The number of records stored on a node that is not one of the key's replica nodes, excluding
   * hints.
   */
  readonly strayCount: number;
  /** The number of hints: writes that a node holds for another node and has not delivered yet. */
  readonly hintCount: number;
  /**
   * The number of nodes that were down or went down during the check. Their replicas were not
   * compared.
   */
  readonly downCount: number;
}

/** Options for `cluster.verify`. */
export interface VerifyOptions {
  /** Aborts the check. The call then rejects with RINGLET_ABORTED. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called with the progress so far and the total number of partitions. All partitions are compared
   * together, so `doneCount` is the completed fraction of the work times `partitionCount`. If the
   * callback throws, the check fails with that error.
   */
  readonly onProgress?: ((doneCount: number, partitionCount: number) => void) | undefined;
}

export interface VerifyScope {
  readonly host: Pick<ClusterHost<unknown>, 'isUp' | 'checkFiles' | 'listRecords' | 'ringReports'> &
    Partial<Pick<ClusterHost<unknown>, 'diskDelayMs'>>;
  readonly nodes: readonly ActorAddress[];
  readonly partitionCount: number;
  readonly preferenceLists: PreferenceLists;
}

/** The position of a listing on one node. */
interface NodeCursor {
  readonly node: ActorAddress;
  /** The replicas that have been listed but not yet compared. */
  readonly copies: StoredReplica[];
  after: RecordKey | null;
  isComplete: boolean;
}

/** A description of the replicas of each key that differs, by partition. */
type Differences = Map<PartitionId, Map<RecordKey, string>>;

/** A node's next page is requested once fewer of its replicas than this wait for comparison. */
const WAITING_COUNT_MIN = 64;

/** The replicas of one key, by node. A corrupt replica is `null`. */
type ReplicasByNode = Map<ActorAddress, ReplicaSummary | null>;

type Counts = { -readonly [Name in keyof VerifyReport]: VerifyReport[Name] };

/** @throws {RingletError} RINGLET_ABORTED */
export async function verifyReplicas(
  scope: VerifyScope,
  options: VerifyOptions = {},
): Promise<VerifyReport> {
  const report = await new Verification(scope, options).run();
  const gaps = (await scope.host.ringReports()).flatMap((node) => node.gaps);
  return { ...report, damagedCount: report.damagedCount + gaps.length };
}

/**
 * Compares the replicas of the keys with a prefix in some partitions.
 *
 * @returns a description of the replicas of each key that is not identical on its replica nodes, or
 * that another node stores. It is `null` if a node is down
 */
export function findDifferences(
  scope: VerifyScope,
  partitions: readonly PartitionId[],
  prefix: string,
  signal: AbortSignal | null = null,
): Promise<Differences | null> {
  return new Verification(scope, { signal: signal ?? undefined }, prefix).differencesIn(partitions);
}

/**
 * Counts the undelivered hints for keys with a prefix.
 *
 * @param partition `undefined` stands for all partitions.
 * @returns `null` if a node is down
 */
export function countHints(
  scope: VerifyScope,
  partition: PartitionId | undefined,
  prefix: string,
): Promise<number | null> {
  return new Verification(scope, {}, prefix).hintCountIn(partition);
}

class Verification {
  private readonly scope: VerifyScope;
  private readonly options: VerifyOptions;
  /** Only keys with this prefix are read. */
  private readonly prefix: string;
  private readonly reached: Set<ActorAddress>;
  /** The number of records that the nodes store, and the number that they have listed. */
  private storedCount = 0;
  private listedCount = 0;
  private doneCount = 0;
  private readonly counts: Counts = {
    keyCount: 0,
    divergedCount: 0,
    missingCount: 0,
    damagedCount: 0,
    strayCount: 0,
    hintCount: 0,
    downCount: 0,
  };

  constructor(scope: VerifyScope, options: VerifyOptions, prefix = '') {
    this.prefix = prefix;
    this.scope = scope;
    this.options = options;
    this.reached = new Set(scope.nodes.filter((node) => scope.host.isUp(node)));
  }

  async run(): Promise<VerifyReport> {
    const { partitionCount, nodes } = this.scope;
    await this.hintCountIn(undefined);
    await this.compareRecords(null, null);
    this.options.onProgress?.(partitionCount, partitionCount);
    this.counts.downCount = nodes.length - this.reached.size;
    return this.counts;
  }

  async differencesIn(partitions: readonly PartitionId[]): Promise<Differences | null> {
    const differences: Differences = new Map();
    const isAll = partitions.length === this.scope.partitionCount;
    if (partitions.length > 0) await this.compareRecords(isAll ? null : partitions, differences);
    return this.hasReachedAll ? differences : null;
  }

  async hintCountIn(partition: PartitionId | undefined): Promise<number | null> {
    await Promise.all([...this.reached].map((node) => this.countHints(node, partition)));
    return this.hasReachedAll ? this.counts.hintCount : null;
  }

  private get hasReachedAll(): boolean {
    return this.reached.size === this.scope.nodes.length;
  }

  private cursorOf(node: ActorAddress): NodeCursor {
    return { node, copies: [], after: intervalOf(this.prefix).after, isComplete: false };
  }

  /** Lists a node's next page. If the node goes down, it is excluded from the comparison. */
  private async advance(
    cursor: NodeCursor,
    space: ListedSpace,
    partitions: readonly PartitionId[] | null,
  ): Promise<ReplicaPage | null> {
    const { prefix } = this;
    const end = intervalOf(prefix).through;
    try {
      const page = await this.scope.host.listRecords(cursor.node, space, partitions, cursor.after);
      cursor.copies.push(...page.copies.filter(({ key }) => key.startsWith(prefix)));
      cursor.after = page.through;
      cursor.isComplete = page.through === null || (end !== null && page.through > end);
      return page;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_NODE_STOPPED')) throw error;
      this.reached.delete(cursor.node);
      cursor.copies.length = 0;
      cursor.isComplete = true;
      return null;
    }
  }

  private async countHints(node: ActorAddress, only: PartitionId | undefined): Promise<void> {
    let cursor = this.cursorOf(node);
    for (let partition: PartitionId | null = only ?? (0 as PartitionId); partition !== null; ) {
      checkAborted('verify()', this.options.signal);
      const page = await this.advance(cursor, 'hints', [partition]);
      for (const { content } of cursor.copies.splice(0)) {
        this.counts.hintCount++;
        if (content === null) this.counts.damagedCount++;
      }
      if (!cursor.isComplete) continue;
      partition = only === undefined ? (page?.nextPartition ?? null) : null;
      cursor = this.cursorOf(node);
    }
  }

  /** @param differences Receives the keys that differ, for a repair. */
  private async compareRecords(
    partitions: readonly PartitionId[] | null,
    differences: Differences | null,
  ): Promise<void> {
    const cursors = [...this.reached].map((node) => this.cursorOf(node));
    let open = cursors;
    do {
      checkAborted(differences === null ? 'verify()' : 'repair()', this.options.signal);
      const low = open.filter(({ copies }) => copies.length < WAITING_COUNT_MIN);
      const pages = await Promise.all(low.map((one) => this.advance(one, 'records', partitions)));
      open = open.filter(({ isComplete }) => !isComplete);
      const [through = null] = open.map(({ after }) => after).sort();
      for (const [partition, keys] of takeThrough(cursors, through)) {
        for (const [key, copies] of keys) {
          if (this.checkKey(partition, copies) || differences === null) continue;
          if (!differences.has(partition)) differences.set(partition, new Map());
          differences.get(partition)!.set(key, describe(copies));
        }
      }
      this.reportProgress(pages);
    } while (open.length > 0);
  }

  private reportProgress(pages: readonly (ReplicaPage | null)[]): void {
    const { partitionCount } = this.scope;
    for (const page of pages) {
      this.storedCount += page?.recordCount ?? 0;
      this.listedCount += page?.copies.length ?? 0;
    }
    if (this.listedCount >= this.storedCount) return;
    const doneCount = Math.floor((partitionCount * this.listedCount) / this.storedCount);
    if (doneCount > this.doneCount) this.options.onProgress?.(doneCount, partitionCount);
    this.doneCount = doneCount;
  }

  /**
   * Updates the counts for one key. Returns `true` if the key is identical on its replica nodes and
   * stored nowhere else.
   */
  private checkKey(partition: PartitionId, copies: ReplicasByNode): boolean {
    const { counts } = this;
    const contents = [...copies.values()];
    const sound = contents.filter((content) => content !== null);
    counts.keyCount++;
    counts.damagedCount += contents.length - sound.length;
    const [first] = sound;
    if (first === undefined) {
      // All replicas are corrupt, so the key's replication factor and replica nodes are unknown.
      counts.divergedCount++;
      return false;
    }
    const n = Math.max(...sound.map(({ replicationFactor }) => replicationFactor));
    const owners = this.scope.preferenceLists
      .of(partition, n)
      .filter((node) => this.reached.has(node));
    const owned = owners.map((node) => copies.get(node));
    counts.strayCount += [...copies.keys()].filter((node) => !owners.includes(node)).length;
    const isEqual = areEqual(owned);
    if (!isEqual && !isPartlyCollected(owned)) {
      counts.divergedCount++;
      counts.missingCount += owned.filter((content) => content === undefined).length;
    }
    return isEqual && copies.size === owners.length;
  }
}

/** Removes the replicas up to a key that all nodes have reached, and groups them by their key. */
function takeThrough(
  cursors: readonly NodeCursor[],
  through: RecordKey | null,
): Map<PartitionId, Map<RecordKey, ReplicasByNode>> {
  const taken = new Map<PartitionId, Map<RecordKey, ReplicasByNode>>();
  for (const { node, copies } of cursors) {
    const count = copies.findLastIndex(({ key }) => through === null || key <= through) + 1;
    for (const { partition, key, content } of copies.splice(0, count)) {
      if (!taken.has(partition)) taken.set(partition, new Map());
      const keys = taken.get(partition)!;
      if (!keys.has(key)) keys.set(key, new Map());
      keys.get(key)!.set(node, content);
    }
  }
  return taken;
}

/** Returns a string that changes whenever one of the replicas does. */
function describe(copies: ReplicasByNode): string {
  return JSON.stringify([...copies].sort(([one], [other]) => one - other));
}

/**
 * Returns true if the replicas differ only as they do during garbage collection, which removes a
 * tombstone or prunes a version vector on one node after another.
 */
function isPartlyCollected(copies: readonly (ReplicaSummary | null | undefined)[]): boolean {
  const uncollected = copies.find((copy) => copy?.collectedDigest !== undefined);
  if (uncollected?.collectedDigest === undefined) return false;
  const { digest, collectedDigest } = uncollected;
  return copies.every((copy) => {
    if (copy === null) return false;
    if (copy === undefined) return collectedDigest === null;
    return (
      isEqualDigest(copy.digest, digest) || isEqualDigest(copy.digest, collectedDigest ?? digest)
    );
  });
}

/** Returns true if all replicas exist, are intact and are identical, or if the list is empty. */
function areEqual(copies: readonly (ReplicaSummary | null | undefined)[]): boolean {
  const [first] = copies;
  return copies.every(
    (copy) => copy != null && first != null && isEqualDigest(copy.digest, first.digest),
  );
}
