/** The rows of the footprint benchmark, and the settings of the process that measures one. */
import type { StageSetup } from '../stages/stage.ts';

export type Figures = Readonly<Record<string, number>>;

export type Step =
  | 'sessions'
  | 'recover'
  | 'load'
  | 'cycles'
  | 'close'
  | 'stream'
  | 'fill'
  | 'reopen'
  | 'growth';

export interface Row {
  readonly description: string;
  /** Each step runs in a new process, on the same data directory. */
  readonly steps: readonly Step[];
  /** The default container sizes in MiB. 0 means no limit. */
  readonly containers: readonly number[];
  /** Options for `Cluster.open`. SQLite is not measured in a row that has them. */
  readonly options?: object;
  /** If true, the last step runs on this checkout, whichever checkout has written the data. */
  readonly isUpgrade?: boolean;
}

export const rows: Readonly<Record<string, Row>> = {
  sessions: {
    description: 'overwrite 5,000 items with 1.25 × --records writes, idle, crash and recover',
    steps: ['sessions', 'recover'],
    containers: [0],
  },
  load: {
    description: 'insert, read and update the records, idle, update again and close',
    steps: ['load'],
    containers: [256, 512, 0],
  },
  cycles: {
    description: 'open, write 300 items and close, 50 times',
    steps: ['cycles'],
    containers: [0],
  },
  nodes: {
    description: 'overwrite the sessions on 30 nodes',
    steps: ['sessions'],
    containers: [512],
    options: { nodes: 30 },
  },
  close: {
    description: 'insert the records and close immediately',
    steps: ['close'],
    containers: [512],
  },
  stream: {
    description: 'pass 5 × --records items to one setMany call as a stream, and close',
    steps: ['stream'],
    containers: [512],
    options: {},
  },
  restart: {
    description: 'pass the records to one setMany call, close, and open in a new process',
    steps: ['fill', 'reopen'],
    containers: [0],
    options: {},
  },
  'quick-restart': {
    description: 'the same, but close without flushing the write buffers',
    steps: ['fill', 'reopen'],
    containers: [0],
    options: { flushOnClose: false },
  },
  upgrade: {
    description: 'the same as restart, but this checkout opens the data of each --checkout',
    steps: ['fill', 'reopen'],
    containers: [0],
    options: {},
    isUpgrade: true,
  },
  growth: {
    description: 'insert records up to each of --sizes, and close and reopen at each size',
    steps: ['growth'],
    containers: [0],
  },
};

export interface StepSetup extends Omit<StageSetup, 'rows' | 'workloadDir' | 'sideDir'> {
  readonly step: Step;
  readonly dataDir: string;
  readonly records: number;
  readonly valueBytes: number;
  readonly idleSeconds: number;
  /** The record counts of the step `growth`, in ascending order. */
  readonly sizes: readonly number[];
}
