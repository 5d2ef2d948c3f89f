/**
 * The simulator's {@link Probe}: it forces rare branches of the nodes' code, and
 * counts rare states that were reached.
 *
 * A place in the code that asks `buggify` is a site. Each site is on in a quarter of the runs, and
 * then takes its rare branch a quarter of the times, as FoundationDB's `BUGGIFY` does. So runs
 * differ in which branches are common.
 */
import type { Prng } from '../../core/base/prng.ts';
import type { Probe } from '../../core/runtime/actor.ts';

const SITE_RATE = 0.25;
const FIRE_RATE = 0.25;

export class SwarmProbe implements Probe {
  /** By id, how often the condition of `sometimes` held. */
  readonly counts = new Map<string, number>();
  /** While it is `false` no branch is forced. */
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
