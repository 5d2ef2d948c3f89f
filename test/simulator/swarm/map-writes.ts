/**
 * The writes to a map in the main run, which set a few items individually and in transactions. They show that no
 * acknowledged write is lost (I1) or held by one disk alone (I24), and that the map recovers from faults (I17).
 * The other guarantees of maps are checked through their API, in the bulk run (`test/simulator/bulk/`).
 */

import type { RequestSettings } from '../../../lib/client/client.ts';
import {
  INTENT_PREFIX,
  mapPrefix,
  type PartitionId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { run, type Steps } from '../../../lib/core/base/steps.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { EMPTY_VECTOR } from '../../../lib/core/clock/version-vector.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { drawExponential } from '../../../lib/core/network/latency.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import { partitionOf, type Ring } from '../../../lib/core/ring/ring.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { majorityOf } from '../../../lib/maps/contract/format/quorum.ts';
import type { Sequencer } from '../../../lib/maps/sequencer/sequencer.ts';
import { type SharedRun, waitFor } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import {
  hasExpirySteps,
  ITEM_TTL_MS,
} from '../../../lib/simulator/model-host/faults/process-faults.ts';
import { ITEM_COUNT, mapSessionsOf, mapTimeoutOf } from '../plan/map-limits.ts';
import { openSequencer } from './open-sequencer.ts';

/** The time within which a call must succeed once the cluster has recovered. */
const RECOVERY_MS_MAX = 120_000;
/** The time to wait right after healing, when replicas may be stale and members may be missing. */
const RECOVERING_MS_MAX = 2_000;

/** Returns the partitions of the items and that of the transaction intents. */
export function mapPartitionsOf(ring: Ring): readonly PartitionId[] {
  return [...locationsOf(ring).map(({ partition }) => partition), partitionOf(ring, INTENT_PREFIX)];
}

function locationsOf(ring: Ring): readonly ItemLocation[] {
  return Array.from({ length: ITEM_COUNT }, (_, index) => {
    const key = recordKey(mapPrefix('m'), `i${index}`);
    return { recordKey: key, partition: partitionOf(ring, key) };
  });
}

export class MapWrites {
  /** The number of successful writes. `transactionCount` counts those that wrote several items. */
  changeCount = 0;
  transactionCount = 0;
  private readonly shared: SharedRun;
  private readonly random: Prng;
  private readonly locations: readonly ItemLocation[];
  private readonly settings: RequestSettings;
  /** It is `null` if the plan has no map, and once a loss has been accepted. */
  private sequencer: Sequencer | null;
  private endMs = 0;
  private inFlightCount = 0;

  constructor(shared: SharedRun, random: Prng) {
    const { world, plan } = shared;
    const { ring, config } = world;
    this.shared = shared;
    this.random = random;
    this.locations = locationsOf(ring);
    this.settings = {
      replication: majorityOf(config.replication),
      timeoutMs: mapTimeoutOf(plan, config),
      signal: null,
      required: EMPTY_VECTOR,
    };
    // A cached read would not show what the nodes have.
    const uncached = { ...shared, plan: { ...plan, itemCacheBytes: 0 } };
    this.sequencer = mapSessionsOf(plan) === 0 ? null : openSequencer(uncached);
  }

  start(endMs: number): void {
    this.endMs = endMs;
    for (let index = 0; index < mapSessionsOf(this.shared.plan); index++) this.scheduleNext();
  }

  /** Stops the application permanently, as the user must before accepting a loss. */
  exit(): void {
    this.sequencer?.close();
    this.sequencer = null;
  }

  /**
   * Reads all items, and compares them with the acknowledged writes.
   * @param isAtRest True if the cluster has recovered, in which case the items must be readable.
   */
  check(isAtRest: boolean): void {
    const { plan, model, acknowledgedItems, report, isOver } = this.shared;
    const { sequencer, locations, settings } = this;
    if (sequencer === null) return;
    const unread = new Set(locations);
    const read = (location: ItemLocation): void => {
      const acknowledged = acknowledgedItems.get(location.recordKey)?.sequenceNumber ?? 0;
      this.follow(sequencer.read(location, settings), (item) => {
        if (item === null) return;
        unread.delete(location);
        // A read that may miss the latest write has to fail until the loss is accepted.
        if (item.itemVersion < acknowledged && !model.mayRevertItems)
          report(
            'I1 lost write',
            `an acknowledged write of ${describeKey(location.recordKey)} is lost`,
          );
      });
    };
    const limitMs = isAtRest ? RECOVERY_MS_MAX : RECOVERING_MS_MAX;
    const isRead = this.retry(
      limitMs,
      () => unread.size === 0,
      () => unread.forEach(read),
    );
    // Beyond what the quorums tolerate, nodes may be lost permanently, or all replicas may be corrupt.
    if (!isRead && isAtRest && plan.isWithinModel && !isOver())
      report('I17 liveness', 'the items of a map cannot be read after recovery');
  }

  /** Writes all items in one transaction, which the running nodes must complete. */
  changeAll(): void {
    const { report, isOver } = this.shared;
    const { transactionCount } = this;
    const isDone = () => this.sequencer === null || this.transactionCount > transactionCount;
    if (!this.retry(RECOVERY_MS_MAX, isDone, () => this.write(this.locations)) && !isOver())
      report('I17 liveness', 'the items of a map cannot be written');
  }

  private retry(limitMs: number, isDone: () => boolean, attempt: () => void): boolean {
    return waitFor(this.shared, limitMs, () => {
      if (this.inFlightCount === 0 && !isDone()) attempt();
      return this.inFlightCount === 0 && isDone();
    });
  }

  private scheduleNext(): void {
    const { world, plan } = this.shared;
    const { random } = this;
    const meanMs = (1_000 * mapSessionsOf(plan)) / plan.operationsPerSecond;
    const timeMs = world.nowMs + Math.max(1, meanMs * drawExponential(random));
    if (timeMs >= this.endMs) return;
    const locations = random.shuffle(this.locations).slice(0, random.pick([1, 1, 1, 2, 3]));
    world.at(timeMs, () => this.write(locations, () => this.scheduleNext()));
  }

  private write(locations: readonly ItemLocation[], then: () => void = () => {}): void {
    const { plan, acknowledgedItems } = this.shared;
    if (this.sequencer === null) return;
    const ttlMs = hasExpirySteps(plan) ? ITEM_TTL_MS : NO_EXPIRY;
    const value = Uint8Array.of(this.changeCount, this.changeCount >>> 8);
    const decide = () => locations.map(() => ({ value, ttlMs, expiresMs: NO_EXPIRY }));
    this.follow(this.sequencer.change('change', locations, decide, this.settings), (numbers) => {
      for (const [at, sequenceNumber] of (numbers ?? []).entries())
        acknowledgedItems.set(locations[at]!.recordKey, { ...locations[at]!, sequenceNumber });
      if (numbers !== null) this.changeCount++;
      if (numbers !== null && locations.length > 1) this.transactionCount++;
      then();
    });
  }

  /** @param onEnded Receives `null` if the call has failed. */
  private follow<Result>(steps: Steps<Result>, onEnded: (result: Result | null) => void): void {
    const end = (result: Result | null): void => {
      this.inFlightCount--;
      onEnded(result);
    };
    this.inFlightCount++;
    run(steps, end, (error) => {
      if (!isRingletError(error)) throw error;
      this.shared.sometimes('maps: a change is in doubt', !error.definite);
      end(null);
    });
  }
}
