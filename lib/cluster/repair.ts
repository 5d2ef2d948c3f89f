/**
 * Implements `cluster.repair`, which runs anti-entropy (Dynamo §4.7) now instead of in the background.
 *
 * A node's report that a partition is in sync is not enough. Corruption that is found later in the repair
 * makes a node rebuild its store, which can leave gaps in the partitions that were already compared.
 *
 * Invariants:
 * 1. Only one node runs a comparison at a time, so the load of a repair does not grow with the ring.
 * 2. A repair is complete only if each partition has passed the check of `cluster.verify` since the last
 *    time that a node stopped or a hint was pending.
 * 3. The replicas are read from the nodes' files, because a cached page can hide a corrupt one.
 */

import type { Client, ClientRepair, ClientRepairResult } from '../client/client.ts';
import { bucketKeyPrefix, mapKeyPrefix } from '../client/key-prefixes.ts';
import { RepairQueue } from '../client/repair-queue.ts';
import {
  type ActorAddress,
  allPartitions,
  type PartitionId,
  type RecordKey,
} from '../core/base/address.ts';
import {
  checkFunction,
  checkInteger,
  checkSignal,
  conflictingOptions,
  readOptions,
} from '../core/base/check.ts';
import { publicNames } from '../core/base/item-key.ts';
import type { Key } from '../core/base/key.ts';
import type { StepTiming } from '../core/base/time.ts';
import { isTransient } from '../core/base/transient.ts';
import type { ClusterConfig } from '../core/config/cluster-config.ts';
import { checkTimeout, REQUEST_TIMEOUT_MS_MAX } from '../core/config/durations.ts';
import type { ReportedKey } from '../core/errors.ts';
import { checkAborted, isRingletError } from '../core/errors.ts';
import type { ClusterHost, GapStatus } from '../core/runtime/host.ts';
import { isSingleKey } from '../core/store/gaps.ts';
import { countHints, findDifferences, type VerifyScope } from './verification.ts';

/** Options for `cluster.repair`. */
export interface RepairOptions {
  /**
   * Repairs only the bucket with this name.
   * @default all buckets and maps
   */
  readonly bucket?: string | undefined;
  /** Repairs only the map with this name. Cannot be combined with `bucket`. */
  readonly map?: string | undefined;
  /**
   * Repairs only the partition with this number, starting at 0.
   * @default all partitions
   */
  readonly partition?: number | undefined;
  /**
   * The timeout for each partition, and for the delivery of pending hints, in milliseconds.
   * Partitions that are compared together share the sum of their timeouts.
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /** Aborts the repair. Repairs that were already made are kept. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called once for each partition after it was compared. Partitions are compared in groups, and not
   * in numerical order. If the callback throws, the repair fails with that error.
   */
  readonly onProgress?: ((progress: RepairProgress) => void) | undefined;
}

/** Counts how many records a repair has compared and copied. */
export interface RepairCounts {
  /**
   * The number of keys that the repair compared one by one. It first compares hashes of whole key
   * ranges, and looks at individual keys only in ranges whose hashes differ.
   */
  readonly comparedCount: number;
  /**
   * The number of records that the repairing nodes sent to other replicas. A record is sent if the
   * other replica lacks it or has a different version.
   */
  readonly sentCount: number;
  /**
   * The number of records that the repairing nodes fetched from other replicas. A node fetches a
   * record if it lacks the record or has a different version.
   */
  readonly receivedCount: number;
}

/** The progress of `cluster.repair`. The counts are totals over all partitions so far. */
export interface RepairProgress extends RepairCounts {
  /** The number of the partition that was just compared. */
  readonly partition: number;
  /** The number of partitions processed so far. */
  readonly doneCount: number;
  /** The total number of partitions that the repair will process. */
  readonly totalCount: number;
}

/** Identifies a bucket key whose value is lost because no intact replica was found. */
export interface DamagedKey {
  /** The name of the bucket. */
  readonly bucket: string;
  /** The key, as the application wrote it. */
  readonly key: Key;
}

/** Identifies a map item whose value is lost because no intact replica was found. */
export interface DamagedItem {
  /** The name of the map. */
  readonly map: string;
  /** The item's key, as the application wrote it. */
  readonly key: ReportedKey;
}

