/** The client's side of the lease that lets one client at a time backfill a map (`backfill-leases.ts`). */

import type { RequestSettings } from '../../../client/client.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import { FILL_LEASE_MS } from '../../contract/store/index-access.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import type { BackfillReporter } from './backfill-reporter.ts';

const POLL_BACKOFF: Backoff = { firstMs: 5, maxMs: 100 };
const RENEWAL_MS = FILL_LEASE_MS / 8;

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
    for (await time.sleep(RENEWAL_MS, true); isBuilding; await time.sleep(RENEWAL_MS, true))
      await indexes.leaseFill!(
        map,
        { id, completedCount: reporter.completedCount },
        settings,
      ).catch(() => {});
  };
  void renew();
  try {
    await build();
  } finally {
    isBuilding = false;
    indexes.releaseFill!(map, id, settings).catch(() => {});
  }
}
