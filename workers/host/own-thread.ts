/**
 * Runs nodes in the thread that has opened their cluster (`threads: 0`), in place of a worker. The same
 * code runs them, and gets the same messages, but no other thread wakes for each.
 */
import { type ActorAddress, nodeAddress } from '../../lib/base/address.ts';
import { createNearLink, type MessageLink } from '../link/message-link.ts';
import type { ThreadTask } from '../link/thread-messages.ts';
import type { NodeThread } from '../thread/node-thread.ts';
import type { ThreadBody } from './thread-worker.ts';

export class OwnThread implements ThreadBody {
  readonly ended: Promise<void>;
  private readonly resolve: () => void;
  private readonly fail: (reason: unknown) => void;
  private running: Promise<NodeThread | null> = Promise.resolve(null);
  private threadOf: readonly number[] = [];
  private hasEnded = false;

  constructor() {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.ended = promise;
    this.resolve = resolve;
    this.fail = reject;
    // Nobody may wait for it yet.
    promise.catch(() => {});
  }

  begin(task: ThreadTask): void {
    this.threadOf = task.threadOf;
    task.controlPort.once('close', () => {
      this.hasEnded = true;
      this.resolve();
    });
    this.running = this.run(task);
  }

  private async run(task: ThreadTask): Promise<NodeThread | null> {
    try {
      // Most clusters have workers, which load this themselves.
      const { NodeThread } = await import('../thread/node-thread.ts');
      return new NodeThread(task);
    } catch (error) {
      this.fail(error);
      return null;
    }
  }

  linkClient(client: ActorAddress): MessageLink {
    const [near, far] = createNearLink();
    void this.running.then((thread) => thread?.attachClient(client, far));
    return near;
  }

  /** Stops the nodes as a crash would. */
  async end(reason: Error): Promise<void> {
    this.fail(reason);
    const thread = await this.running;
    if (thread === null || this.hasEnded) return;
    for (const node of this.threadOf.keys()) thread.killNode(nodeAddress(node));
    thread.stop();
  }
}
