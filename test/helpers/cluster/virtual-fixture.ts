/** A simulated cluster on a virtual clock, with a log of its messages and access to its stores. */

import type { Bucket } from '../../../lib/buckets/bucket.ts';
import { type ActorAddress, bucketPrefix, recordKey } from '../../../lib/core/base/address.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import {
  decodeVersionSet,
  siblingsOf,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { MessageKind, type MessageKindName } from '../../../lib/core/protocol/messages.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import type { ObservedEnvelope, World } from '../../../lib/simulator/model-host/world/world.ts';

/** The bucket that all tests use. */
const BUCKET = 'b';

const decoder = new TextDecoder();

export interface FixtureOptions extends ClusterOptions {
  readonly seed: number;
  /** The bucket's conflict resolution mode. @default false */
  readonly lastWriterWins?: boolean;
  /** Enables direct reads from the read cache. @default false */
  readonly readsDirectly?: boolean;
  readonly syncMs?: number;
}

export class VirtualFixture {
  readonly cluster: SimulatedCluster;
  readonly world: World;
  readonly bucket: Bucket<string>;
  /** The messages sent since the start or the last call to {@link forget}. */
  readonly sent: ObservedEnvelope[] = [];
  /** Called for each message before it arrives. It must not run the simulation. */
  onSent: ((envelope: ObservedEnvelope) => void) | null = null;

  /**
   * Opens the cluster. By default, no reads are randomly sampled for read repair across all
   * replicas.
   */
  constructor({ lastWriterWins = false, ...options }: FixtureOptions) {
    this.cluster = SimulatedCluster.open({
      readRepairSample: 0,
      scheduler: { type: 'ordered' },
      ...options,
      observer: {
        onMessage: (envelope) => {
          this.sent.push(envelope);
          this.onSent?.(envelope);
        },
      },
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

  /** Runs a request that must fail, and returns its error. */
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

  /** Returns the messages of one kind since the last call to {@link forget}. */
  sentOf(kind: MessageKindName): ObservedEnvelope[] {
    return this.sent.filter(({ message }) => message.kind === MessageKind[kind]);
  }

  /** Returns the node to which the client sent its latest request of this kind. */
  lastCoordinator(kind: 'ClientGet' | 'ClientPut'): ActorAddress {
    return this.sentOf(kind).at(-1)!.target;
  }

  locate(key: string) {
    const full = recordKey(bucketPrefix(BUCKET), key);
    return { key: full, partition: partitionOf(this.world.ring, full) };
  }

  /** Returns a key's replica nodes, which are the first N nodes of its preference list. */
  replicasOf(key: string, n = this.cluster.config.replication.n): readonly ActorAddress[] {
    return this.world.preferenceLists.of(this.locate(key).partition, n);
  }

  /** Returns the encoded record of a key in one node's store, or `null` if there is none. */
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
   * Returns a key's values on one node, with `null` for a tombstone, or `undefined` if the node has
   * no record.
   */
  valuesAt(node: ActorAddress, key: string): (string | null)[] | undefined {
    const set = this.setAt(node, key);
    if (set === null) return undefined;
    const values = siblingsOf(set).map(({ value }) => value && decoder.decode(value));
    return values.sort();
  }

  /** Returns {@link valuesAt} for each replica node of a key, in preference list order. */
  valuesEverywhere(key: string, n?: number): ((string | null)[] | undefined)[] {
    return this.replicasOf(key, n).map((node) => this.valuesAt(node, key));
  }

  /** The total number of non-empty commits of all stores. */
  get commitCount(): number {
    return this.nodes.reduce(
      (sum, node) => sum + this.world.cell(node).store.stats().commitCount,
      0,
    );
  }
}
