/**
 * Sends requests to a simulated cluster, over links like the paper's, and measures how long they take.
 *
 * Nodes and client library are the real ones. A request reaches its coordinator at a planned time, whether or not earlier
 * requests are answered. The links between applications and coordinators are not simulated. Their delays are added
 * afterwards, several random ones for each request, because slow links are the main reason for slow requests.
 */
import {
  type ActorAddress,
  bucketPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { NodeOptions } from '../../../index.ts';
import type { RequestSettings } from '../../../sim/internal.ts';
import { partitionOf, World, type WorldOptions } from '../../../sim/internal.ts';
import { drawDelayMs, slowLinks } from './slow-links.ts';

const CLIENT_COUNT = 8;
const KEY_COUNT = 10_000;
const VALUE = new Uint8Array(100);
/** How many random delays to and from the coordinator are drawn for each request. */
const DELAYS_PER_REQUEST = 30;
/** After this time the nodes know each other. */
const WARM_UP_MS = 1000;

export const loadOperations = ['read', 'write'] as const;
export type LoadOperation = (typeof loadOperations)[number];

/** Chooses the coordinator of a write among the owners of its key. `null`: the client library chooses. */
export type ChooseWriter = ((owners: readonly ActorAddress[]) => ActorAddress) | null;

export class SimulatedLoad {
  readonly world: World;
  readonly settings: RequestSettings;
  /** When the next request reaches its coordinator. */
  nextMs = WARM_UP_MS;

  /** Each node has its own thread, like a machine of its own. */
  constructor(options: WorldOptions & { readonly nodes: number | readonly NodeOptions[] }) {
    const { nodes } = options;
    const threads = typeof nodes === 'number' ? nodes : nodes.length;
    this.world = new World({ threads, clients: CLIENT_COUNT, ...options });
    slowLinks(this.world);
    const { replication, requestTimeoutMs } = this.world.config;
    this.settings = { replication, timeoutMs: requestTimeoutMs, signal: null, required: [] };
  }

  drawKey(random: Prng): { readonly key: RecordKey; readonly partition: PartitionId } {
    const key = recordKey(bucketPrefix('load'), `${random.int(KEY_COUNT)}`);
    return { key, partition: partitionOf(this.world.ring, key) };
  }

  /**
   * Plans the next request, for a random key.
   *
   * @param pauseMs The time until the request after this one.
   * @param onDone Called with the time that the coordinator took.
   */
  request(
    operation: LoadOperation,
    random: Prng,
    pauseMs: number,
    onDone: (durationMs: number) => void,
    chooseWriter: ChooseWriter = null,
  ): void {
    const { world, settings, nextMs: startMs } = this;
    this.nextMs += pauseMs;
    const { key, partition } = this.drawKey(random);
    const client = random.pick(world.clients);
    const onAnswer = () => onDone(world.nowMs - startMs);
    const onFailed = (error: Error) => assert(false, error.message);
    world.at(startMs, () => {
      if (operation === 'read') {
        client.startGet(partition, key, 'quorum', settings, onAnswer, onFailed);
        return;
      }
      const owners = world.preferenceLists.of(partition, settings.replication.n);
      const preferred = chooseWriter?.(owners) ?? null;
      const write = { value: VALUE, context: [], preferred, lastWriterWins: true };
      client.startPut(partition, key, write, settings, onAnswer, onFailed);
    });
  }

  /** Runs until the next request is due. */
  run(): void {
    this.world.runUntil(this.nextMs);
  }

  /** Runs until all requests are answered. */
  finish(): void {
    this.world.runUntil(this.nextMs + 2 * this.settings.timeoutMs);
  }
}

/**
 * The latencies that applications see, from the times that coordinators took.
 *
 * @param drawMs Draws the delay between application and coordinator, there and back. @default one link
 */
export function withLinkDelays(
  durationsMs: readonly number[],
  random: Prng,
  drawMs = () => drawDelayMs(random) + drawDelayMs(random),
): number[] {
  return durationsMs.flatMap((durationMs) =>
    Array.from({ length: DELAYS_PER_REQUEST }, () => durationMs + drawMs()),
  );
}
