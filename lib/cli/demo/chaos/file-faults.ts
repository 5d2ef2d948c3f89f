/**
 * Injects disk faults into a node that is down, by deleting all of its files or by corrupting one
 * of them.
 */

import fs from 'node:fs';
import path from 'node:path';
import { storeFiles, storePathIn } from '../../../../workers/internal.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { plural } from '../../../terminal/output.ts';

/** The number of byte ranges that are overwritten in a file, and the length of each range. */
const CORRUPTED_RANGE_COUNT = 12;
const CORRUPTED_RANGE_BYTES = 48;

/**
 * Deletes all files of a node, as if its disk had been replaced.
 * @returns a description of the fault
 */
export function wipeFiles(directory: string, nodeId: string): string {
  const files = storeFiles(nodeId).map((name) => path.join(directory, name));
  const present = files.filter((file) => fs.existsSync(file));
  for (const file of present) fs.rmSync(file);
  return `wiped (${plural(present.length, 'file')})`;
}

/**
 * Overwrites random ranges of a node's database file with random bytes.
 * @returns a description of the fault
 */
export function corruptFile(directory: string, nodeId: string, random: Prng): string {
  const file = storePathIn(directory, nodeId);
  const descriptor = fs.openSync(file, 'r+');
  try {
    const { size } = fs.fstatSync(descriptor);
    for (let count = 0; count < CORRUPTED_RANGE_COUNT; count++) {
      const bytes = Uint8Array.from({ length: CORRUPTED_RANGE_BYTES }, () => random.int(256));
      fs.writeSync(
        descriptor,
        bytes,
        0,
        CORRUPTED_RANGE_BYTES,
        random.int(size - CORRUPTED_RANGE_BYTES),
      );
    }
    fs.fsyncSync(descriptor);
    return `data file corrupted (${plural(CORRUPTED_RANGE_COUNT * CORRUPTED_RANGE_BYTES, 'byte')} at ${CORRUPTED_RANGE_COUNT} offsets)`;
  } finally {
    fs.closeSync(descriptor);
  }
}
