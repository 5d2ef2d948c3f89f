/** The operations of the availability check, each with the quorums that it depends on. */
import type { RequestSettings } from '../../../../lib/client/client.ts';
import {
  bucketPrefix,
  INTENT_PREFIX,
  mapPrefix,
  type PartitionId,
  recordKey,
} from '../../../../lib/core/base/address.ts';
import type { Prng } from '../../../../lib/core/base/prng.ts';
import { type Steps, wait } from '../../../../lib/core/base/steps.ts';
import { NO_EXPIRY } from '../../../../lib/core/clock/version-set.ts';
import { EMPTY_VECTOR } from '../../../../lib/core/clock/version-vector.ts';
import { describeKey } from '../../../../lib/core/protocol/describe.ts';
import { partitionOf } from '../../../../lib/core/ring/ring.ts';
import type { ItemLocation } from '../../../../lib/maps/contract/format/item.ts';
import { majorityOf } from '../../../../lib/maps/contract/format/quorum.ts';
import type { NewValue } from '../../../../lib/maps/contract/store/item-change.ts';
import type { Sequencer } from '../../../../lib/maps/sequencer/sequencer.ts';
import type { World } from '../../../../lib/simulator/model-host/world/world.ts';
import { pageOf } from '../healthy-zones.ts';

export interface Operation {
  readonly name: string;
  /** Each of these partitions needs `quorum` responsive replica nodes. */
  readonly partitions: readonly PartitionId[];
  readonly quorum: number;
  readonly steps: Steps<unknown>;
}

const VALUE = Uint8Array.of(1);
const NEW_VALUE: NewValue = { value: VALUE, ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY };

export class Operations {
  private readonly world: World;
  private readonly sequencer: Sequencer;
  private readonly random: Prng;
  private keyCount = 0;
  /** The location of the client, if it has one. */
  location: string | undefined;

  constructor(world: World, sequencer: Sequencer, random: Prng) {
    this.world = world;
    this.sequencer = sequencer;
    this.random = random;
  }

  /** Returns operations to start together. They share keys with each other, but not with others. */
  draw(): Operation[] {
    const [a, b] = [this.newKey(mapPrefix('m')), this.newKey(mapPrefix('m'))];
    return this.random.pick<() => Operation[]>([
      () => [this.onBucket('get')],
      () => [this.onBucket('put')],
      () => [this.onBucket('scan')],
      () => [this.onMap('get', [a], this.sequencer.read(a, this.mapSettings))],
      () => [this.onMap('set', [a], this.sequencer.set('set', a, NEW_VALUE, this.mapSettings))],
      () => [this.update(a)],
      () => [this.transaction([a, b])],
      () => this.updatesAroundSnapshot(a, b),
    ])();
  }

  get mapSettings(): RequestSettings {
    const { config } = this.world;
    return {
      replication: majorityOf(config.replication),
      timeoutMs: config.requestTimeoutMs,
      signal: null,
      required: EMPTY_VECTOR,
      location: this.location,
    };
  }

  private newKey(prefix: string): ItemLocation {
    const key = recordKey(prefix, `k${this.keyCount++}`);
    return { recordKey: key, partition: partitionOf(this.world.ring, key) };
  }

  private onBucket(kind: 'get' | 'put' | 'scan'): Operation {
    const { world, random } = this;
    const { partition, recordKey: key } = this.newKey(bucketPrefix('b'));
    const client = random.pick(world.clients);
    const { n } = world.config.replication;
    const quorum = random.chance(0.5) ? this.majority : 1 + random.int(n);
    const strict = random.chance(0.5);
    const replication = { n, r: quorum, w: quorum, pr: 0, pw: 0, strict };
    const settings = { ...this.mapSettings, replication };
    const preferred = random.pick([null, 'first'] as const);
    const write = { value: VALUE, context: EMPTY_VECTOR, preferred, lastWriterWins: false };
    const steps = wait<unknown>((...callbacks) => {
      if (kind === 'get') client.startGet(partition, key, 'quorum', settings, ...callbacks);
      else if (kind === 'put') client.startPut(partition, key, write, settings, ...callbacks);
      else client.startScan(pageOf({ partition, key }), settings, ...callbacks);
    });
    const name = `${kind} of ${describeKey(key)} with a ${strict ? 'strict' : 'sloppy'} quorum of ${quorum}`;
    return { name, partitions: [partition], quorum, steps };
  }

  private get majority(): number {
    return Math.floor(this.world.config.replication.n / 2) + 1;
  }

  private onMap(kind: string, items: readonly ItemLocation[], steps: Steps<unknown>): Operation {
    const name = `${kind} of ${items.map((item) => describeKey(item.recordKey)).join(' and ')}`;
    return { name, partitions: items.map((item) => item.partition), quorum: this.majority, steps };
  }

  private change(kind: string, items: readonly ItemLocation[], next: NewValue | null): Operation {
    const decide = () => items.map(() => next);
    return this.onMap(kind, items, this.sequencer.change(kind, items, decide, this.mapSettings));
  }

  private update(item: ItemLocation): Operation {
    return this.change('update', [item], NEW_VALUE);
  }

  /** A transaction that writes several items also depends on the partition of its intent. */
  private transaction(items: readonly ItemLocation[]): Operation {
    const operation = this.change('transaction', items, NEW_VALUE);
    const partitions = [...operation.partitions, partitionOf(this.world.ring, INTENT_PREFIX)];
    return { ...operation, partitions };
  }

  /**
   * Queues updates of two items behind a read-only transaction on both. The updates wait for its
   * locks, so they depend on both items. However, none of these operations needs an intent.
   */
  private updatesAroundSnapshot(a: ItemLocation, b: ItemLocation): Operation[] {
    const snapshot = this.change('read-only transaction', [a, b], null);
    const { partitions } = snapshot;
    const queued = [a, b, a, b].map((item) => ({ ...this.update(item), partitions }));
    return [this.update(a), snapshot, ...queued];
  }
}
