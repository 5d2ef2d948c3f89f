/** A process or thread in which a workload of the bulk run makes its calls. It opens maps as an application does. */

import { keyAfterPrefix } from '../../../lib/client/scans/scan.ts';
import { indexPrefix, type RecordKey } from '../../../lib/core/base/address.ts';
import { flatten } from '../../../lib/core/base/batches.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import type { MapOptions } from '../../../lib/maps/api/options/options.ts';
import { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { NodeReads } from '../../../lib/maps/api/reads/node-reads.ts';
import type { ItemAccess } from '../../../lib/maps/contract/store/item-access.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';

/** How a call has ended. It has neither a result nor an error if its process crashed. */
export interface Outcome<Result> {
  readonly status: 'completed' | 'failed' | 'in doubt';
  readonly result?: Result;
  readonly error?: RingletError;
}

const MAP_NAME = 'bulk';

export abstract class BulkProcess {
  abstract readonly name: string;
  abstract readonly environment: MapEnvironment;
  /** True once the process has closed its cluster. */
  isClosed = false;
  protected readonly crash = Promise.withResolvers<void>();

  /** Resolves in this process, so that the caller can act in it until its next `await` of anything else. */
  abstract enter(): Promise<void>;

  /** Closes the process's client, as `cluster.close()` does. */
  abstract close(): void;

  /** Resolves when the sequencer can no longer start a call whose outcome is unknown. */
  protected abstract awaitSequencer(error: RingletError | undefined): Promise<void>;

  get items(): ItemAccess {
    return this.environment.items;
  }

  map<T>(options: MapOptions<T> = {}, name: string = MAP_NAME): ClusterMap<T> {
    return new ClusterMap<T>(name, options, this.environment);
  }

  /** Opens the map without the caches of ranges and counts, so that its scans read from the nodes. */
  uncachedMap<T>(keyType: MapOptions<T>['keyType']): ClusterMap<T> {
    const items = { ...this.items, cached: undefined };
    return new ClusterMap<T>(MAP_NAME, { keyType }, { ...this.environment, items });
  }

  /** Waits until a call ends or the process crashes. */
  endOf<Result>(call: Promise<Result>): Promise<Outcome<Result>> {
    return Promise.race<Outcome<Result>>([
      this.crash.promise.then(() => ({ status: 'in doubt' })),
      call.then(
        (result) => ({ status: 'completed', result }),
        (error: unknown) => {
          if (!isRingletError(error)) throw error;
          return { status: error.definite ? 'failed' : 'in doubt', error };
        },
      ),
    ]);
  }

  /** Works like {@link endOf}, but also waits until no later write of any process can precede the call. */
  async outcomeOf<Result>(call: Promise<Result>): Promise<Outcome<Result>> {
    const outcome = await this.endOf(call);
    if (outcome.status === 'in doubt') await this.awaitSequencer(outcome.error);
    return outcome;
  }

  /** Lists the stored entries of all indexes, including those that have no definition any more. */
  async indexEntries(): Promise<RecordKey[]> {
    const reads = new NodeReads(this.environment);
    const from = indexPrefix(MAP_NAME, 1) as RecordKey;
    const to = keyAfterPrefix(indexPrefix(MAP_NAME, 0xffff)) as RecordKey;
    const scan = { from, to, order: 'ascending', limit: Number.POSITIVE_INFINITY } as const;
    const keys: RecordKey[] = [];
    for await (const { key, item } of flatten(reads.readerOf(undefined, reads.settings).list(scan)))
      if (item.value !== null) keys.push(key);
    return keys;
  }
}
