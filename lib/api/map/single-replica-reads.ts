/**
 * Reads of one copy, which may lack the last writes. They ask no other node, and also succeed while
 * most copies cannot be reached.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import { checkOneOf } from '../../core/base/check.ts';
import type { Prng } from '../../core/base/prng.ts';
import { type Replication, resolveReplication } from '../../core/config/replication.ts';
import type { PageRequest } from '../../core/protocol/messages.ts';
import { PreferenceLists } from '../../core/ring/preference-lists.ts';
import type { Client, GetResult, RequestSettings, ScanResult } from '../client/client.ts';
import { findItem } from './item.ts';

/**
 * Selects the replica for an eventually consistent map read. `any` reads a random replica. `oldest`
 * queries all replicas and returns the most outdated one.
 */
export type CopyChoice = 'any' | 'oldest';

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkCopy(copy: unknown): CopyChoice {
  return checkOneOf('copy', copy, ['any', 'oldest']);
}

export class SingleReplicaReads {
  private readonly client: Pick<Client, 'get' | 'scan' | 'ring'>;
  private readonly random: Prng;
  private readonly replication: Replication;
  private lists: PreferenceLists;

  constructor(client: SingleReplicaReads['client'], replication: Replication, random: Prng) {
    this.client = client;
    this.random = random;
    this.replication = resolveReplication({ r: 1, pr: 0, strict: true }, replication);
    this.lists = new PreferenceLists(client.ring);
  }

  /** The reads that a {@link Client} has, each of one copy. */
  choose(choice: CopyChoice): Pick<Client, 'get' | 'scan'> {
    return {
      get: (partition, key, _, settings) => this.get(choice, partition, key, settings),
      scan: (wanted, settings) => this.scan(choice, wanted, settings),
    };
  }

  /** As {@link Client.get}. */
  get(
    choice: CopyChoice,
    partition: PartitionId,
    key: RecordKey,
    settings: RequestSettings,
  ): Promise<GetResult> {
    const { client, replication } = this;
    const ask = (reader: ActorAddress) =>
      client.get(partition, key, 'quorum', { ...settings, replication, reader });
    // Each `async` around a promise takes as long as a part of the read itself.
    if (choice === 'any') return ask(this.random.pick(this.owners(partition)));
    const readAndKeep = async (reader: ActorAddress) => {
      const { record, ...rest } = await ask(reader);
      // The bytes may be those of a message, and others are still to come.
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
    const ask = (reader: ActorAddress) => client.scan(wanted, { ...settings, replication, reader });
    const owners = this.owners(wanted.partition);
    if (choice === 'any') return ask(this.random.pick(owners));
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

/**
 * The result whose writes are the oldest: their tickets are the smallest. Copies that cannot be read do
 * not count.
 *
 * @throws {RingletError} the first error, if none can be read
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