/** The result of `cluster.repair`. */
export interface RepairResult extends RepairCounts {
  /**
   * The bucket keys that could not be repaired, because one replica is corrupt and no replica that
   * was asked is intact. Repeat the repair with all nodes up before you overwrite or delete these
   * keys. At most 1,000 are listed per partition.
   */
  readonly damagedKeys: readonly DamagedKey[];
  /**
   * The map items that could not be repaired, because one replica is corrupt and no replica that
   * was asked is intact. Repeat the repair with all nodes up before you overwrite or delete these
   * items.
   */
  readonly damagedItems: readonly DamagedItem[];
  /**
   * The number of internal records of maps, such as transaction records and index entries, that are corrupt and could not
   * be repaired. `ringlet inspect` shows their kinds. After a crash, a [lost transaction
   * record](troubleshooting.md#transaction-records-are-lost) makes all maps unavailable. Records whose keys are unknown
   * are reported in `damagedPartitions` instead.
   */
  readonly damagedTransactionCount: number;
  /**
   * The partitions in which corruption has destroyed records whose keys are unknown. The field is
   * present only if there are any. `ringlet recover` shows the key ranges, and accepts the loss.
   */
  readonly damagedPartitions?: readonly number[];
  /**
   * The number of map values that crash recovery has [voided](troubleshooting.md#values-were-voided), during this repair
   * or earlier. The field is present only while the data directory has files with such values.
   */
  readonly voidedCount?: number;
  /**
   * True if the repair has confirmed that `cluster.verify()` would find no problem with the repaired
   * keys: all nodes are up, all replicas are intact and identical, and no hint is pending. Keys that
   * are being written concurrently are ignored. If it is false and nothing is listed as damaged,
   * repeat the repair when all nodes are up and no membership change is in progress.
   */
  readonly isComplete: boolean;
}

/** The part of a node's statistics that shows which peers it considers down. */
export interface NodeHealthStats {
  readonly address: ActorAddress;
  readonly state: string;
  readonly peers: readonly { readonly peer: ActorAddress; readonly verdict: string }[];
}

interface RepairEnvironment {
  readonly client: Pick<Client, 'repair' | 'outageCount' | 'changedLinks'>;
  readonly nodeStats: () => Promise<readonly NodeHealthStats[]>;
  readonly time: StepTiming;
  readonly verifyScope: VerifyScope;
  readonly sweepVoided?: ClusterHost<unknown>['sweepVoided'];
  readonly config: Pick<ClusterConfig, 'partitions' | 'replication' | 'requestTimeoutMs'>;
}

/**
 * The maximum number of times that all partitions are rechecked because a node stopped or hints
 * were delivered.
 */
const RECHECK_COUNT_MAX = 2;
/** The polling interval while nodes reconnect, hints are being delivered or gaps are being closed. */
const POLL_MS = 100;

const repairOptionNames = {
  bucket: true,
  map: true,
  partition: true,
  timeoutMs: true,
  signal: true,
  onProgress: true,
} as const;

export async function repairPartitions(
  environment: RepairEnvironment,
  options: RepairOptions,
): Promise<RepairResult> {
  const { config } = environment;
  const given = readOptions('repair option', options, repairOptionNames);
  const { timeoutMs = config.requestTimeoutMs, signal, onProgress } = given;
  const request = {
    replicationFactor: config.replication.n,
    prefix: prefixOf(given),
    isThorough: true,
    timeoutMs: checkTimeout('timeoutMs', timeoutMs),
    signal: checkSignal(signal),
  };
  if (onProgress !== undefined) checkFunction('onProgress', onProgress);
  const partitions = partitionsOf(given.partition, config.partitions);
  return new Repair(environment, request, partitions).run(onProgress);
}

class Repair {
  private readonly environment: RepairEnvironment;
  private readonly request: Omit<ClientRepair, 'partitions'>;
  private readonly partitions: readonly PartitionId[];
  private readonly counts = { comparedCount: 0, sentCount: 0, receivedCount: 0 };
  private readonly damaged = new Set<RecordKey>();

  constructor(
    environment: RepairEnvironment,
    request: Repair['request'],
    partitions: readonly PartitionId[],
  ) {
    this.environment = environment;
    this.request = request;
    this.partitions = partitions;
  }

  /** Turns a transient error into `null`, so that the repair continues with other partitions, unless the host is silent. */
  private readonly ignoreTransient = async (error: unknown): Promise<null> => {
    if (!isTransient(error)) throw error;
    const { host, nodes } = this.environment.verifyScope;
    if (isRingletError(error, 'RINGLET_TIMEOUT')) await host.diskDelayMs?.(nodes[0]!);
    return null;
  };

