/**
 * A simulated cluster for tests of reads. Caches and background repair are off, so every read reaches
 * the stores, and a stale replica stays stale until a read repairs it.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { seed } from '../runner/seed.ts';
import { isReadRequest, type ReadTraffic, readTrafficOf } from './read-traffic.ts';
import { requestsAlone } from './request-checks.ts';
import { type FixtureOptions, VirtualFixture } from './virtual-fixture.ts';

/** The options with which clients may read from replica nodes, or must use coordinators. */
export const readPaths = [
  ['direct', { readsDirectly: true }],
  ['coordinated', { readsDirectly: false }],
] as const;

/** Returns keys in ascending order. */
export function keysUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `k${1000 + index}`);
}

export class ReadFixture extends VirtualFixture {
  static async open(options: Partial<FixtureOptions> = {}): Promise<ReadFixture> {
    const defaults = { seed, nodes: 3, partitions: 8, readsDirectly: true, readCache: false };
    const fixture = new ReadFixture({ ...defaults, background: requestsAlone, ...options });
    await fixture.cluster.run(1000);
    return fixture;
  }

  /** Waits until the writes have reached all replicas. */
  async replicate(writes: readonly Promise<unknown>[]): Promise<void> {
    await this.settle(Promise.all(writes));
    await this.cluster.run(200);
  }

  /** Stores each key in the bucket. Its value is the key, padded to `length`. */
  fill(keys: readonly string[], length = 0): Promise<void> {
    return this.replicate(keys.map((key) => this.bucket.put(key, key.padEnd(length))));
  }

  /**
   * Returns a function that reverts a node's records, or those that `includes` selects, to their
   * present state. The node does not notice, as if it had missed the later writes.
   */
  snapshot(): (node: ActorAddress, includes?: (recordKey: string) => boolean) => void {
    const recordsOf = (node: ActorAddress) => [...this.world.store(node).all()];
    const saved = this.nodes.map((node) => new Map(recordsOf(node).map((e) => [e.key, e.record])));
    return (node, includes = () => true) => {
      for (const { partition, key } of recordsOf(node).filter(({ key }) => includes(key))) {
        const record = saved[node]!.get(key);
        if (record instanceof Uint8Array) this.world.store(node).put(partition, key, record);
        else this.world.store(node).remove(partition, key);
      }
    };
  }

  /** Adds nodes to the ring and completes the transfers. The client keeps its outdated ring. */
  join(ids: readonly string[]): void {
    const { world } = this;
    const first = this.nodes[0]!;
    for (const [index, id] of ids.entries()) {
      const member = { address: world.addNode(id), id, weight: 1, rack: null };
      world.node(first).gossip.add(world.cell(first), 1 + index, { type: 'join', member });
    }
    world.runUntil(world.nowMs + 10_000);
  }

  /** Removes the client's read gate, as in another process. Only the nodes can then reject its plans. */
  detachClient(): void {
    const client = this.world.clients[0]!;
    client.moveTo(client.address, null);
  }

  /** Runs a read, and returns its result and its messages. */
  async measure<T>(read: () => Promise<T>): Promise<ReadTraffic & { readonly result: T }> {
    this.forget();
    const result = await this.settle(read());
    return { result, ...readTrafficOf(this.sent) };
  }
}

/** Schedules a fault for the moment at which a round of read requests is sent but has not arrived. */
type InjectFault = (fixture: VirtualFixture, fault: () => void) => void;

/**
 * Yields a function that injects a fault into the first round of a client's read requests, then one
 * for the second round, and so on. The last one injects nothing, because the read ends before its
 * round. A round consists of the requests of one simulation step. Use a new fixture for each.
 *
 * @throws {Error} if the read sends no request, so that no fault was injected
 */
export function* eachRound(): Generator<InjectFault> {
  for (let round = 1; ; round++) {
    const steps = new Set<number>();
    yield (fixture, fault) => {
      fixture.onSent = ({ message, step, timeMs }) => {
        if (!isReadRequest(message) || steps.has(step)) return;
        if (steps.add(step).size === round) fixture.world.at(timeMs, fault);
      };
    };
    if (steps.size === 0) throw new Error('the read sent no request');
    if (steps.size < round) return;
  }
}
