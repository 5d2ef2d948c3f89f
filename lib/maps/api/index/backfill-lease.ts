/**
 * The client's side of the lease that lets one client at a time backfill a map (`backfill-leases.ts`).
 *
 * Invariant: a builder renews its lease only if it has advanced, and not if other work on its thread makes it slow. It
 * keeps the lease if the nodes are slow, because further builders would only add to their load.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import { FILL_LEASE_MS } from '../../contract/store/index-access.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import type { BackfillReporter } from './backfill-reporter.ts';

const POLL_BACKOFF: Backoff = { firstMs: 5, maxMs: 100 };
const RENEWAL_MS = FILL_LEASE_MS / 8;
/** A builder is slow below this number of items per second, and its thread is busy if a timer is this late. */
const RATE_MIN = 2000;
const BUSY_MS = 20;

/** Waits while another client builds, and then calls `build`, which normally finds nothing left to do. */
export async function withBackfillLease(
  { items: { indexes }, time }: MapServices,
  map: string,
  settings: RequestSettings,
  reporter: BackfillReporter,
  build: () => Promise<void>,
): Promise<void> {
  if (indexes.leaseFill === undefined) return build();
  let id = 0;
  for (let count = 0; ; count++) {
    const lease = await indexes.leaseFill(map, { id, completedCount: 0 }, settings);
    ({ id } = lease);
    if (id !== 0) break;
    reporter.follow(lease.completedCount);
    await time.sleep(backoffMs(POLL_BACKOFF, count));
  }
  let isBuilding = true;
  const renew = async (): Promise<void> => {
    while (isBuilding) {
      if (!(await keepsPace(time, reporter)) || !isBuilding) continue;
      const { completedCount } = reporter;
      await indexes.leaseFill!(map, { id, completedCount }, settings).catch(() => {});
    }
  };
  void renew();
  try {
    await build();
  } finally {
    isBuilding = false;
    indexes.releaseFill!(map, id, settings).catch(() => {});
  }
}

/** Observes the backfill until the next renewal is due, and returns true if it has advanced enough to renew its lease. */
async function keepsPace(time: MapServices['time'], reporter: BackfillReporter): Promise<boolean> {
  const [startMs, startCount] = [time.nowMs, reporter.stepCount];
  await time.sleep(RENEWAL_MS, true);
  // A short timer waits for one whole task of a busy thread, whereas a long one may happen to be on time.
  const probeMs = time.nowMs;
  await time.sleep(1, true);
  const isBusy = time.nowMs - probeMs > BUSY_MS;
  const rate = (1000 * (reporter.stepCount - startCount)) / (time.nowMs - startMs);
  return rate > 0 && (rate >= RATE_MIN || !isBusy);
}