  async run(onProgress: RepairOptions['onProgress']): Promise<RepairResult> {
    const { counts, partitions } = this;
    await this.checkFiles();
    await this.awaitReconnection();
    const { outageCount } = this.environment.client;
    const hadHints = (await this.countHints()) !== 0;
    let doneCount = 0;
    const synced = await this.repair(partitions, (partition) =>
      onProgress?.({ ...counts, partition, doneCount: ++doneCount, totalCount: partitions.length }),
    );
    let isComplete = (await this.check(synced)) && synced.length === partitions.length;
    isComplete &&= await this.confirm(outageCount, hadHints);
    const gaps = await this.awaitGaps();
    isComplete &&= gaps?.length === 0;
    const ranges = new Set<number>();
    for (const gap of gaps?.filter(({ isLost }) => isLost) ?? []) {
      if (isSingleKey(gap)) this.damaged.add(gap.from);
      else ranges.add(gap.partition);
    }
    checkAborted('repair()', this.request.signal);
    const voidedCount = await this.environment
      .sweepVoided?.(synced, this.request.timeoutMs)
      .catch(this.ignoreTransient);
    const voided = voidedCount ? { voidedCount } : {};
    const result = { ...counts, ...namesOf([...this.damaged]), ...voided, isComplete };
    if (ranges.size === 0) return result;
    return { ...result, damagedPartitions: [...ranges].sort((a, b) => a - b) };
  }

  /** Checks one node at a time, because a node is down while it salvages its files. */
  private async checkFiles(): Promise<void> {
    const { verifyScope, config } = this.environment;
    const only = this.partitions.length === config.partitions ? null : this.partitions[0]!;
    for (const node of verifyScope.nodes) {
      checkAborted('repair()', this.request.signal);
      await verifyScope.host.checkFiles(node, only).catch(this.ignoreTransient);
    }
  }

  /** A node skips the peers that it considers down, which lasts from the end of a network fault to the next heartbeat. */
  private async awaitReconnection(): Promise<void> {
    const { client, nodeStats, time } = this.environment;
    const endMs = time.nowMs + this.request.timeoutMs;
    for (
      let links = client.changedLinks;
      links && time.nowMs < endMs;
      links = client.changedLinks
    ) {
      checkAborted('repair()', this.request.signal);
      const nodes = (await nodeStats().catch(this.ignoreTransient)) ?? [];
      const running = nodes.filter(({ state }) => state === 'running');
      const addresses = new Set(running.map(({ address }) => address));
      const isReconnecting = running.some(({ address, peers }) =>
        peers.some(
          ({ peer, verdict }) =>
            verdict === 'down' && addresses.has(peer) && links.areConnected(address, peer),
        ),
      );
      if (!isReconnecting) return;
      await time.sleep(POLL_MS);
    }
  }

  /**
   * Waits while the nodes close the gaps that corruption has left among the repaired keys. It also waits
   * for nodes that have lost commits to confirm their recovery, after which another node may be lost.
   * @returns the remaining gaps, or `null` if they are unknown
   */
  private async awaitGaps(): Promise<readonly GapStatus[] | null> {
    const { time, verifyScope } = this.environment;
    const { prefix, signal, timeoutMs } = this.request;
    const partitions = new Set(this.partitions);
    const isRepaired = ({ partition, from, to }: GapStatus): boolean =>
      partitions.has(partition) &&
      (from < prefix ? to === null || to > prefix : from.startsWith(prefix));
    const endMs = time.nowMs + timeoutMs;
    for (;;) {
      checkAborted('repair()', signal);
      const reports = await verifyScope.host.ringReports().catch(this.ignoreTransient);
      const gaps = reports?.flatMap((report) => report.gaps).filter(isRepaired) ?? null;
      const isRecovering =
        gaps?.some(({ isLost }) => !isLost) ||
        reports?.some(({ amnesic }) => amnesic.some((partition) => partitions.has(partition)));
      const canClose = verifyScope.nodes.every((node) => verifyScope.host.isUp(node));
      if (!canClose || time.nowMs >= endMs || !isRecovering) return gaps;
      await time.sleep(POLL_MS);
    }
  }

  /** Runs anti-entropy, and returns the partitions whose nodes report that they are in sync. */
  private async repair(
    partitions: readonly PartitionId[],
    onCompared?: (partition: PartitionId) => void,
  ): Promise<PartitionId[]> {
    const { preferenceLists, host } = this.environment.verifyScope;
    const queue = new RepairQueue(partitions, (partition) =>
      preferenceLists.of(partition, this.request.replicationFactor).find((node) => host.isUp(node)),
    );
    const synced: PartitionId[] = [];
    for (const group of queue.groups) {
      for (const [partition, outcome] of queue.settle(group, await this.repairGroup(group))) {
        if (outcome === 'done') synced.push(partition);
        onCompared?.(partition);
      }
    }
    return synced.sort((a, b) => a - b);
  }

