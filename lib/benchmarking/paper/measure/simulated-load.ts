/**
 * An open-loop load generator that measures request latency in a simulated cluster, whose links
 * resemble the paper's.
 *
 * The nodes and the client library run their real code. Each request reaches its coordinator at a
 * scheduled time, without waiting for earlier responses. The links between applications and
 * coordinators are not simulated. Their delays are added afterwards, with several random samples
 * per request, because slow links are the main cause of tail latency.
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
import type { RequestSettings } from '../../../simulator/internal.ts';
import { partitionOf, World, type WorldOptions } from '../../../simulator/internal.ts';
import { type ExperimentOptions, reportProgress } from '../experiment.ts';
import { drawDelayMs, slowLinks } from './slow-links.ts';

const CLIENT_COUNT = 8;
const KEY_COUNT = 10_000;
const VALUE = new Uint8Array(100);
/** The number of random round-trip delays to the coordinator that are sampled for each request. */
const DELAYS_PER_REQUEST = 30;
/** The time before the first request, in which the nodes make contact with each other. */
const WARM_UP_MS = 1000;
/** A run yields to the event loop after this many requests, so that Ctrl-C works. */
const BATCH_COUNT = 500;

export const loadOperations = ['read', 'write'] as const;
export type LoadOperation = (typeof loadOperations)[number];

/**
 * A function that chooses the coordinator of a write among the key's replica nodes, or `null` to
 * let the client choose.
 */
export type ChooseWriter = ((owners: readonly ActorAddress[]) => ActorAddress) | null;

export class SimulatedLoad {
  readonly world: World;
  readonly settings: RequestSettings;
  /** The virtual time at which the next request reaches its coordinator. */
  nextMs = WARM_UP_MS;

  /**
   * Creates a simulated cluster in which each node has its own thread, as if it ran on its own
   * machine.
   */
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
   * Schedules the next request, for a random key.
   * @param pauseMs The time between this request and the following one.
   * @param onDone Receives the time that the coordinator took.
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
    const onResponse = () => onDone(world.nowMs - startMs);
    const onFailed = (error: Error) => assert(false, error.message);
    world.at(startMs, () => {
      if (operation === 'read') {
        client.startGet(partition, key, 'quorum', settings, onResponse, onFailed);
        return;
      }
      const owners = world.preferenceLists.of(partition, settings.replication.n);
      const preferred = chooseWriter?.(owners) ?? null;
      const write = { value: VALUE, context: [], preferred, lastWriterWins: true };
      client.startPut(partition, key, write, settings, onResponse, onFailed);
    });
  }

  /** Calls `schedule` for each of `count` requests, and runs the simulation until all have completed. */
  async runAll(count: number, options: ExperimentOptions, schedule: () => void): Promise<void> {
    for (let index = 0; index < count; index++) {
      schedule();
      if (index % BATCH_COUNT > 0) continue;
      this.run();
      await reportProgress(options, index / count);
    }
    this.finish();
  }

  /** Runs the simulation until the next request is due. */
  run(): void {
    this.world.runUntil(this.nextMs);
  }

  /** Runs the simulation until all requests have completed. */
  finish(): void {
    this.world.runUntil(this.nextMs + 2 * this.settings.timeoutMs);
  }
}

/**
 * Converts the durations measured at the coordinators into the latencies that applications see.
 * @param drawMs Samples the round-trip delay between application and coordinator. The default is
 * one link in each direction.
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
