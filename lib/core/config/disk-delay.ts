/** The limits of the slow-disk fault, which delays the fsyncs of one node. */
import { checkNumber } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import type { Durability } from './durability.ts';

export const DISK_DELAY_MS_MAX = 10_000;

/** @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_FAULT_SPEC */
export function checkDiskDelay(delayMs: number, durability: Durability): void {
  checkNumber('delayMs', delayMs, 0, DISK_DELAY_MS_MAX);
  if (delayMs === 0 || durability !== 'memory') return;
  throw new RingletError(
    'RINGLET_FAULT_SPEC',
    'A cluster with durability "memory" has no disks to slow down',
    { advice: 'Open the cluster with durability "full".' },
  );
}
