/** Opens the snapshot that a callback reads, on a cluster or on a DynamoDB table. */
import type { RequestSettings } from '../../../client/client.ts';
import { isRingletError, withCaller } from '../../../core/errors.ts';
import { openClusterSnapshot } from '../../contract/store/cluster-snapshot.ts';
import type { SnapshotRequest } from '../../contract/store/isolation-access.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import type { SnapshotSource } from '../../contract/store/snapshot-source.ts';

/** The number of retries after a snapshot has failed for a reason that no reservation removes. */
export const EXPIRY_COUNT_MAX = 3;
/** If its client decides when a session ends, the lease on the sequencer is this multiple of a timeout. */
export const LEASE_FACTOR = 120;
export const LEASE_MS_MAX: number = 2 ** 31 - 1;

/** @param checkWaiting Called while the snapshot waits. It throws to stop waiting. */
export async function openSource(
  environment: StoreEnvironment,
  request: SnapshotRequest,
  settings: RequestSettings,
  checkWaiting: () => void,
): Promise<SnapshotSource> {
  const order = request.reserved === null ? environment.items.admission?.order : undefined;
  const writeCount = order?.writeCount;
  for (let expiryCount = 0; ; expiryCount++) {
    try {
      return await (environment.openSnapshot?.(request, settings) ??
        openClusterSnapshot(environment.items, request, settings, checkWaiting));
    } catch (error) {
      // A session that is still waiting expires if the sequencer closes, or if this thread was blocked.
      // A snapshot cannot start over behind a later write of its client.
      const mayRetry = expiryCount < EXPIRY_COUNT_MAX && order?.writeCount === writeCount;
      if (!isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED') || !mayRetry) throw withCaller(error);
    }
  }
}
