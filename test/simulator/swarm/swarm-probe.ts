/**
 * The simulator's {@link Probe}. It forces the nodes into rare code paths, and counts the rare
 * states that they reach.
 *
 * Each call site of `buggify` is enabled in 25% of the runs. An enabled site takes its rare branch
 * 25% of the time, like FoundationDB's `BUGGIFY`. Different branches are therefore common in
 * different runs.
 */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { Probe } from '../../../lib/core/runtime/actor.ts';

const SITE_RATE = 0.25;
const FIRE_RATE = 0.25;

export class SwarmProbe implements Probe {
  /**
   * The coverage counters: for each ID of a rare state, the number of times that the run reached
   * it.
   */
  readonly counts = new Map<string, number>();
  /** True if `buggify` may force the nodes into code paths that are valid but rarely run. */
  isOn: boolean;
  private readonly random: Prng;
  private readonly sites = new Map<string, boolean>();

  constructor(random: Prng, isOn: boolean) {
    this.random = random;
    this.isOn = isOn;
  }

  buggify(site: string): boolean {
    if (!this.isOn) return false;
    let isSiteOn = this.sites.get(site);
    if (isSiteOn === undefined) {
      isSiteOn = this.random.split(site).chance(SITE_RATE);
      this.sites.set(site, isSiteOn);
    }
    return isSiteOn && this.random.chance(FIRE_RATE);
  }

  sometimes(id: string, condition: boolean): void {
    if (condition) this.counts.set(id, (this.counts.get(id) ?? 0) + 1);
  }
}
