/** Damages a certain record of a simulated disk. */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { SimulatedDisk } from '../../../lib/sim/disk/disk.ts';

const SEED_COUNT_MAX = 1_000;

/** @returns false if the disk has no such record */
export function rotRecord(
  disk: SimulatedDisk,
  partition: PartitionId,
  key: RecordKey,
  space: 'records' | 'hints' = 'records',
): boolean {
  // The disk damages a random record. So seeds are tried on images until one hits this record.
  for (let seed = 0; seed < SEED_COUNT_MAX; seed++) {
    const hit = disk.takeImage().file?.rotRecord(new Prng(seed), space) ?? null;
    if (hit === null) return false;
    if (hit.partition !== partition || hit.key !== key) continue;
    disk.rotRecord(new Prng(seed), space);
    return true;
  }
  return false;
}
