/** The deterministic random draws that decide which requests get an injected fault. */
import { Prng } from '../core/base/prng.ts';

/**
 * The maximum number of draw sequences that are kept. The least recently used one is evicted, and
 * restarts if it is needed again.
 */
const SEQUENCE_COUNT_MAX = 10_000;

/**
 * Seeded random sampling of the requests that get a fault. Each combination of fault, operation and
 * item has its own sequence of draws, so one test's requests do not affect a test that runs
 * concurrently.
 */
export class FaultSampler {
  private readonly random: Prng;
  private readonly sequences = new Map<string, DrawSequence>();

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  /**
   * Returns the next draw of the sequence `key`, which is true if the fault should be injected.
   * @param rate The fraction of draws that are true. It must be the same for all draws of a
   * sequence.
   */
  next(key: string, rate: number): boolean {
    const sampler = this.sequences.get(key) ?? new DrawSequence(this.random.split(key), rate);
    // Reinserting the key keeps the Map in least-recently-used order.
    this.sequences.delete(key);
    this.sequences.set(key, sampler);
    if (this.sequences.size > SEQUENCE_COUNT_MAX)
      this.sequences.delete(this.sequences.keys().next().value!);
    return sampler.next();
  }
}

const GROUP_SIZE = 5;

/**
 * One sequence of draws, stratified in shuffled groups of five that each contain the expected
 * number of faults. A test that sends a request only a few times therefore still sees about the
 * configured rate.
 */
class DrawSequence {
  private readonly random: Prng;
  private readonly rate: number;
  private group: boolean[] = [];
  /**
   * The fraction of a fault that is carried over to the next group of draws. Each group has a whole
   * number of faults, so the carry keeps the overall rate exact.
   */
  private remainder: number;

  constructor(random: Prng, rate: number) {
    this.random = random;
    this.rate = rate;
    this.remainder = random.float();
  }

  next(): boolean {
    if (this.group.length === 0) {
      const due = this.remainder + this.rate * GROUP_SIZE;
      const count = Math.floor(due);
      this.remainder = due - count;
      const inOrder = Array.from({ length: GROUP_SIZE }, (_, index) => index < count);
      this.group = this.random.shuffle(inOrder);
    }
    return this.group.pop()!;
  }
}
