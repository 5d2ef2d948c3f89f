/** A simulated cluster whose process can crash while its writes have reached a single replica. */
import type { Client } from '../../../lib/client/client.ts';
import {
  FENCE_PREFIX,
  INTENT_PREFIX,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
  SEQUENCE_KEY,
} from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { partitionOfItem } from '../../../lib/core/ring/item-locations.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import type { ClusterMap } from '../../../lib/index.ts';
import { findItem, type ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { decodeFence } from '../../../lib/maps/sequencer/recovery/fences/fence.ts';
import type { SequencerEnvironment } from '../../../lib/maps/sequencer/sequencer-parts.ts';
import {
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { listOf } from '../runner/list-of.ts';
import { replaceSequencer } from './replace-sequencer.ts';

export class InDoubtFixture {
  readonly cluster: SimulatedCluster;
  process!: ReturnType<typeof replaceSequencer>;
  /** While this is true, the sequencer cannot compare replicas, so its partitions stay in doubt. */
  holdsComparison = false;
  /** The same for the partitions that are compared together with this one. */
  heldPartition: PartitionId | null = null;
  readonly clock = { skewMs: 0 };

  constructor(options: SimulatedClusterOptions = {}) {
    const own = { seed: 1, nodes: 3, partitions: 8, requestTimeoutMs: 10_000 };
    this.cluster = SimulatedCluster.open({ ...own, ...options });
    this.start();
  }

  get map(): ClusterMap<number> {
    return this.cluster.map<number>('m');
  }

  get client(): Client {
    return this.process.environment.client;
  }

  /** Starts a new process. */
  start(own: Partial<SequencerEnvironment> = {}): void {
    this.process = replaceSequencer(this.cluster, {}, this.clock, own);
    const { client } = this;
    const startRepair = client.startRepair.bind(client);
    client.startRepair = (request, onDone, onFailed) => {
      const isHeld = this.holdsComparison || request.partitions.includes(this.heldPartition!);
      if (!isHeld) return startRepair(request, onDone, onFailed);
      onFailed(new RingletError('RINGLET_UNAVAILABLE', 'The test holds the comparison'));
    };
  }

  /** Ends the process without a clean shutdown, and starts the next one. The nodes keep running. */
  restartProcess(own: Partial<SequencerEnvironment> = {}): void {
    this.stop();
    this.start(own);
  }

  /** Ends the process without a clean shutdown. */
  stop(): void {
    this.client.startRepair = () => {};
    this.process.crash();
  }

  /** Makes each write stay on its coordinator until the returned function is called. */
  dropReplication(): () => void {
    const { network } = this.cluster;
    void network.rule('late', { kinds: ['ReplicaPut', 'SyncRoots'] }, { type: 'drop' });
    return () => void network.heal();
  }

  /** Makes the process store no fence. None is built from a page that its coordinator reports as possibly incomplete. */
  preventFences(): void {
    const { client } = this;
    const startScan = client.startScan.bind(client);
    client.startScan = (wanted, settings, onDone, onFailed) =>
      startScan(wanted, settings, (result) => onDone({ ...result, isWhole: false }), onFailed);
  }

  /** Crashes the process and all nodes while some writes have reached only `holder`. Restarts all but `down`. */
  async crashDuring(
    holder: string,
    write: (map: ClusterMap<number>) => readonly Promise<unknown>[],
    down: string | null = holder,
  ): Promise<void> {
    const { cluster } = this;
    await cluster.settle(this.map.get('warm-up'));
    await cluster.run(1000);
    const heal = this.dropReplication();
    for (const call of write(cluster.map<number>('m', { location: holder }))) call.catch(() => {});
    await cluster.run(100);
    this.stop();
    for (const id of cluster.nodeIds) cluster.node(id).crash();
    heal();
    // The simulated client outlives the process, so its requests must expire first.
    await cluster.run(60_000);
    for (const id of cluster.nodeIds) if (id !== down) cluster.node(id).restart();
    this.start();
  }

  keys(options: Parameters<ClusterMap<number>['keys']>[0] = {}): Promise<unknown[]> {
    return this.cluster.settle(listOf(this.map.keys(options)));
  }

  get(key: string): Promise<number | undefined> {
    return this.cluster.settle(this.map.get(key));
  }

  /** Lets anti-entropy copy an item to all nodes, without the sequencer's knowledge. */
  async spread(key: string): Promise<void> {
    const { cluster } = this;
    for (let count = 0; !cluster.nodeIds.every((id) => this.hasValue(id, key)); count++) {
      if (count === 300) throw new Error('The item has not spread');
      await cluster.run(1000);
    }
  }

  /** Starts all nodes, and runs until no write is in doubt. */
  async heal(): Promise<void> {
    const { cluster } = this;
    this.holdsComparison = false;
    this.heldPartition = null;
    for (const id of cluster.nodeIds) {
      cluster.node(id).fillDisk(false);
      if (!cluster.node(id).isUp) cluster.node(id).restart();
    }
    for (let count = 0; !this.process.items.isSettled; count++) {
      if (count === 300) throw new Error('The in-doubt writes were not resolved');
      // Only a request starts recovery, or retries it after a full disk.
      await this.get('warm-up').catch(() => {});
      await cluster.run(1000);
    }
  }

  locate(key: string): ItemLocation {
    const own = recordKey(mapPrefix('m'), key);
    return {
      partition: partitionOfItem(this.cluster.world.ring, mapPrefix('m'), own),
      recordKey: own,
    };
  }

  get metadataPartition(): PartitionId {
    return partitionOf(this.cluster.world.ring, INTENT_PREFIX);
  }

  storeOf(id: string) {
    const { world, nodeIds } = this.cluster;
    return world.store(world.nodes[nodeIds.indexOf(id)]!);
  }

  /** True if a running node has a value for an item or another record. */
  hasValue(id: string, key: string | ItemLocation): boolean {
    const { partition, recordKey } = typeof key === 'string' ? this.locate(key) : key;
    const record = this.storeOf(id).get(partition, recordKey);
    return record instanceof Uint8Array && findItem(record, false).value !== null;
  }

  /** Returns the lines of all files of voided values. */
  get voidedLines(): string[] {
    return [...this.cluster.voided.contents.values()].flatMap((text) => text.trimEnd().split('\n'));
  }

  /** Returns the keys of the fences that a running node stores, without the markers. */
  fencesAt(id: string): RecordKey[] {
    return this.fenceRecordsAt(id).filter((key) => {
      const record = this.storeOf(id).get(this.metadataPartition, key) as Uint8Array;
      return decodeFence(findItem(record, false).value!)!.bound > 0;
    });
  }

  fenceRecordsAt(id: string): RecordKey[] {
    const partition = this.metadataPartition;
    return this.storeOf(id)
      .outlines.entries(partition, FENCE_PREFIX as RecordKey, 10_000, 'ascending', SEQUENCE_KEY)
      .map(({ key }) => key)
      .filter((key) => key !== SEQUENCE_KEY && this.hasValue(id, { partition, recordKey: key }));
  }
}
