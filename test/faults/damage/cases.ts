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
const nodeFiles = ['log', 'SQLite WAL', 'mark'] as const;
const clusterFiles = ['cluster.json', 'spare cluster.json', 'lock file'] as const;
const permanentFaults = ['flipped bit', 'zeros', 'unreadable block'] as const;
const transientFaults = ['brief read error', 'write error', 'full disk'] as const;
const moments = ['closed', 'opening', 'serving', 'closing', 'backup'] as const;
const nodeSets = [
  { faultyCount: 1, nodeCount: 1 },
  { faultyCount: 1, nodeCount: 3 },
  { faultyCount: 2, nodeCount: 3 },
  { faultyCount: 3, nodeCount: 3 },
];

export type PagePlace = (typeof pagePlaces)[number];
export type Place = PagePlace | (typeof nodeFiles | typeof clusterFiles)[number];

export interface Case {
  readonly place: Place;
  readonly fault: (typeof permanentFaults | typeof transientFaults)[number];
  readonly moment: (typeof moments)[number];
  readonly faultyCount: number;
  /** The number of nodes, which is also the replication factor. */
  readonly nodeCount: number;
}

export function isPermanent({ fault }: Case): boolean {
  return permanentFaults.some((other) => other === fault);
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

export const cases: readonly Case[] = [...pagePlaces, ...nodeFiles, ...clusterFiles]
  .flatMap((place) => nodeSets.map((nodes) => ({ place, ...nodes })))
  .filter(({ place, faultyCount, nodeCount }) => !isClusterFile(place) || faultyCount === nodeCount)
  .flatMap((one) => [...permanentFaults, ...transientFaults].map((fault) => ({ ...one, fault })))
  .flatMap((one) => moments.map((moment) => ({ ...one, moment })));
