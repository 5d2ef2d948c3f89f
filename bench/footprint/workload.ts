/** The keys and values of the footprint benchmark. */
import { randomBytes } from 'node:crypto';
import { Prng } from '../../lib/core/base/prng.ts';
import type { StepSetup } from './rows.ts';

/** The number of distinct values. SQLite skips a write of identical bytes, so values must vary. */
const VALUE_COUNT = 65_536;

export class Workload {
  private readonly setup: StepSetup;
  private readonly random = new Prng(1);
  private readonly bytes: Uint8Array;

  constructor(setup: StepSetup) {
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
