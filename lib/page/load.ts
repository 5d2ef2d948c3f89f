/** The load that a person switches on, to see a cluster at work that has no program of its own. */
import { hostTime } from '../../workers/system/host-time.ts';
import { json } from '../core/base/json.ts';
import { openShop } from './customers.ts';
import { LOAD_BUCKET } from './own-buckets.ts';
import type { RequestTarget } from './requests/request-calls.ts';

/** Carts expire a minute after their last change. */
const TTL_MS = 60_000;

export class Load {
  private readonly cluster: Pick<RequestTarget, 'bucket'>;
  /** Counts how often the load was switched, so that customers of an earlier time go home. */
  private switchCount = 0;
  private isPaused = false;
  isOn = false;

  constructor(cluster: Pick<RequestTarget, 'bucket'>) {
    this.cluster = cluster;
  }

  switch(isOn: boolean): void {
    if (this.isOn === isOn) return;
    this.isOn = isOn;
    this.sendCustomers();
  }

  /** A load that is paused makes no requests, and stays switched on. */
  pause(isPaused: boolean): void {
    if (this.isPaused === isPaused) return;
    this.isPaused = isPaused;
    this.sendCustomers();
  }

  private sendCustomers(): void {
    const own = ++this.switchCount;
    if (!this.isOn || this.isPaused) return;
    const carts = this.cluster.bucket(LOAD_BUCKET, { codec: json<string[]>(), ttlMs: TTL_MS });
    openShop({
      clock: hostTime,
      cartsOf: () => carts,
      isStopped: () => this.switchCount !== own,
      // The charts show what fails.
      ask: (request) => request().catch(() => null),
    });
  }
}
