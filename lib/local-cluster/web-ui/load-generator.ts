/**
 * The load generator behind the web UI's "Start load" button, which shows a cluster at work without
 * an application.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import { json } from '../../core/base/json.ts';
import { startWorkload } from './cart-workload.ts';
import { LOAD_BUCKET } from './own-buckets.ts';
import type { RequestTarget } from './requests/request-calls.ts';

/** Carts expire a minute after their last change. */
const TTL_MS = 60_000;

export class LoadGenerator {
  private readonly cluster: Pick<RequestTarget, 'bucket'>;
  /**
   * Incremented whenever the load is started, stopped or paused, which makes the previous workload
   * exit.
   */
  private switchCount = 0;
  private isPaused = false;
  isOn = false;

  constructor(cluster: Pick<RequestTarget, 'bucket'>) {
    this.cluster = cluster;
  }

  switch(isOn: boolean): void {
    if (this.isOn === isOn) return;
    this.isOn = isOn;
    this.restartWorkload();
  }

  /** Pauses or resumes the load. A paused load sends no requests, but `isOn` stays unchanged. */
  pause(isPaused: boolean): void {
    if (this.isPaused === isPaused) return;
    this.isPaused = isPaused;
    this.restartWorkload();
  }

  private restartWorkload(): void {
    const own = ++this.switchCount;
    if (!this.isOn || this.isPaused) return;
    const carts = this.cluster.bucket(LOAD_BUCKET, { codec: json<string[]>(), ttlMs: TTL_MS });
    startWorkload({
      clock: hostTime,
      cartsOf: () => carts,
      isStopped: () => this.switchCount !== own,
      // Errors are ignored here, because the charts already show failed requests.
      tryRequest: (request) => request().catch(() => null),
    });
  }
}
