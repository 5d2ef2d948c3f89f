/**
 * Destroys the files of a node that is down: all of them are deleted, or parts of one are overwritten.
 */

import fs from 'node:fs';
import path from 'node:path';
import { blocksSuffix, storeFiles, storePathIn } from '../../../workers/internal.ts';
import type { Prng } from '../../core/base/prng.ts';
import { plural } from '../../terminal/output.ts';

/** How many places of a file are overwritten, and how many bytes at each. */
const PLACE_COUNT = 12;
const PLACE_BYTES = 48;

/** Deletes all files of a node, as if its disk had been replaced. @returns a description */
export function wipeFiles(directory: string, nodeId: string): string {
  const files = storeFiles(nodeId).map((name) => path.join(directory, name));
  const present = files.filter((file) => fs.existsSync(file));
  for (const file of present) fs.rmSync(file);
  return `wiped (${plural(present.length, 'file')})`;
}

/** Overwrites a node's store file, or its blocks if they are larger, with random bytes at random places. @returns a description */
export function damageFile(directory: string, nodeId: string, random: Prng): string {
  const store = storePathIn(directory, nodeId);
  const blockBytes = fs.statSync(store + blocksSuffix, { throwIfNoEntry: false })?.size ?? 0;
  const file = blockBytes > fs.statSync(store).size ? store + blocksSuffix : store;
  const descriptor = fs.openSync(file, 'r+');
  try {
    const { size } = fs.fstatSync(descriptor);
    for (let count = 0; count < PLACE_COUNT; count++) {
      const bytes = Uint8Array.from({ length: PLACE_BYTES }, () => random.int(256));
      fs.writeSync(descriptor, bytes, 0, PLACE_BYTES, random.int(size - PLACE_BYTES));
    }
    fs.fsyncSync(descriptor);
    return `data file corrupted (${plural(PLACE_COUNT * PLACE_BYTES, 'byte')} at ${PLACE_COUNT} offsets)`;
  } finally {
    fs.closeSync(descriptor);
  }
}
