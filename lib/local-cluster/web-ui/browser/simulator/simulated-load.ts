/** The background load of the simulated cluster in the browser, and its request metrics. */

import { json } from '../../../../core/base/json.ts';
import type { SimulatedCluster } from '../../../../simulator.ts';
import { startWorkload } from '../../cart-workload.ts';
import type { RequestMetric } from '../../request-window.ts';

/** The upper bounds of the latency histogram's buckets, in seconds. */
const bounds = [0.5, 1, 2, 3, 5, 7, 10, 15, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000].map(
  (ms) => ms / 1000,
);

/**
 * Runs the cart workload, and reports the same request metrics that a real cluster reports for its
 * application.
 */
export class SimulatedLoad {
  private readonly cluster: SimulatedCluster;
  private readonly counts = bounds.map(() => 0);
  private count = 0;
  private failedCount = 0;

  /** Starts the workload on all of the cluster's clients except the first, which the panels use. */
  constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    const { clients } = cluster.world;
    const codec = json<string[]>();
    startWorkload({
      clock: cluster,
      cartsOf: (customer) =>
        cluster.client(1 + (customer % (clients.length - 1))).bucket('carts', { codec }),
      isStopped: () => false,
      tryRequest: (request) => this.measure(request),
    });
  }

  /** Runs a request and records its latency, or counts its failure and returns `null`. */
  private async measure<T>(request: () => Promise<T>): Promise<T | null> {
    const startMs = this.cluster.nowMs;
    try {
      const result = await request();
      const seconds = (this.cluster.nowMs - startMs) / 1000;
      this.count++;
      for (const [index, bound] of bounds.entries()) {
        if (seconds <= bound) this.counts[index]!++;
      }
      return result;
    } catch {
      this.failedCount++;
      return null;
    }
  }

  get metrics(): RequestMetric[] {
    const buckets = bounds.map((bound, index) => ({ bound, count: this.counts[index]! }));
    const { count, failedCount } = this;
    return [
      {
        name: 'request_success_duration_seconds',
        type: 'histogram',
        samples: [{ buckets, count }],
      },
      { name: 'requests_failed_total', type: 'counter', samples: [{ value: failedCount }] },
    ];
  }
}
