/**
 * Lists the keys of a range while in-doubt writes of an earlier process may exist (`in-doubt-writes.ts`). A page comes
 * from all replica nodes, and waits for a slow one. If one of them is down, the sequencer first fences the page
 * (`range-fences.ts`), and a majority is then enough. A node that has not responded for half of the timeout counts as
 * down too, because a frozen node must not make ranges unavailable.
 *
 * Invariant: a key that is not listed stays absent until it is written. The listing therefore includes a key whose
 * delete or expiry is only on some replicas.
 */

import type { Client, RequestSettings, ScanResult } from '../../../client/client.ts';
import type { ScannedRecord } from '../../../client/scans/live-records.ts';
import type { Scan, ScanEnvironment } from '../../../client/scans/scan.ts';
import { type PageClient, ScanReader } from '../../../client/scans/scan-reader.ts';
import { isIndexKey, type PartitionId } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { NO_BYTES } from '../../../core/base/bytes.ts';
import { ALL_REPLICAS } from '../../../core/base/quorum-size.ts';
import type { Timing } from '../../../core/base/time.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { vectorCountOf } from '../../../core/clock/next-write.ts';
import { hasOverridden } from '../../../core/clock/sequenced-record.ts';
import { decodeVersionSet } from '../../../core/clock/version-set.ts';
import { checkAborted, RingletError } from '../../../core/errors.ts';
import type { PageRequest } from '../../../core/protocol/messages.ts';
import { partitionOf } from '../../../core/ring/ring.ts';
import type { DirectPage, FoundRecord } from '../../../core/scan/compare-rows.ts';
import type { ItemAccess } from '../store/item-access.ts';
import { RETRY_MS, SilentReplicas } from './silent-replicas.ts';

export interface UnsettledEnvironment extends ScanEnvironment {
  readonly client: ScanEnvironment['client'] &
    Partial<Pick<Client, 'replicaHealthOf' | 'zoneRoundTripMs'>> & {
      readonly replicaCountsOf?: Client['replicaCountsOf'] | undefined;
    };
  readonly time: ScanEnvironment['time'] & Timing;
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
  /** The partitions of an index in which a replica node has not responded. This scan does not ask it again. */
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
    // An overridden value would keep a deleted item in the listing.
    const found = page.filter(
      ({ record }) =>
        record !== null &&
        (vectorCountOf(record) === 1 || !hasOverridden(decodeVersionSet(record))),
    );
    const locations = found.map(({ partition, key }) => ({ partition, recordKey: key }));
    const bounds =
      found.length === 0 || isIndexKey(found[0]!.key)
        ? []
        : await this.environment.items.fenceBounds(locations, settings);
    for (const [at, one] of found.entries()) if (!bounds[at]) this.agreed.add(one);
  }

  /** Reads a page of keys through a coordinator. */
  async scan(given: PageRequest, own: RequestSettings): Promise<ScanResult> {
    const wanted = { ...given, content: 'keys' } as const;
    const settings = { ...own, listsDisputed: true };
    if (isIndexKey(wanted.from)) return this.scanEntries(wanted, settings);
    return (await this.awaitAll(wanted, settings)) ?? this.scanFenced(wanted, settings);
  }

  /** A query checks index entries against their items, so a stale entry may appear at any time, and a majority is enough. */
  private async scanEntries(wanted: PageRequest, settings: RequestSettings): Promise<ScanResult> {
    const { client } = this.environment;
    const { partitions } = wanted;
    const health = client.replicaHealthOf?.(partitions[0]!, settings.replication.n);
    if (health !== 'unresponsive' && !this.incomplete.has(partitions[0]!)) {
      try {
        const timeoutMs = Math.min(this.firstAttemptMs, settings.timeoutMs / 2);
        return await this.scanAll(wanted, { ...settings, timeoutMs });
      } catch (error) {
        if (!isTransient(error)) throw error;
        for (const partition of partitions) this.incomplete.add(partition);
      }
    }
    return client.scan(wanted, settings);
  }

  /**
   * Reads a page from all replica nodes, and waits for slow ones until the timeout. Returns `null` if one is down.
   * The attempts start short, so that they notice a node that stops meanwhile.
   */
  private async awaitAll(
    wanted: PageRequest,
    settings: RequestSettings,
  ): Promise<ScanResult | null> {
    const { client, time } = this.environment;
    const [partition, { n }] = [wanted.partitions[0]!, settings.replication];
    const silences = SilentReplicas.of(client.ring);
    const endMs = time.nowMs + settings.timeoutMs;
    for (let attemptMs = this.firstAttemptMs, cause: unknown; ; attemptMs *= 2) {
      const counts = client.replicaCountsOf?.(partition, n);
      if (counts === undefined ? cause !== undefined : counts.running < counts.total) return null;
      const startMs = time.nowMs;
      const leftMs = silences.waitMsOf(partition, settings.timeoutMs, startMs);
      const isSuspect = cause !== undefined || client.replicaHealthOf?.(partition, n) !== 'healthy';
      if (leftMs <= 0 && isSuspect) return null;
      if (cause !== undefined && startMs >= endMs) throw slowNodeError(cause);
      try {
        const limitMs = Math.min(attemptMs, endMs - startMs, leftMs > 0 ? leftMs : attemptMs);
        const result = await this.scanAll(wanted, { ...settings, timeoutMs: Math.max(1, limitMs) });
        silences.onReply(wanted.partitions);
        return result;
      } catch (error) {
        if (!isTransient(error)) throw error;
        cause = error;
        silences.onSilence(wanted.partitions, startMs, time.nowMs);
      }
      if (time.nowMs < endMs) await time.sleep(Math.min(RETRY_MS, endMs - time.nowMs));
    }
  }

  private get firstAttemptMs(): number {
    return FIRST_ATTEMPT_MS + (this.environment.client.zoneRoundTripMs ?? 0);
  }

  private async scanAll(wanted: PageRequest, settings: RequestSettings): Promise<ScanResult> {
    const all = { ...withAllReplicas(settings), countsWaiting: false };
    const { deadlineMs: _, ...result } = await this.environment.client.scan(wanted, all);
    return result;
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

function slowNodeError(cause: unknown): RingletError {
  const problem =
    'Scan: timed out waiting for a slow replica node. After a crash, a range read needs every replica node that is up, until the replicas have been compared';
  const advice =
    'Retry, or raise `timeoutMs`. A node that stays unresponsive is left out after two seconds or half of the timeout, whichever is longer.';
  return new RingletError('RINGLET_TIMEOUT', problem, { cause, definite: true, advice });
}

/** A node that is excluded from quorums after a disk failure may have an in-doubt write too. */
function withAllReplicas(settings: RequestSettings): RequestSettings {
  const replication = { ...settings.replication, r: ALL_REPLICAS } as const;
  return { ...settings, replication, countsExcluded: true };
}
