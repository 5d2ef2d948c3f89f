/**
 * `cluster.verify`: checks that all replicas of every key have the same bytes. It reads the stored
 * rows rather than the Merkle trees of anti-entropy (Dynamo §4.7), because a bug in those trees
 * would hide itself.
 *
 * Invariant: only the keys and digests of one partition are in memory at a time.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import { intervalOf } from '../../core/base/key-interval.ts';
import { checkAborted, isRingletError } from '../../core/errors.ts';
import type { PreferenceLists } from '../../core/ring/preference-lists.ts';
import type {
  ClusterHost,
  ListedSpace,
  ReplicaSummary,
  StoredReplica,
} from '../../core/runtime/host.ts';
import { isEqualDigest } from '../../core/store/digest.ts';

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
  /** Aborts the check after the current partition. The call then rejects with RINGLET_ABORTED. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called with the number of partitions compared so far and the total number of partitions. If the
   * callback throws, the check fails with that error.
   */
  readonly onProgress?: ((doneCount: number, partitionCount: number) => void) | undefined;
}

export interface VerifyScope {
  readonly host: Pick<ClusterHost<unknown>, 'isUp' | 'checkFiles' | 'listRecords' | 'ringReports'>;
  readonly nodes: readonly ActorAddress[];
  readonly partitionCount: number;
  readonly preferenceLists: PreferenceLists;
}

/** One node's replicas of the keys in a partition. */
interface NodeReplicas {
  readonly node: ActorAddress;
  readonly copies: readonly StoredReplica[];
}

interface PartitionReplicas {
  readonly holdings: readonly NodeReplicas[];
  /** The next partition in which any node has a record, or `null` if there is none. */
  readonly next: PartitionId | null;
}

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
 * Compares the replicas of the keys with a prefix in one partition.
 *
 * @returns a description of the replicas of each key that is not identical on its replica nodes, or
 * that another node stores. It is `null` if a node is down
 */
export function findDifferences(
  scope: VerifyScope,
  partition: PartitionId,
  prefix: string,
): Promise<ReadonlyMap<RecordKey, string> | null> {
  return new Verification(scope, {}, prefix).differencesIn(partition);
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
    await this.scan('hints', (_, holdings) => this.countHints(holdings));
    await this.scan('records', (partition, holdings) => {
      this.compare(partition, holdings);
      this.options.onProgress?.(partition + 1, partitionCount);
    });
    this.options.onProgress?.(partitionCount, partitionCount);
    this.counts.downCount = nodes.length - this.reached.size;
    return this.counts;
  }

  async differencesIn(partition: PartitionId): Promise<ReadonlyMap<RecordKey, string> | null> {
    const { holdings } = await this.read('records', partition);
    return this.hasReachedAll ? this.compare(partition, holdings) : null;
  }

  async hintCountIn(partition: PartitionId | undefined): Promise<number | null> {
    if (partition === undefined)
      await this.scan('hints', (_, holdings) => this.countHints(holdings));
    else this.countHints((await this.read('hints', partition)).holdings);
    return this.hasReachedAll ? this.counts.hintCount : null;
  }

  private get hasReachedAll(): boolean {
    return this.reached.size === this.scope.nodes.length;
  }

  /** Visits, in order, each partition in which any node has a record. */
  private async scan(
    space: ListedSpace,
    visit: (partition: PartitionId, holdings: readonly NodeReplicas[]) => void,
  ): Promise<void> {
    for (let partition: PartitionId | null = 0 as PartitionId; partition !== null; ) {
      checkAborted('verify()', this.options.signal);
      const { holdings, next }: PartitionReplicas = await this.read(space, partition);
      visit(partition, holdings);
      partition = next;
    }
  }

  private async read(space: ListedSpace, partition: PartitionId): Promise<PartitionReplicas> {
    const holdings: NodeReplicas[] = [];
    let next: PartitionId | null = null;
    const collect = async (node: ActorAddress): Promise<void> => {
      const { copies, nextPartition } = await this.list(node, space, partition);
      holdings.push({ node, copies });
      if (next === null || (nextPartition !== null && nextPartition < next)) next = nextPartition;
    };
    await Promise.all([...this.reached].map(collect));
    return { holdings: holdings.filter(({ node }) => this.reached.has(node)), next };
  }

  /**
   * Lists a node's records in a partition. If the node goes down, it is excluded from the
   * comparison.
   */
  private async list(
    node: ActorAddress,
    space: ListedSpace,
    partition: PartitionId,
  ): Promise<{ copies: StoredReplica[]; nextPartition: PartitionId | null }> {
    const copies: StoredReplica[] = [];
    const { prefix } = this;
    const interval = intervalOf(prefix);
    try {
      for (let { after } = interval; ; ) {
        const page = await this.scope.host.listRecords(node, space, partition, after);
        copies.push(...page.copies.filter(({ key }) => key.startsWith(prefix)));
        after = page.copies.at(-1)?.key ?? null;
        const isPastPrefix =
          after !== null && interval.through !== null && after > interval.through;
        if (!page.hasMore || isPastPrefix) return { copies, nextPartition: page.nextPartition };
      }
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_NODE_STOPPED')) throw error;
      this.reached.delete(node);
      return { copies: [], nextPartition: null };
    }
  }

  private countHints(holdings: readonly NodeReplicas[]): void {
    for (const { copies } of holdings) {
      this.counts.hintCount += copies.length;
      this.counts.damagedCount += copies.filter(({ content }) => content === null).length;
    }
  }

  /** Compares the replicas of each key in a partition, and describes the keys that differ. */
  private compare(
    partition: PartitionId,
    holdings: readonly NodeReplicas[],
  ): Map<RecordKey, string> {
    const copiesByKey = new Map<RecordKey, ReplicasByNode>();
    for (const { node, copies } of holdings) {
      for (const { key, content } of copies) {
        const found = copiesByKey.get(key);
        if (found === undefined) copiesByKey.set(key, new Map([[node, content]]));
        else found.set(node, content);
      }
    }
    const differences = new Map<RecordKey, string>();
    for (const [key, copies] of copiesByKey) {
      if (!this.checkKey(partition, copies)) differences.set(key, describe(copies));
    }
    return differences;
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
