/**
 * Finds the records that a data directory has lost, for both `ringlet inspect` and `ringlet recover`.
 * It opens copies of the stores as their nodes would, so it sees the gaps that the cluster will have.
 *
 * Invariant: the data directory is not modified.
 */
import path from 'node:path';
import { storeFilesIn } from '../directory/directory-names.ts';
import { openTemporaryDirectory } from '../directory/held-directory.ts';
import { locateNode } from '../directory/node-location.ts';
import type { NodeStore } from '../store/open-store.ts';
import {
  type DirectorySurvey,
  hasAmnesia,
  isForeign,
  isPartlyDamaged,
  type NodeReport,
} from './inspect.ts';
import { findDamage, findLostRanges } from './lost-keys.ts';
import { describeLostRanges, type LostRecords, type QueueOf } from './lost-records.ts';
import { copyForInspection, openOffline } from './offline-store.ts';

/** Returns the records whose latest write may have no intact replica. */
export async function findLostRecords(
  survey: DirectorySurvey,
  nodes: readonly NodeReport[],
  queueOf: QueueOf,
  signal: AbortSignal,
): Promise<LostRecords[]> {
  const { cluster } = survey;
  if (cluster === null || !nodes.some((node) => node.isWhole && isPartlyDamaged(node))) return [];
  const temporary = openTemporaryDirectory();
  const stores = new Map<string, NodeStore>();
  try {
    for (const node of nodes) {
      const { id, fileCheck } = node;
      if (fileCheck === null || isForeign(node)) continue;
      const source = storeFilesIn(locateNode({ ...survey, home: survey.path }, id).path, id);
      const storePath = path.join(temporary.path, `${id}.db`);
      const files = { storePath, markPath: `${storePath}.mark` };
      // An inconsistent copy of a busy store would look corrupt.
      if (!(await copyForInspection(source, files, signal)).isConsistent) return [];
      stores.set(id, openOffline(cluster, id, files, { verifies: fileCheck !== 'ok' }));
    }
    const lostNodes = nodes.filter(hasAmnesia).map(({ id }) => id);
    const ranges = findLostRanges(cluster, await findDamage(stores, signal), lostNodes);
    return describeLostRanges(cluster, ranges, stores, queueOf);
  } finally {
    for (const store of stores.values()) store.discard();
    temporary.close();
  }
}
