/** The steps and figures of the node count benchmark. */
import type { Checkout } from '../stages/sides.ts';

/** The steps, in the order in which they run. Every run includes `open`. */
export const stepDescriptions = {
  open: 'open the cluster and write one item',
  idle: 'leave the cluster idle',
  requests: 'set distinct items of 100 bytes, and get them with the read cache off',
  queries: 'list pages of 20 of those items, and count all of them',
  repair: 'repair the cluster, whose replicas are identical',
  ring: "change a node's weight so little that no data moves",
  join: 'add a node',
} as const;
export type Step = keyof typeof stepDescriptions;

/** The label of each figure in the table. All times are CPU time. */
export const figureLabels = {
  partitions: 'Partitions',
  nodesWithData: 'Nodes that store data',
  openSeconds: 'Open and first write (s)',
  openMiB: 'Peak memory until then (MiB)',
  idlePercent: 'Idle (% of a core)',
  setMicros: 'Set (µs)',
  setRatio: 'Set, relative to the first column',
  getMicros: 'Get (µs)',
  pageMs: 'Page of 20 items (ms)',
  firstCountMs: 'First count (ms)',
  countMs: 'Repeated count (ms)',
  repairSeconds: 'Repair that finds no difference (s)',
  ringSeconds: 'Ring change that moves no data (s)',
  joinSeconds: 'Join (s)',
  closeSeconds: 'Close (s)',
  peakMiB: 'Peak memory of the run (MiB)',
} as const;
export type FigureName = keyof typeof figureLabels;
export type NodeFigures = Partial<Record<FigureName, number>>;

export interface ClusterSetup {
  readonly checkout: Checkout;
  readonly steps: readonly Step[];
  /** Options for `Cluster.open`. */
  readonly options: object;
  readonly requests: number;
  readonly scale: number;
}
