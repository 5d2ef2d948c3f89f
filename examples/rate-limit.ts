/**
 * A token bucket rate limiter. Each visitor gets an initial burst of requests and then a steady
 * number per second. The limit is shared by all threads, and concurrent requests are counted
 * atomically. See `docs/recipes.md`.
 *
 * Run it with `npx node examples/rate-limit.ts`.
 */
import { Cluster, type ClusterMap, type MapStore } from '../lib/index.ts'; // In your application, import from 'ringlet'.

interface Budget {
  /** The number of tokens left. Each request costs one token. */
  readonly left: number;
  /** When `left` was computed, as Unix time in milliseconds. */
  readonly sinceMs: number;
}

/** Allows each visitor `burst` requests at once, and refills `perSecond` tokens per second. */
export class RateLimit {
  private readonly budgets: ClusterMap<Budget>;
  private readonly burst: number;
  private readonly perSecond: number;

  constructor(store: MapStore, name: string, burst: number, perSecond: number) {
    // After this much idle time a budget has refilled completely, so its item can expire.
    this.budgets = store.map(name, { ttlMs: 1000 * (1 + burst / perSecond) });
    this.burst = burst;
    this.perSecond = perSecond;
  }

  /**
   * Takes a token and returns `true`, or `false` if the visitor is over the limit. Rejected
   * requests cost no tokens, so a visitor who sends too many still gets the allowed rate.
   */
  async allows(visitor: string): Promise<boolean> {
    const overLimit = new Error('Rate limit exceeded');
    const pay = (budget: Budget | undefined): Budget => {
      const nowMs = Date.now();
      // If the clock was set back, the timestamp is in the future. Start with a full budget then.
      const isKnown = budget !== undefined && budget.sinceMs <= nowMs;
      const { left, sinceMs } = isKnown ? budget : { left: this.burst, sinceMs: nowMs };
      const earned = (this.perSecond * (nowMs - sinceMs)) / 1000;
      const available = Math.min(this.burst, left + earned);
      if (available < 1) throw overLimit; // Throwing cancels the update.
      return { left: available - 1, sinceMs: nowMs };
    };
    try {
      await this.budgets.update(visitor, pay);
      return true;
    } catch (error) {
      if (error === overLimit) return false;
      throw error;
    }
  }
}

const cluster = await Cluster.open({ nodes: 3 });
const limit = new RateLimit(cluster, 'requests', 3, 0.1);
const results = await Promise.all(Array.from({ length: 5 }, () => limit.allows('ann')));
console.log(results); // [ true, true, true, false, false ]
console.log(await limit.allows('bob')); // true
await cluster.close();
