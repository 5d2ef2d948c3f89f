/**
 * Detects the corruption that blocks a ring change until the application acts: a record that cannot
 * be repaired, or a member whose store is lost. The nodes do the blocking themselves
 * (`actors/ring/partition-fill.ts`), so this file repairs what it can, and turns an endless wait into
 * an error.
 */

import type { Client } from '../../client/client.ts';
import {
  INDEXED_PREFIX,
  isIndexKey,
  type PartitionId,
  type RecordKey,
} from '../../core/base/address.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { ClusterConfig } from '../../core/config/cluster-config.ts';
import { RingletError } from '../../core/errors.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import type { RingHost } from '../../core/runtime/host.ts';
import { isSingleKey } from '../../core/store/gaps.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import { nodeNames } from './ring-status.ts';

export interface ObstacleScope {
  readonly host: RingHost;
  readonly client: Pick<Client, 'repair'>;
  readonly config: Pick<ClusterConfig, 'requestTimeoutMs' | 'replication'>;
  /** Overwrites an index entry that has no intact replica. */
  readonly restoreEntry: (entry: ItemLocation) => Promise<unknown>;
}

/**
 * An obstacle that may be temporary is reported once this many checks have found it.
 */
const CHECK_COUNT = 3;
const RESUME = 'The change then continues, and `cluster.transition()` follows it.';

export class RingObstacles {
  private readonly scope: ObstacleScope;
  private lastMessage: string | null = null;
  private repeatCount = 0;

  constructor(scope: ObstacleScope) {
    this.scope = scope;
  }

  /** Returns the error that describes a lasting obstacle, or `null`. Call this periodically. */
  async check(): Promise<RingletError | null> {
    try {
      const error = (await this.findLostStore()) ?? (await this.findLostRecord());
      if (error === null) return null;
      this.repeatCount = error.message === this.lastMessage ? this.repeatCount + 1 : 1;
      this.lastMessage = error.message;
      return this.repeatCount >= CHECK_COUNT ? error : null;
    } catch (error) {
      if (isTransient(error) || this.scope.host.isClosed) return null;
      throw error;
    }
  }

  private async findLostStore(): Promise<RingletError | null> {
    const [lost] = await this.scope.host.lostStores();
    if (lost === undefined) return null;
    const { id, code, problem } = lost;
    return new RingletError(
      code,
      `The membership change is blocked, because node ${id} cannot start: ${problem}`,
      {
        advice: `Restore the node's files, or give up its replicas with \`cluster.plan().remove()\`. ${RESUME}`,
      },
    );
  }

  private async findLostRecord(): Promise<RingletError | null> {
    const { host } = this.scope;
    const reports = await host.ringReports();
    // A node that is down may have an intact replica.
    if (reports.length < host.nodes.length) return null;
    const blocked = new Set(reports.flatMap((report) => report.blocked));
    const lost = reports
      .flatMap(({ address, gaps }) => gaps.map((gap) => ({ address, ...gap })))
      .filter(({ partition, isLost }) => isLost && blocked.has(partition));
    const range = lost.find((gap) => !isSingleKey(gap));
    if (range !== undefined) {
      return new RingletError(
        'RINGLET_RECORD_CORRUPT',
        `The membership change is blocked, because node ${nodeNames(host)(range.address)} has lost keys of partition ${range.partition} to corruption`,
        {
          advice: `Accept the loss with \`ringlet recover\`, and open the cluster again. ${RESUME}`,
        },
      );
    }
    const found = reports
      .flatMap(({ address, corrupt }) => corrupt.map((record) => ({ address, ...record })))
      .concat(lost.map(({ address, partition, from }) => ({ address, partition, key: from })))
      .find(({ partition }) => blocked.has(partition));
    if (found === undefined || !(await this.repair(found.partition, found.key))) return null;
    const { partition, key } = found;
    if (isIndexKey(key) && !key.startsWith(INDEXED_PREFIX)) {
      await this.scope.restoreEntry({ partition, recordKey: key });
      return null;
    }
    const id = nodeNames(host)(found.address);
    return new RingletError(
      'RINGLET_RECORD_CORRUPT',
      `The membership change is blocked, because ${describeKey(found.key)} is corrupt on node ${id} and could not be repaired`,
      {
        advice: `Run \`ringlet recover\` to see whether a value survives. Overwrite or delete the key only if you do not need that value. ${RESUME}`,
      },
    );
  }

  /**
   * Repairs a key now, so that the next check finds it again only if that is impossible.
   * @returns `false` if some replicas could not be compared
   */
  private async repair(partition: PartitionId, prefix: RecordKey): Promise<boolean> {
    const { client, config } = this.scope;
    const { status } = await client.repair({
      partitions: [partition],
      prefix,
      replicationFactor: config.replication.n,
      isThorough: true,
      timeoutMs: config.requestTimeoutMs,
      signal: null,
    });
    return status === 'done' || status === 'damaged';
  }
}
