/** The bystanders of a disturbance: one call of every kind in each map, on healthy items that no other call uses. */
import type { HostTime } from '../../../lib/core/base/time.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { type BystanderClient, type Counters, increment, ZERO } from './bystander-client.ts';
import type { Outage } from './outage.ts';

type Call = (map: Counters, a: string, b: string, client: BystanderClient) => Promise<unknown>;

/** These calls write several items, and therefore need the partition of the intents. */
const TRANSACTIONS: Readonly<Record<string, Call>> = {
  'callback transaction': (map, a, b, client) =>
    client.transaction(async (tx) => {
      await tx.map(map).update(a, increment);
      await tx.map(map).set(b, ZERO);
    }),
  'transaction on known keys': (map, a, b, client) =>
    client.transaction(
      [
        [map, a],
        [map, b],
      ],
      ([one, other]) => [increment(one), increment(other)],
    ),
};

const TTL_MS = 3_600_000;

const CALLS: Readonly<Record<string, Call>> = {
  ...TRANSACTIONS,
  'transaction on one item': (map, a, _, client) =>
    client.transaction((tx) => tx.map(map).update(a, increment)),
  snapshot: (map, a, _, client) => client.snapshot((view) => view.map(map).get(a)),
  get: (map, a) => map.get(a),
  getMany: (map, a, b) => map.getMany([a, b]),
  set: (map, a) => map.set(a, ZERO),
  'set with a TTL': (map, a) => map.set(a, ZERO, { ttlMs: TTL_MS }),
  'set with a rank': (map, a, _, client) => map.set(a, { count: 0, rank: client.healthyRank() }),
  update: (map, a) => map.update(a, increment),
  delete: (map, a) => map.delete(a),
  'set followed by a get': (map, a) => Promise.all([map.set(a, ZERO), map.get(a)]),
};

/** The calls start one after another, so that each finds the earlier ones in the client's queues. */
const INTERVAL_MS = 2;

export interface Measurement {
  readonly kind: string;
  readonly map: string;
  /** The latency is infinite until the call has ended. */
  latencyMs: number;
  error: string | null;
}

export interface Round {
  readonly measurements: readonly Measurement[];
  /** Resolves when all calls have ended. */
  readonly ended: Promise<unknown>;
}

export class Bystanders {
  private readonly client: BystanderClient;
  private readonly time: HostTime;
  private readonly calls: readonly { kind: string; map: Counters; keys: string[] }[];

  constructor(client: BystanderClient, maps: readonly Counters[], time: HostTime, outage: Outage) {
    const kinds = Object.keys(CALLS).filter(
      (kind) => !(outage.hitsIntents && kind in TRANSACTIONS),
    );
    this.client = client;
    this.time = time;
    this.calls = maps.flatMap((map) =>
      kinds.map((kind) => ({
        kind,
        map,
        keys: client.healthyKeys(map, 2, 'bystander'),
      })),
    );
  }

  /**
   * Stores the items in one transaction. If an outage starts right afterward, their writes are still deferred, and the
   * intent stays for as long as that outage affects it or one of the `others`.
   */
  async create(others: readonly (readonly [Counters, string])[]): Promise<void> {
    const own = this.calls.flatMap(({ map, keys }) => keys.map((key) => [map, key] as const));
    await this.client.transaction([...own, ...others], (items) => items.map(() => ZERO));
  }

  /** Stores the items, so that every round finds them in the same state. */
  async reset(): Promise<void> {
    await Promise.all(this.calls.flatMap(({ map, keys }) => keys.map((key) => map.set(key, ZERO))));
  }

  /** Resolves when all calls have started. */
  async start(): Promise<Round> {
    const { client, time } = this;
    const measurements: Measurement[] = [];
    const running: Promise<void>[] = [];
    for (const { kind, map, keys } of this.calls) {
      await time.sleep(INTERVAL_MS);
      const startMs = time.nowMs;
      const measured: Measurement = { kind, map: map.name, latencyMs: Infinity, error: null };
      const end = (error: string | null): void => {
        measured.latencyMs = time.nowMs - startMs;
        measured.error = error;
      };
      measurements.push(measured);
      const call = CALLS[kind]!(map, keys[0]!, keys[1]!, client);
      running.push(
        call.then(
          () => end(null),
          (error: unknown) => end(messageOf(error)),
        ),
      );
    }
    return { measurements, ended: Promise.all(running) };
  }
}
