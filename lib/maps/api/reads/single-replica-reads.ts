/**
 * Eventually consistent reads from a single replica, for the `copy` option. They may miss recent
 * writes, but succeed even while a majority of the replicas is unreachable.
 */

import type { Client, GetResult, RequestSettings, ScanResult } from '../../../client/client.ts';
import type { PageClient } from '../../../client/scans/scan-reader.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../../../core/base/address.ts';
import { copyBytes } from '../../../core/base/bytes.ts';
import { checkOneOf } from '../../../core/base/check.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { type Replication, resolveReplication } from '../../../core/config/replication.ts';
import { emptyPage, type PageRequest } from '../../../core/protocol/messages.ts';
import { PreferenceLists } from '../../../core/ring/preference-lists.ts';
import { findItem } from '../../contract/format/item.ts';
import type { CopyChoice } from '../../contract/store/item-reads.ts';

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkCopy(copy: unknown): CopyChoice {
  return checkOneOf('copy', copy, ['any', 'oldest']);
}

export class SingleReplicaReads {
  private readonly client: Pick<Client, 'get'> & PageClient;
  private readonly random: Prng;
  private readonly replication: Replication;
  private lists: PreferenceLists;

  constructor(client: SingleReplicaReads['client'], replication: Replication, random: Prng) {
    this.client = client;
    this.random = random;
    this.replication = resolveReplication({ r: 1, pr: 0, strict: true, local: false }, replication);
    this.lists = new PreferenceLists(client.ring);
  }

  /** Returns versions of the {@link Client}'s methods that read a single replica. */
  choose(choice: CopyChoice): SingleReplicaReads['client'] {
    const { client, replication } = this;
    return {
      ring: this.client.ring,
      get: (partition, key, _, settings) => this.get(choice, partition, key, settings),
      scan: (wanted, settings) => this.scan(choice, wanted, settings),
      startRange: (wanted, settings, onDone, onFailed) => {
        if (!isNearest(choice, settings) || client.startRange === undefined) return onDone(null);
        client.startRange(
          { ...wanted, content: 'values' },
          { ...settings, replication },
          onDone,
          onFailed,
        );
      },
    };
  }

  /** Reads a record from a single replica, with the same result as {@link Client.get}. */
  get(
    choice: CopyChoice,
    partition: PartitionId,
    key: RecordKey,
    settings: RequestSettings,
  ): Promise<GetResult> {
    const { client, replication } = this;
    const ask = (reader: ActorAddress) =>
      client.get(partition, key, 'quorum', { ...settings, replication, reader });
    if (isNearest(choice, settings))
      return client.get(partition, key, 'quorum', { ...settings, replication });
    // This method is not `async`, because the extra promise would add measurably to the cost of a
    // read.
    if (choice === 'any') return ask(this.random.pick(this.owners(partition)));
    const readAndKeep = async (reader: ActorAddress) => {
      const { record, ...rest } = await ask(reader);
      // The bytes may be a view into a message buffer, which the other responses can overwrite.
      return { ...rest, record: record === null ? null : copyBytes(record) };
    };
    const replicas = this.owners(partition).map(readAndKeep);
    return oldestOf(replicas, ({ record }) => findItem(record, false).sequenceNumber);
  }

  private async scan(
    choice: CopyChoice,
    wanted: PageRequest,
    settings: RequestSettings,
  ): Promise<ScanResult> {
    const { client, replication } = this;
    // Comparing replicas needs their sequence numbers, which are stored in the values.
    const withValues = { ...wanted, content: 'values' } as const;
    const ask = (reader: ActorAddress) =>
      client.scan(withValues, { ...settings, replication, reader });
    if (isNearest(choice, settings)) return client.scan(withValues, { ...settings, replication });
    const owners = this.owners(wanted.partitions[0]!);
    if (choice === 'any') return ask(this.random.pick(owners));
    if (wanted.partitions.length > 1) {
      // The oldest replica can be on a different node for each partition.
      const coordinator = owners[0]!;
      return {
        page: emptyPage,
        mustSplit: true,
        count: 0,
        countValidUntilMs: NO_EXPIRY,
        coordinator,
      };
    }
    return oldestOf(owners.map(ask), ({ page }) =>
      page.records.reduce((sum, record) => sum + findItem(record, false).sequenceNumber, 0),
    );
  }

  private owners(partition: PartitionId): readonly ActorAddress[] {
    const { ring } = this.client;
    if (this.lists.ring !== ring) this.lists = new PreferenceLists(ring);
    return this.lists.of(partition, this.replication.n);
  }
}

/** True if a read should use the replica at the client's location instead of a random one. */
function isNearest(choice: CopyChoice, { location }: RequestSettings): boolean {
  return choice === 'any' && location !== undefined;
}

/**
 * Returns the result with the lowest sequence numbers, ignoring replicas that cannot be read.
 *
 * @throws {RingletError} The first error, if no replica can be read.
 */
async function oldestOf<Result>(
  results: readonly Promise<Result>[],
  sequenceNumberOf: (result: Result) => number,
): Promise<Result> {
  const outcomes = await Promise.allSettled(results);
  const found = outcomes.flatMap((outcome) =>
    outcome.status === 'fulfilled'
      ? [{ result: outcome.value, sequenceNumbers: sequenceNumberOf(outcome.value) }]
      : [],
  );
  if (found.length === 0) return results[0]!;
  return found.reduce((oldest, other) =>
    other.sequenceNumbers < oldest.sequenceNumbers ? other : oldest,
  ).result;
}
