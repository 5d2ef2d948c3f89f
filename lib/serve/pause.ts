/** Work in the background: its pauses, which end early when it is to stop, and what it does when nodes are down. */
import { hostTime, setTimeout } from '../../workers/system/host-time.ts';
import { isRingletError } from '../errors.ts';

export class Pause {
  isStopped = false;
  private end = () => {};

  wait(durationMs: number): Promise<void> {
    if (this.isStopped) return Promise.resolve();
    return new Promise((resolve) => {
      this.end = resolve;
      setTimeout(resolve, durationMs).unref();
    });
  }

  stop(): void {
    this.isStopped = true;
    this.end();
  }

  /**
   * Does the same again and again, until {@link stop} or until the cluster is closed.
   *
   * @param pauseMs The shortest pause between two times.
   * @param factor After long work the pause is this many times as long.
   */
  async repeat(work: () => Promise<void>, pauseMs: number, factor: number): Promise<void> {
    while (!this.isStopped) {
      const startMs = hostTime.wallMs;
      if (!(await attempt(work))) return;
      await this.wait(Math.max(pauseMs, factor * (hostTime.wallMs - startMs)));
    }
  }
}

/** Does something that may fail, since the next attempt may find the nodes up again. @returns false if the cluster is closed */
export async function attempt(work: () => Promise<void>): Promise<boolean> {
  try {
    await work();
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return error.code !== 'RINGLET_CLOSED';
  }
  return true;
}
