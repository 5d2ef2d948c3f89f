/** Corrupts a specific record on a simulated disk. */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { SimulatedDisk } from '../../../lib/simulator/shared/disk/disk.ts';

const SEED_COUNT_MAX = 1_000;

/** Corrupts the record, or returns false if the disk does not have it. */
export function rotRecord(
  disk: SimulatedDisk,
  partition: PartitionId,
  key: RecordKey,
  space: 'records' | 'hints' | 'notes' = 'records',
): boolean {
  // The disk can only corrupt a random record, so seeds are tried on disk images until one hits the
  // right record.
  for (let seed = 0; seed < SEED_COUNT_MAX; seed++) {
    const hit = disk.takeImage().file?.rotRecord(new Prng(seed), space) ?? null;
    if (hit === null) return false;
    if (hit.partition !== partition || hit.key !== key) continue;
    disk.rotRecord(new Prng(seed), space);
    return true;
  }
  return false;
}
