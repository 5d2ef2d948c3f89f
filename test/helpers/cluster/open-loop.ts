/**
 * An open-loop workload on five simulated nodes that share a thread. It makes the requests of a map or
 * a bucket through the client's callbacks, which simulates much faster than the promises of the API.
 */

import type { RequestSettings } from '../../../lib/client/client.ts';
import { countRequest } from '../../../lib/client/scans/scan.ts';
import { bucketPrefix, keyAfter, mapPrefix, recordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import { NO_EXPIRY, vectorOf } from '../../../lib/core/clock/version-set.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { World, type WorldOptions } from '../../../lib/simulator/model-host/world/world.ts';
import { settingsOf } from './request-settings.ts';

const defaultMix = { keyCount: 1000, scanPercent: 5, setPercent: 50 };
const TIMEOUT_MS = 5000;
const value = new Uint8Array(8);

function fail(error: Error): never {
  throw error;
}

export class OpenLoop {
  readonly world: World;
  private readonly isMap: boolean;
  private readonly random: Prng;
  private readonly settings: RequestSettings;
  private sequenceNumber = 0;

  constructor(kind: 'map' | 'bucket', seed: number, overrides: Partial<WorldOptions> = {}) {
    const options = { nodes: 5, threads: 1, syncMs: 0.5, ...overrides };
    this.world = new World({ seed, ...options, readsDirectly: true });
    this.isMap = kind === 'map';
    this.random = new Prng(seed);
    this.settings = {
      ...settingsOf({ n: 3, r: 2, w: 2, strict: this.isMap }),
      timeoutMs: TIMEOUT_MS,
    };
  }

  /**
   * Starts one operation per millisecond: 50% sets, 45% gets and 5% scans.
   *
   * @returns their p99 latency in milliseconds
   * @throws the error of any operation that fails
   */
  measure(durationMs: number): number {
    const { world } = this;
    const latenciesMs: number[] = [];
    for (let index = 0; index < durationMs; index++) {
      const startMs = world.nowMs + index;
      world.at(startMs, () => this.start(() => latenciesMs.push(world.nowMs - startMs)));
    }
    world.runUntil(Number.POSITIVE_INFINITY, () => latenciesMs.length === durationMs);
    return latenciesMs.sort((a, b) => a - b)[Math.floor(0.99 * durationMs)]!;
  }

  /** Starts one operation. A bucket's set is a get followed by a put. */
  start(onDone: () => void, { keyCount, scanPercent, setPercent } = defaultMix): void {
    const { world, random, settings, isMap } = this;
    const client = world.clients[0]!;
    const key = recordKey(isMap ? mapPrefix('m') : bucketPrefix('b'), `k${random.int(keyCount)}`);
    const partition = partitionOf(client.ring, key);
    const percent = random.int(100);
    if (percent < scanPercent) {
      const wanted = countRequest(
        { partitions: [partition], from: key, to: keyAfter(key), countMax: 1 },
        0,
      );
      client.startScan(wanted, settings, onDone, fail);
    } else if (percent < 100 - setPercent) {
      client.startGet(partition, key, 'quorum', settings, onDone, fail);
    } else if (isMap) {
      const sequenceNumber = ++this.sequenceNumber;
      const record = encodeSequencedRecord({ sequenceNumber, value, expiresMs: NO_EXPIRY }, 3);
      client.startPut(partition, key, { record, sequenceNumber }, settings, onDone, fail);
    } else {
      const write = {
        value,
        preferred: 'first',
        lastWriterWins: false,
        isReplacing: true,
      } as const;
      const put = (record: Uint8Array | null) =>
        client.startPut(
          partition,
          key,
          { ...write, context: vectorOf(record) },
          settings,
          onDone,
          fail,
        );
      client.startGet(partition, key, 'quorum', settings, ({ record }) => put(record), fail);
    }
  }
}
