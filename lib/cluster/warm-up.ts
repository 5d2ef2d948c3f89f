/**
 * The warm-up of a cluster that has just opened. It reads a sample of the records, so that the
 * request path is compiled and the upper pages of the stores are cached before the application's
 * first requests. Those would otherwise queue behind each other for several hundred milliseconds.
 * If the sample has map items, reading them also runs the recovery of maps.
 *
 * Invariant: the warm-up changes no application data, and never fails because a request does.
 */

import type { Client, RequestSettings } from '../client/client.ts';
import {
  INTENT_PREFIX,
  MAP_START,
  type PartitionId,
  type RecordKey,
} from '../core/base/address.ts';
import type { Timing } from '../core/base/time.ts';
import { replicationFactorOf } from '../core/clock/version-set.ts';
import { EMPTY_VECTOR } from '../core/clock/version-vector.ts';
import type { Replication } from '../core/config/replication.ts';
import { isRingletError } from '../core/errors.ts';
import type { PageRequest } from '../core/protocol/messages.ts';
import type { Ring } from '../core/ring/ring.ts';
import { majorityOf } from '../maps/contract/format/quorum.ts';
import type { ItemAccess } from '../maps/contract/store/item-access.ts';

const PAGE_COUNT = 8;
const KEYS_PER_PAGE = 32;
const READS_IN_FLIGHT = 8;

/** The first keys of a partition that belong to a bucket or a map. */
const SAMPLE_PAGE: Omit<PageRequest, 'partitions'> = {
  from: '\x01' as RecordKey,
  to: INTENT_PREFIX as RecordKey,
  order: 'ascending',
  countMax: KEYS_PER_PAGE,
  bytesMax: 64 * 1024,
  content: 'keys',
  wallMs: 0,
};

interface WarmUpEnvironment {
  readonly client: Pick<Client, 'get' | 'scan'>;
  readonly ring: Ring;
  readonly items: Pick<ItemAccess, 'read'>;
  readonly time: Timing;
  readonly replication: Replication;
  readonly requestTimeoutMs: number;
}

/**
 * Reads the first keys of some partitions. It ends early at the time limit or the first error.
 *
 * Reads that are in flight at the time limit continue with their usual timeout. With a shorter one,
 * crash recovery would consider healthy nodes unreachable, and would give items new versions.
 */
export function warmUp(environment: WarmUpEnvironment, timeMsMax: number): Promise<void> {
  const { time } = environment;
  const reading = readSample(environment, time.nowMs + timeMsMax);
  return Promise.race([reading, time.sleep(timeMsMax, true)]);
}

async function readSample(environment: WarmUpEnvironment, endMs: number): Promise<void> {
  const { client, ring, items, time, requestTimeoutMs: timeoutMs } = environment;
  const replication = majorityOf(environment.replication);
  const settings: RequestSettings = {
    replication,
    timeoutMs,
    signal: null,
    required: EMPTY_VECTOR,
  };
  const read = (partition: PartitionId, recordKey: RecordKey) =>
    recordKey >= MAP_START
      ? items.read({ partition, recordKey }, settings)
      : client.get(partition, recordKey, 'quorum', settings);
  // Read repair would permanently add replicas to a record with a lower replication factor.
  const hasClusterFactor = (record: Uint8Array | null) =>
    record !== null && replicationFactorOf(record) === replication.n;
  try {
    for (let index = 0; index < PAGE_COUNT && time.nowMs < endMs; index++) {
      const partition = Math.floor((index * ring.partitionCount) / PAGE_COUNT) as PartitionId;
      const { page } = await client.scan({ ...SAMPLE_PAGE, partitions: [partition] }, settings);
      const keys = page.keys.filter((_, row) => hasClusterFactor(page.records[row] ?? null));
      for (let start = 0; start < keys.length && time.nowMs < endMs; start += READS_IN_FLIGHT) {
        const batch = keys.slice(start, start + READS_IN_FLIGHT);
        await Promise.all(batch.map((key) => read(partition, key)));
      }
    }
  } catch (error) {
    // The application's own requests will report a node that is down or a record that is corrupt.
    if (!isRingletError(error)) throw error;
  }
}
