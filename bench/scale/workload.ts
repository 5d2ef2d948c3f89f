/** The phases, keys and values of the scale benchmark. */
import { randomBytes } from 'node:crypto';
import { Prng } from '../../lib/core/base/prng.ts';
import type { Figures } from './measure.ts';

/** The phases in the order in which they run. `load` and `open` always run. */
export const phases = {
  load: 'write each record once, with 64 writes in flight',
  open: 'close, reopen and wait until background work has ended',
  get: 'read uniformly random keys, with 64 reads in flight',
  range: 'list 50 items from a random key, with 4 listings in flight',
  count: 'count all items',
  update: 'overwrite random keys, once for each record on average',
  size: 'measure the open data directory and the peak memory so far',
} as const;

export type Phase = keyof typeof phases;

/** A store under test. It omits the phases that do not apply to it. */
export type Side = Partial<Record<Phase, () => Promise<Figures>>> & { close(): Promise<void> };

export interface Checkout {
  readonly directory: string;
  readonly isBuilt: boolean;
}

export interface SideSetup {
  /** The checkout to measure, or `null` for plain SQLite. */
  readonly checkout: Checkout | null;
  readonly dataDir: string;
  readonly records: number;
  readonly valueBytes: number;
  /** Options for `Cluster.open`. */
  readonly options: object;
  /** The factor for the duration of phases that do not depend on the number of records. */
  readonly scale: number;
}

export const IN_FLIGHT = 64;
export const RANGE_LENGTH = 50;
export const GET_COUNT = 100_000;
export const RANGE_COUNT = 200;

/** The number of distinct values. SQLite skips a write of identical bytes, so values must vary. */
const VALUE_COUNT = 65_536;

export class Workload {
  private readonly setup: SideSetup;
  private readonly random = new Prng(1);
  private readonly bytes: Uint8Array;

  constructor(setup: SideSetup) {
    this.setup = setup;
    this.bytes = randomBytes(setup.valueBytes + VALUE_COUNT);
  }

  /** Returns distinct keys in no particular order, by multiplicative hashing. */
  keyAt(index: number): string {
    return `user${Math.imul(index, 0x9e3779b1) >>> 0}`;
  }

  drawKey(): string {
    return this.keyAt(this.random.int(this.setup.records));
  }

  drawValue(): Uint8Array {
    const start = this.random.int(VALUE_COUNT);
    return this.bytes.subarray(start, start + this.setup.valueBytes);
  }

  scaled(amount: number): number {
    return Math.ceil(amount * this.setup.scale);
  }
}
