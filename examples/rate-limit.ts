/**
 * A rate limit: each visitor may make some requests at once, and then so many a second. All threads count
 * together, and of two requests at the same moment both count.
 *
 * Run it with `npx node examples/rate-limit.ts`.
 */
import { Cluster, type ClusterMap, type MapStore } from '../lib/index.ts'; // In a program of your own: from 'ringlet'.

interface Budget {
  /** Requests that are left. */
  readonly left: number;
  readonly sinceMs: number;
}

export class RateLimit {
  private readonly budgets: ClusterMap<Budget>;
  private readonly burst: number;
  private readonly perSecond: number;

  constructor(store: MapStore, name: string, burst: number, perSecond: number) {
    // A budget that was not used for so long is full again.
    this.budgets = store.map(name, { ttlMs: 1000 * (1 + burst / perSecond) });
    this.burst = burst;
    this.perSecond = perSecond;
  }

  /**
   * @returns `false` if the request is one too many. Such a request costs nothing, so a visitor who is too fast
   * still gets as many through as the limit allows.
   */
  async allows(visitor: string): Promise<boolean> {
    const refusal = new Error('one request too many');
    const pay = (budget: Budget | undefined): Budget => {
      const nowMs = Date.now();
      // If the clock was set back, the budget is from the future, and the visitor gets a new one.
      const isKnown = budget !== undefined && budget.sinceMs <= nowMs;
      const { left, sinceMs } = isKnown ? budget : { left: this.burst, sinceMs: nowMs };
      const earned = (this.perSecond * (nowMs - sinceMs)) / 1000;
      const available = Math.min(this.burst, left + earned);
      if (available < 1) throw refusal; // Nothing is written then.
      return { left: available - 1, sinceMs: nowMs };
    };
    try {
      await this.budgets.update(visitor, pay);
      return true;
    } catch (error) {
      if (error === refusal) return false;
      throw error;
    }
  }
}

await using cluster = await Cluster.open({ nodes: 3 });
const limit = new RateLimit(cluster, 'requests', 3, 0.1);
const answers = await Promise.all(Array.from({ length: 5 }, () => limit.allows('ann')));
console.log(answers); // [ true, true, true, false, false ]
console.log(await limit.allows('bob')); // true