  private async repairGroup(
    partitions: readonly PartitionId[],
  ): Promise<ClientRepairResult['outcomes']> {
    const { client } = this.environment;
    const timeoutMs = Math.min(REQUEST_TIMEOUT_MS_MAX, this.request.timeoutMs * partitions.length);
    const result = await client
      .repair({ ...this.request, partitions, timeoutMs })
      .catch(this.ignoreTransient);
    if (result === null) return [];
    this.counts.comparedCount += result.comparedCount;
    this.counts.sentCount += result.sentCount;
    this.counts.receivedCount += result.receivedCount;
    for (const key of result.damagedKeys) this.damaged.add(key);
    return result.outcomes;
  }

  /**
   * Returns true if the stored replicas of the partitions agree. Those that differ are repaired and
   * compared again. A difference counts only if it is exactly the same both times, because a write in
   * flight also makes replicas differ briefly.
   */
  private async check(partitions: readonly PartitionId[]): Promise<boolean> {
    const before = await this.findDifferences(partitions);
    if (before === null) return false;
    if (before.size === 0) return true;
    const different = partitions.filter((partition) => before.has(partition));
    await this.repair(different);
    const after = await this.findDifferences(different);
    if (after === null || this.damaged.size > 0) return false;
    return [...after].every(([partition, keys]) =>
      [...keys].every(([key, replicas]) => before.get(partition)!.get(key) !== replicas),
    );
  }

  /**
   * Returns `true` if the repair is confirmed as complete. Since the last verification, a node may
   * have lost its data or received a hint. In that case, all partitions are verified again.
   *
   * @param firstOutageCount The client's count of node outages before the first verification.
   * @param hadHints True if hints were pending before the first verification.
   */
  private async confirm(firstOutageCount: number, hadHints: boolean): Promise<boolean> {
    const { client } = this.environment;
    let outageCount = firstOutageCount;
    for (let recheckCount = 0; ; recheckCount++) {
      const hintCount = await this.countHints();
      const mayHaveDelivered = hintCount !== 0 || (hadHints && recheckCount === 0);
      if (!mayHaveDelivered && client.outageCount === outageCount) return true;
      if (recheckCount === RECHECK_COUNT_MAX || !(await this.awaitHints())) return false;
      outageCount = client.outageCount;
      if (!(await this.check(this.partitions))) return false;
    }
  }

  /**
   * Waits until all hints are delivered. Returns `false` if a node is down or the timeout expires.
   */
  private async awaitHints(): Promise<boolean> {
    const { time } = this.environment;
    const endMs = time.nowMs + this.request.timeoutMs;
    for (;;) {
      const hintCount = await this.countHints();
      if (hintCount === 0) return true;
      if (hintCount === null || time.nowMs >= endMs) return false;
      await time.sleep(POLL_MS);
    }
  }

  private countHints(): Promise<number | null> {
    const { environment, request, partitions } = this;
    checkAborted('repair()', request.signal);
    const only = partitions.length === 1 ? partitions[0] : undefined;
    return countHints(environment.verifyScope, only, request.prefix).catch(this.ignoreTransient);
  }

  private findDifferences(partitions: readonly PartitionId[]): ReturnType<typeof findDifferences> {
    const { prefix, signal } = this.request;
    checkAborted('repair()', signal);
    return findDifferences(this.environment.verifyScope, partitions, prefix, signal).catch(
      this.ignoreTransient,
    );
  }
}

/** Returns the prefix of the record keys to repair. */
function prefixOf({ bucket, map }: RepairOptions): string {
  if (map === undefined) return bucket === undefined ? '' : bucketKeyPrefix(bucket);
  if (bucket === undefined) return mapKeyPrefix(map);
  throw conflictingOptions('bucket', 'map');
}

function namesOf(damaged: readonly RecordKey[]) {
  const damagedKeys: DamagedKey[] = [];
  const damagedItems: DamagedItem[] = [];
  let damagedTransactionCount = 0;
  for (const names of damaged.map(publicNames)) {
    if (names.kind === 'bucket') damagedKeys.push({ bucket: names.name, key: names.key });
    else if (names.kind === 'map') damagedItems.push({ map: names.name, key: names.key });
    else damagedTransactionCount++;
  }
  return { damagedKeys, damagedItems, damagedTransactionCount };
}

function partitionsOf(partition: unknown, count: number): readonly PartitionId[] {
  if (partition === undefined) return allPartitions(count);
  return [checkInteger('partition', partition, 0, count - 1) as PartitionId];
}
