/**
 * The replacement for a worker thread in a cluster with `threads: 0`, and for every thread in virtual time.
 */
import { type ActorAddress, nodeAddress } from '../../lib/core/base/address.ts';
import type { NodeThread } from '../thread/node-thread.ts';
import { createLocalLink, type MessageLink } from '../transport/message-link.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';
import type { ThreadRunner } from './thread-runner.ts';

/**
 * Runs nodes on the thread that opened the cluster (`threads: 0`) instead of on a worker. The code
 * and the messages are the same, but a message does not have to wake another thread.
 */
export class InlineThread implements ThreadRunner {
  private readonly outcome = Promise.withResolvers<void>();
  readonly ended = this.outcome.promise;
  private running: Promise<NodeThread | null> = Promise.resolve(null);
  private task!: ThreadTask;
  private hasEnded = false;

  constructor() {
    // This prevents an unhandled rejection if the thread fails before anything awaits `ended`.
    this.ended.catch(() => {});
  }

  begin(task: ThreadTask): void {
    this.task = task;
    task.controlPort.once('close', () => {
      this.hasEnded = true;
      this.outcome.resolve();
    });
    this.running = this.run(task);
  }

  private async run(task: ThreadTask): Promise<NodeThread | null> {
    try {
      // The module is loaded on demand, because most clusters run it only in their workers.
      const { NodeThread } = await import('../thread/node-thread.ts');
      return new NodeThread(task);
    } catch (error) {
      this.outcome.reject(error);
      return null;
    }
  }

  linkClient(client: ActorAddress): MessageLink {
    const [near, far] = createLocalLink();
    void this.running.then((thread) => thread?.attachClient(client, far));
    return near;
  }

  /** Stops the nodes immediately, as a crash would. */
  async end(reason: Error): Promise<void> {
    this.outcome.reject(reason);
    const thread = await this.running;
    if (thread === null || this.hasEnded) return;
    // A start that is still queued would open a store that nothing closes.
    this.task.controlPort.removeAllListeners('message');
    for (const node of this.task.threadOf.keys()) void thread.killNode(nodeAddress(node), true);
    await thread.stop();
  }
}
