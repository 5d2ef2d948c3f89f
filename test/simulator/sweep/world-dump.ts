/**
 * Formats the state of a simulated cluster for `--break-at-step`: the status of each node, and its
 * replicas of the most recently used keys.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { describeRecord } from '../../../lib/core/protocol/describe.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/partition-store.ts';
import {
  describeAddress,
  describeKey,
  type ObservedEnvelope,
} from '../../../lib/simulator/internal.ts';
import type { WorldObserver } from '../../../lib/simulator/model-host/world/world.ts';
import type { World } from '../../../lib/simulator.ts';
import { formatTable } from '../../../lib/terminal/output.ts';

interface KeyLocation {
  readonly partition: PartitionId;
  readonly key: RecordKey;
}

const KEY_COUNT_MAX = 8;

/** An observer that remembers the keys of the most recent messages. */
export class RecentKeys {
  /** The remembered keys, from least to most recently used. */
  private readonly locations = new Map<RecordKey, KeyLocation>();
  readonly observer: WorldObserver = { onMessage: (envelope) => this.note(envelope) };

  private note({ message }: ObservedEnvelope): void {
    if (!('key' in message)) return;
    const { partition, key } = message;
    this.locations.delete(key);
    this.locations.set(key, { partition, key });
    const [oldest] = this.locations.keys();
    if (this.locations.size > KEY_COUNT_MAX) this.locations.delete(oldest!);
  }

  /** Returns the remembered keys, starting with the most recent. */
  list(): KeyLocation[] {
    return [...this.locations.values()].reverse();
  }
}

/**
 * Returns a table of all nodes, followed by each key with its record on every running node that
 * stores it.
 */
export function describeWorld(world: World, keys: readonly KeyLocation[]): string[] {
  const head = ['node', 'state', 'mailbox', 'requests', 'commits', 'durable commits', 'clock skew'];
  const nodes = world.nodes.map((node) => describeNode(world, node));
  return [
    ...formatTable([head, ...nodes]),
    ...keys.flatMap((location) => describeReplicas(world, location)),
  ];
}

function describeNode(world: World, node: ActorAddress): string[] {
  const name = describeAddress(node);
  if (!world.isUp(node)) return [name, 'down'];
  const cell = world.cell(node);
  const { commitNumber, durableNumber } = cell.store;
  return [
    name,
    world.isPaused(node) ? 'paused' : cell.awaitsFsync ? 'syncing' : 'up',
    String(cell.mailbox.count),
    String(world.node(node).queueDepth),
    String(commitNumber),
    String(durableNumber),
    `${cell.wallSkewMs >= 0 ? '+' : ''}${cell.wallSkewMs.toFixed(0)} ms`,
  ];
}

function describeReplicas(world: World, { partition, key }: KeyLocation): string[] {
  const holders = world
    .recordsOf(partition, key)
    .filter(({ record }) => record !== null)
    .map(({ node, record }) => `  ${describeAddress(node)}  ${describeStored(record)}`);
  return [`p${partition} ${describeKey(key)}`, ...holders];
}

function describeStored(record: StoredRecord): string {
  return record === CORRUPT ? 'corrupt' : describeRecord(record);
}
