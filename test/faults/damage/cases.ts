/** The dimensions of the fault matrix, and their cross product. */

export const pagePlaces = [
  'header page',
  'root page',
  'interior page',
  'key leaf page',
  'value leaf page',
  'overflow page',
  'free list page',
  'pointer map page',
] as const;
const pageGroups = ['first pages', 'several pages'] as const;
const nodeFiles = ['log', 'SQLite WAL', 'mark'] as const;
const wholeFiles = ['database file', ...nodeFiles, 'all files'] as const;
const clusterFiles = ['cluster.json', 'spare cluster.json', 'lock file'] as const;
const permanentFaults = ['flipped bit', 'zeros', 'unreadable block'] as const;
/** These faults can expose outdated rows, whose checksums are valid. */
type OutdatingFault = 'pointer to a free page' | 'lost write';
const transientFaults = ['brief read error', 'write error', 'full disk'] as const;
const fileFaults = [
  'older copy in place',
  'older copy renamed',
  'foreign copy',
  'truncation',
  'deletion',
] as const;
const moments = ['closed', 'opening', 'serving', 'closing', 'backup'] as const;
/** At the moment `crash`, the process dies right after the fault. */
const fileMoments = ['closed', 'serving', 'closing', 'backup', 'crash'] as const;
const nodeSets = [
  { faultyCount: 1, nodeCount: 1 },
  { faultyCount: 1, nodeCount: 3 },
  { faultyCount: 2, nodeCount: 3 },
  { faultyCount: 3, nodeCount: 3 },
  { faultyCount: 1, nodeCount: 5 },
  { faultyCount: 2, nodeCount: 5 },
];

export type PagePlace = (typeof pagePlaces)[number];
export type Place =
  | PagePlace
  | 'intent'
  | (typeof pageGroups | typeof wholeFiles | typeof clusterFiles)[number];

export interface Case {
  readonly place: Place;
  readonly fault:
    | (typeof permanentFaults | typeof transientFaults | typeof fileFaults)[number]
    | OutdatingFault;
  /** At the moment `killed`, the cluster is closed, and a SIGKILL has left an acknowledged commit only in its intent. */
  readonly moment: (typeof moments | typeof fileMoments)[number] | 'killed';
  readonly faultyCount: number;
  /** The number of nodes. The replication factor is 3, except on a single node. */
  readonly nodeCount: number;
}

export function isPermanent({ fault }: Case): boolean {
  return !transientFaults.some((other) => other === fault);
}

/** Returns true if the fault replaces, truncates or deletes entire files. */
export function isFileFault({ fault }: Case): boolean {
  return fileFaults.some((other) => other === fault);
}

/** Returns true for the places that are in pages of the SQLite file. */
export function isPage(place: Place): boolean {
  return [...pagePlaces, ...pageGroups, 'intent'].some((other) => other === place);
}

/** Returns true for the files that a clean shutdown deletes. */
export function isLog(place: Place): boolean {
  return place === 'log' || place === 'SQLite WAL';
}

/** Returns true for the files that belong to no node. */
export function isClusterFile(place: Place): boolean {
  return clusterFiles.some((other) => other === place);
}

export function dimensionsOf(one: Case): Record<string, string> {
  const { place, fault, faultyCount, nodeCount, moment } = one;
  return { place, fault, nodes: `${faultyCount} of ${nodeCount}`, moment };
}

export function nameOf(one: Case): string {
  return Object.values(dimensionsOf(one)).join(', ');
}

function product(
  places: readonly Place[],
  faults: readonly Case['fault'][],
  times: readonly Case['moment'][],
): Case[] {
  return places
    .flatMap((place) => nodeSets.map((nodes) => ({ place, ...nodes })))
    .flatMap((one) => faults.map((fault) => ({ ...one, fault })))
    .flatMap((one) => times.map((moment) => ({ ...one, moment })));
}

export const cases: readonly Case[] = [
  ...product(
    [...pagePlaces, ...nodeFiles, ...clusterFiles],
    [...permanentFaults, ...transientFaults],
    moments,
  ),
  ...product(pageGroups, permanentFaults, moments),
  ...product(wholeFiles, fileFaults, fileMoments),
  ...product(['root page', 'interior page'], ['pointer to a free page'], moments),
  ...product(['intent'], permanentFaults, ['killed']),
  ...product(['log', 'all files'], ['truncation', 'deletion'], ['killed']),
  // On a majority, keys that share a Merkle tree leaf with a stale one fail too, which the ledger cannot predict.
  ...product(
    ['key leaf page', 'value leaf page', 'interior page'],
    ['lost write'],
    ['closed'],
  ).filter(({ faultyCount, nodeCount }) => faultyCount === 1 && nodeCount > 1),
]
  .filter(({ place, faultyCount, nodeCount }) => !isClusterFile(place) || faultyCount === nodeCount)
  .filter(({ fault, nodeCount }) => fault !== 'foreign copy' || nodeCount > 1);
