/**
 * Decides which commands of a connection run at the same time. A client that sends several at once gets
 * what it would get if each waited for the one before.
 *
 * No command waits here: the connection holds back the next one, and reads no further. Clients that
 * change the same key wait for each other in its map.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import type { Caller } from './caller.ts';
import type { Reply } from './reply.ts';

/** A command that has to wait for others. */
export interface Task {
  /** Names of the keys, each of them once; `null` means all keys. */
  readonly keys: readonly string[] | null;
  /**
   * The way in which the task uses its keys. Reads run beside reads, and writes of one key beside others of it, which
   * the keyspace carries out in the order of the calls. `null`: it runs alone with them.
   */
  readonly share: 'read' | 'write' | null;
  /** True if the task may change keys. */
  readonly isWrite: boolean;
  /** The next request is read when the task has ended, which may change what that means. */
  readonly isHolding?: boolean;
  /** If it fails, some of its keys may have changed. */
  readonly isPartial: boolean;
  run(caller: Caller): Promise<Reply> | Reply;
}

export class TaskOrder {
  /** The keys of the tasks under way. */
  private readonly keys = new KeyQueue({ time: hostTime });
  /** A task of all keys is under way. */
  private hasAll = false;

  /**
   * Lets a task begin. {@link end} must follow then.
   *
   * @returns false if it has to wait for those under way
   */
  begin({ keys, share }: Task): boolean {
    if (this.hasAll) return false;
    if (keys !== null) return this.keys.takeFree(keys, share);
    this.hasAll = this.keys.isIdle;
    return this.hasAll;
  }

  end({ keys }: Task): void {
    if (keys === null) this.hasAll = false;
    else this.keys.free(keys);
  }
}
