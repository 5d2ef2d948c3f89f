/**
 * Detects a bucket whose N is higher than the N that its keys were written with, so that reads can
 * miss them. A change of the cluster's N is checked when the cluster opens.
 *
 * Only records store their N, and a read that misses a key has no record. A client therefore samples a bucket with
 * an N of its own before its first read. It samples any other bucket only if a record with a lower N has been found in it, by a
 * node or by this client, or if it has opened the bucket with a lower N. All other reads cost nothing.
 */

import type { Client } from '../client/client.ts';
import { bucketKeyPrefix } from '../client/key-prefixes.ts';
import { type AllBucketsEnvironment, keyAfterPrefix, scanRecords } from '../client/scans/scan.ts';
import type { RecordKey } from '../core/base/address.ts';
import { show } from '../core/base/check.ts';
import { ALL_REPLICAS } from '../core/base/quorum-size.ts';
import { suspiciousCall } from '../core/base/suspicious-call.ts';
import type { HostTime } from '../core/base/time.ts';
import { decodeVersionSet, replicationFactorOf, siblingsOf } from '../core/clock/version-set.ts';
import { currentQuorums } from '../core/config/replication.ts';
import { isRingletError, type RingletError } from '../core/errors.ts';
import { BUCKET_COUNT_MAX } from '../core/runtime/low-factors.ts';
import type { Settings } from './options.ts';

type Environment = AllBucketsEnvironment & {
  readonly client: Pick<Client, 'ring' | 'lowFactors'>;
  readonly time: HostTime;
};

const SAMPLE_COUNT = 32;

/** Bounds the delay of the first read during an outage. */
const SAMPLE_TIMEOUT_MS = 2000;

interface Findings {
  /** The samples by N and bucket name. `null` stands for one that has found no lower N. */
  readonly samples: Map<string, Promise<number> | null>;
  /** The buckets that the client has opened with a lower N than the cluster's. */
  readonly suspects: Set<string>;
}

const findingsByClient = new WeakMap<object, Findings>();

export class ReplicationCheck {
  private readonly environment: Environment;
  private readonly name: string;
  private readonly prefix: string;
  private readonly defaults: Settings;
  private readonly findings: Findings;
  private readonly hasOwnN: boolean;
  private needsSample = true;

  constructor(environment: Environment, name: string, defaults: Settings) {
    const { client, replication } = environment;
    this.environment = environment;
    this.name = name;
    this.prefix = bucketKeyPrefix(name);
    this.defaults = defaults;
    if (!findingsByClient.has(client))
      findingsByClient.set(client, { samples: new Map(), suspects: new Set() });
    this.findings = findingsByClient.get(client)!;
    this.hasOwnN = defaults.replication.n !== replication.n;
    if (defaults.replication.n >= replication.n) return;
    const { suspects } = this.findings;
    if (suspects.size > BUCKET_COUNT_MAX) suspects.clear();
    suspects.add(name);
  }

  /** The lowest N of the bucket's records that has been found. Those records may be gone by now. */
  private get foundN(): number | undefined {
    return this.environment.client.lowFactors.of(this.prefix);
  }

  /** Returns the check that a read must await, or `null` if there is none. */
  beforeRead(settings: Settings): Promise<void> | null {
    const { samples, suspects } = this.findings;
    if (!this.needsSample) return null;
    if (!this.hasOwnN && !suspects.has(this.name) && this.foundN === undefined) return null;
    if (!this.canMiss(1, settings)) return null;
    const { n } = this.defaults.replication;
    const key = `${n} ${this.name}`;
    if (samples.size > BUCKET_COUNT_MAX) samples.clear();
    if (!samples.has(key)) samples.set(key, this.sampleLowestN());
    const sample = samples.get(key) ?? null;
    this.needsSample = sample !== null;
    if (sample === null) return null;
    return sample.then((written) => {
      // The sample is repeated after a rejection, because the application may add the replicas.
      if (this.canMiss(written, settings)) {
        samples.delete(key);
        throw this.errorOf(written);
      }
      if (!this.canMiss(written, this.defaults)) samples.set(key, null);
    });
  }

  /** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
  checkRecord(record: Uint8Array | null, settings: Settings): void {
    if (record === null) return;
    const written = replicationFactorOf(record);
    if (!this.canMiss(written, settings)) return;
    const { wallMs } = this.environment.time;
    const siblings = siblingsOf(decodeVersionSet(record));
    if (!siblings.some(({ value, expiresMs }) => value !== null && expiresMs > wallMs)) return;
    this.environment.client.lowFactors.add([this.prefix, written]);
    throw this.errorOf(written);
  }

  /** True if the added replicas alone can form a read quorum. */
  private canMiss(written: number, { replication }: Settings): boolean {
    if (written >= replication.n) return false;
    const { members } = this.environment.client.ring;
    const { n, r } = currentQuorums(replication, members);
    return r <= Math.min(n, members.length) - written;
  }

  private async sampleLowestN(): Promise<number> {
    const { environment, defaults } = this;
    const from = this.prefix as RecordKey;
    const to = keyAfterPrefix(from) as RecordKey;
    const scan = { from, to, order: 'ascending', limit: SAMPLE_COUNT, keysOnly: true } as const;
    // The first replica node of a key is the same for every N. A local quorum must not wait for other zones.
    const replicas = defaults.replication.local ? { r: ALL_REPLICAS } : { n: 1, r: 1 };
    const replication = { ...defaults.replication, ...replicas, pr: 0, strict: true };
    const settings = { ...defaults, replication, timeoutMs: SAMPLE_TIMEOUT_MS };
    let lowest = defaults.replication.n;
    try {
      for await (const { record } of scanRecords(environment, scan, settings))
        lowest = Math.min(lowest, replicationFactorOf(record));
    } catch (error) {
      if (!isRingletError(error)) throw error;
      // Only a complete sample can show that the records with a lower N are gone.
      return Math.min(lowest, this.foundN ?? lowest);
    }
    return lowest;
  }

  private errorOf(written: number): RingletError {
    const { n } = this.defaults.replication;
    return suspiciousCall(
      `The bucket ${show(this.name)} was opened with N=${n}, so reads could miss its keys that were written with N=${written}`,
      `Open it with N=${written}, or add the missing replicas: list and get every key once with \`{ r: ${n} }\`.`,
    );
  }
}
