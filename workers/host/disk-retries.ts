/**
 * The backoff with which the supervisor restarts a node after disk errors.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { type Backoff, backoffMs } from '../../lib/core/base/backoff.ts';
import { performance } from '../system/host-time.ts';

/**
 * The number of restarts after disk errors that have no backoff. On a disk that is filling up, a
 * node may fail several times before so little space is left that it starts read-only. Its records
 * cannot be read until it has started, so these attempts must be quick.
 */
const IMMEDIATE_COUNT = 5;

/** The backoff between restarts of a node whose disk keeps failing. */
const RESTART_BACKOFF: Backoff = { firstMs: 100, maxMs: 30_000 };

/**
 * The backoff after a migration has filled its disk. The reported free space was sufficient, as it is
 * under a quota, so each retry may again take the space that the other nodes need.
 */
export const MIGRATION_BACKOFF_MS: number = RESTART_BACKOFF.maxMs;

/** A node's backoff is reset after this long without a disk error. */
const RESET_MS = 3 * RESTART_BACKOFF.maxMs;

/**
 * The retry policy for restarting a node after disk errors: a few immediate attempts, then
 * exponential backoff without a limit on attempts. A node therefore recovers automatically even if
 * its disk was full or missing for an hour.
 */
export class DiskRetries {
  private readonly failures = new Map<ActorAddress, { count: number; lastMs: number }>();

  /**
   * Records a disk error of a node, and returns the backoff before its restart, in milliseconds.
   */
  nextBackoffMs(address: ActorAddress): number {
    const lastMs = performance.now();
    const before = this.failures.get(address);
    const count = before === undefined || lastMs > before.lastMs + RESET_MS ? 1 : before.count + 1;
    this.failures.set(address, { count, lastMs });
    return count <= IMMEDIATE_COUNT ? 0 : backoffMs(RESTART_BACKOFF, count - IMMEDIATE_COUNT - 1);
  }
}
