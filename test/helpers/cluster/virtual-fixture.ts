/** A cluster with a virtual clock, with a record of its messages and access to its stores. */

import type { Bucket } from '../../../lib/api/bucket/bucket.ts';
import { type ActorAddress, bucketPrefix, recordKey } from '../../../lib/core/base/address.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import {
  decodeVersionSet,
  siblingsOf,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { MessageKind, type SentKindName } from '../../../lib/core/protocol/messages.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { SimulatedCluster } from '../../../lib/sim/simulated-cluster.ts';
import type { ObservedEnvelope, World } from '../../../lib/sim/world/world.ts';

/** The bucket that all tests use. */
const BUCKET = 'b';

const decoder = new TextDecoder();

export interface FixtureOptions extends ClusterOptions {
  readonly seed: number;
  /** Option of the bucket. @default false */
  readonly lastWriterWins?: boolean;
  /** Options of the simulated world. @default false, and syncs that take no time */
  readonly readsDirectly?: boolean;
  readonly syncMs?: number;
}

export class VirtualFixture {
  readonly cluster: SimulatedCluster;
  readonly world: World;
  readonly bucket: Bucket<string>;
  /** Messages since the start or the last {@link forget}. */
  readonly sent: ObservedEnvelope[] = [];

  /** Unless a test asks for it, no reads are sent to all replicas at random. */
  constructor({ lastWriterWins = false, ...options }: FixtureOptions) {
    this.cluster = SimulatedCluster.open({
      readRepairSample: 0,
      scheduler: { type: 'ordered' },
      ...options,
      observer: { onMessage: (envelope) => this.sent.push(envelope) },
    });
    this.world = this.cluster.world;
    this.bucket = this.cluster.bucket(BUCKET, { codec: string, lastWriterWins });
  }

  get nodes(): ActorAddress[] {
    return [...this.world.nodes];
  }

  settle<T>(request: Promise<T>): Promise<T> {
    return this.cluster.settle(request);
  }

  /** The error that a request ends with. */
  async errorOf(request: Promise<unknown>): Promise<RingletError> {
    try {
      await this.settle(request);
    } catch (error) {
      if (isRingletError(error)) return error;
      throw error;
    }
    throw new Error('the request did not fail');
  }

  /** Writes a value, and waits until all replicas have it. */
  async putEverywhere(key: string, value: string, context?: string): Promise<void> {
    await this.settle(this.bucket.put(key, value, context === undefined ? {} : { context }));
    await this.cluster.run(1_000);
  }

  forget(): void {
    this.sent.length = 0;
  }

  /** Messages of one kind since the last {@link forget}. */
  sentOf(kind: SentKindName): ObservedEnvelope[] {
    return this.sent.filter(({ message }) => message.kind === MessageKind[kind]);
  }

  /** The node to which the client sent its last request of a kind. */
  lastCoordinator(kind: 'ClientGet' | 'ClientPut'): ActorAddress {
    return this.sentOf(kind).at(-1)!.target;
  }

  locate(key: string) {
    const full = recordKey(bucketPrefix(BUCKET), key);
    return { key: full, partition: partitionOf(this.world.ring, full) };
  }

  /** The first N nodes of a key's preference list. */
  replicasOf(key: string, n = this.cluster.config.replication.n): readonly ActorAddress[] {
    return this.world.preferenceLists.of(this.locate(key).partition, n);
  }

  /** The record in a node's store, as bytes. */
  recordAt(node: ActorAddress, key: string): Uint8Array | null {
    const located = this.locate(key);
    const record = this.world.cell(node).store.get(located.partition, located.key);
    if (record === CORRUPT) throw new Error('the record is corrupt');
    return record;
  }

  setAt(node: ActorAddress, key: string): VersionSet | null {
    const record = this.recordAt(node, key);
    return record === null ? null : decodeVersionSet(record);
  }

  /**
   * The values of a key at one node, with `null` for tombstones; `undefined` if the node has no
   * record.
   */
  valuesAt(node: ActorAddress, key: string): (string | null)[] | undefined {
    const set = this.setAt(node, key);
    if (set === null) return undefined;
    const values = siblingsOf(set).map(({ value }) => value && decoder.decode(value));
    return values.sort();
  }

  /** {@link valuesAt} for the replicas of a key, in the order of the preference list. */
  valuesEverywhere(key: string, n?: number): ((string | null)[] | undefined)[] {
    return this.replicasOf(key, n).map((node) => this.valuesAt(node, key));
  }

  /** The number of commits of all stores, without empty ones. */
  get commitCount(): number {
    return this.nodes.reduce(
      (sum, node) => sum + this.world.cell(node).store.stats().commitCount,
      0,
    );
  }
}
