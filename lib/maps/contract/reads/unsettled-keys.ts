/**
 * Lists the keys of a range while in-doubt writes of an earlier process may exist (`in-doubt-writes.ts`). A page comes
 * from all replica nodes. If one of them is missing, the sequencer first fences the page (`range-fences.ts`), and a
 * majority is then enough.
 *
 * Invariant: a key that is not listed stays absent until it is written. The listing therefore includes a key whose
 * delete or expiry is only on some replicas.
 */
import type { ScannedRecord } from '../../../client/bucket/live-records.ts';
import type { Scan, ScanEnvironment } from '../../../client/bucket/scan.ts';
import { type PageClient, ScanReader } from '../../../client/bucket/scan-reader.ts';
import type { Client, RequestSettings, ScanResult } from '../../../client/client.ts';
import { isIndexKey, type PartitionId } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { NO_BYTES } from '../../../core/base/bytes.ts';
import { ALL_REPLICAS } from '../../../core/base/quorum-size.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { checkAborted } from '../../../core/errors.ts';
import type { PageRequest } from '../../../core/protocol/messages.ts';
import { partitionOf } from '../../../core/ring/ring.ts';
import type { DirectPage, FoundRecord } from '../../../core/scan/compare-rows.ts';
import type { ItemAccess } from '../store/item-access.ts';

export interface UnsettledEnvironment extends ScanEnvironment {
  readonly client: ScanEnvironment['client'] &
    Partial<Pick<Client, 'replicaHealthOf' | 'zoneRoundTripMs'>>;
  readonly items: Pick<ItemAccess, 'fence' | 'fenceBounds'>;
}

/** The first timeout of a read or a scan of all replicas. By then, its coordinator has reported a silent peer. */
export const FIRST_ATTEMPT_MS = 750;

/** @param agreed Receives the entries whose records are the same on all replicas, and are not void. */
export async function* listUnsettledKeys(
  environment: UnsettledEnvironment,
  scan: Scan,
  agreed: WeakSet<FoundRecord>,
  settings: RequestSettings,
): Batches<ScannedRecord> {
  const { ring, time } = environment;
  const client = new UnsettledPages(environment, agreed);
  const home = scan.isHomeOnly ? (scan.home ?? partitionOf(ring, scan.from)) : null;
  const range = { ...scan, limit: Number.POSITIVE_INFINITY, expectedCount: scan.limit };
  const reader = new ScanReader({ client, time }, home, range, settings);
  while (!reader.isComplete) {
    const page = await reader.read();
    checkAborted('Scan', settings.signal);
    yield page.map((found) =>
      found.record === null ? { ...found, record: NO_BYTES } : (found as ScannedRecord),
    );
  }
}

/** The pages of one scan. */
class UnsettledPages implements PageClient {
  private readonly environment: UnsettledEnvironment;
  private readonly agreed: WeakSet<FoundRecord>;
  /** The partitions in which a replica node has not responded. This scan does not ask all their replicas again. */
  private readonly incomplete = new Set<PartitionId>();

  constructor(environment: UnsettledEnvironment, agreed: WeakSet<FoundRecord>) {
    this.environment = environment;
    this.agreed = agreed;
  }

  get ring(): PageClient['ring'] {
    return this.environment.client.ring;
  }

  /** Reads a direct page that leaves out the partitions in which not all replica nodes respond. */
  readonly startRange: Client['startRange'] = (wanted, settings, onDone, onFailed) => {
    const { client } = this.environment;
    if (client.startRange === undefined) return onDone(null);
    const onPage = (page: DirectPage | null): void =>
      void this.addAgreed(page?.found ?? [], settings).then(() => onDone(page), onFailed);
    client.startRange(wanted, withAllReplicas(settings), onPage, onFailed);
  };

  private async addAgreed(page: readonly FoundRecord[], settings: RequestSettings): Promise<void> {
    const found = page.filter(({ record }) => record !== null);
    const locations = found.map(({ partition, key }) => ({ partition, recordKey: key }));
    const bounds =
      found.length === 0 || isIndexKey(found[0]!.key)
        ? []
        : await this.environment.items.fenceBounds(locations, settings);
    for (const [at, one] of found.entries()) if (!bounds[at]) this.agreed.add(one);
  }

  /** Reads a page of keys through a coordinator. */
  async scan(given: PageRequest, own: RequestSettings): Promise<ScanResult> {
    const { client } = this.environment;
    const wanted = { ...given, content: 'keys' } as const;
    const settings = { ...own, listsDisputed: true };
    const { partitions } = wanted;
    const health = client.replicaHealthOf?.(partitions[0]!, settings.replication.n);
    if (health !== 'unresponsive' && !this.incomplete.has(partitions[0]!)) {
      const patienceMs = FIRST_ATTEMPT_MS + (client.zoneRoundTripMs ?? 0);
      const timeoutMs = Math.min(patienceMs, settings.timeoutMs / 2);
      try {
        const all = { ...withAllReplicas(settings), timeoutMs, countsWaiting: false };
        const { deadlineMs: _, ...result } = await client.scan(wanted, all);
        return result;
      } catch (error) {
        if (!isTransient(error)) throw error;
        for (const partition of partitions) this.incomplete.add(partition);
      }
    }
    // A query checks index entries against their items, so a stale entry may appear at any time.
    if (isIndexKey(wanted.from)) return client.scan(wanted, settings);
    return this.scanFenced(wanted, settings);
  }

  private async scanFenced(wanted: PageRequest, settings: RequestSettings): Promise<ScanResult> {
    const { client, items } = this.environment;
    const { partitions, order } = wanted;
    for (let { from, to } = wanted; ; ) {
      const fenced = await items.fence({ partitions, from, to, order }, settings);
      const result = await client.scan({ ...wanted, ...fenced }, settings);
      const { page, mustSplit } = result;
      if (mustSplit || page.through !== null || (fenced.from === from && fenced.to === to))
        return result;
      // The range continues beyond the fence.
      const through = page.keys.at(-1);
      if (through !== undefined) return { ...result, page: { ...page, through } };
      if (order === 'ascending') from = fenced.to;
      else to = fenced.from;
    }
  }
}

/** A node that is excluded from quorums after a disk failure may have an in-doubt write too. */
function withAllReplicas(settings: RequestSettings): RequestSettings {
  const replication = { ...settings.replication, r: ALL_REPLICAS } as const;
  return { ...settings, replication, countsExcused: true };
}
