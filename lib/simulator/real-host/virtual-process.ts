/**
 * A process in virtual time. Each task of the loop belongs to the process that has scheduled it, and so do the
 * task's microtasks. Processes therefore stay separate as long as they share no promises.
 *
 * Invariants:
 * 1. A killed process runs no further task, and a paused one runs none until it is resumed.
 * 2. What a process holds, such as a lock, a socket or a store, is released when it is killed.
 */
import type { TaskOwner, VirtualLoop } from './virtual-loop.ts';

export class VirtualProcess implements TaskOwner {
  readonly name: string;
  state: 'running' | 'paused' | 'killed' = 'running';
  /** True if nothing but a cluster keeps the process alive, so that it hands on the role of the host. */
  isIdle = false;
  /** The offset of the `Date` that application code sees. Ringlet's own code reads the machine's clock. */
  skewMs = 0;
  /** The value of `process.pid`, or `null` for the real one. */
  pid: number | null = null;
  /** The origin of `performance.now()`. */
  readonly startMs: number;
  protected readonly loop: VirtualLoop;
  /** The tasks that became due during a pause. */
  private readonly held: (() => void)[] = [];
  private readonly releases = new Set<() => void>();

  constructor(loop: VirtualLoop, name: string) {
    this.loop = loop;
    this.name = name;
    this.startMs = loop.nowMs;
  }

  run(task: () => void): void {
    if (this.state === 'paused') this.held.push(task);
    if (this.state !== 'running') return;
    this.loop.taskOwner = this;
    task();
  }

  /**
   * Runs `work` in this process, and settles like it in a task of the caller's process.
   * @param errorOfKill Returns the error to reject with if this process is killed first.
   */
  call<T>(work: () => T, errorOfKill: () => Error): Promise<Awaited<T>> {
    const { loop } = this;
    const caller = loop.owner;
    const { promise, resolve, reject } = Promise.withResolvers<Awaited<T>>();
    let settle = (): void => reject(errorOfKill());
    const finish = this.hold(() => loop.schedule(0, settle, caller));
    const start = async (): Promise<void> => {
      try {
        const result = await work();
        settle = () => resolve(result);
      } catch (error) {
        settle = () => reject(error);
      }
      finish();
    };
    if (this.state === 'killed') finish();
    else loop.schedule(0, () => loop.scope.run(this, start), this);
    return promise;
  }

  /** Registers the release of a resource. The returned function releases it now. It never runs twice. */
  hold(release: () => void): () => void {
    const once = (): void => {
      if (this.releases.delete(once)) release();
    };
    this.releases.add(once);
    return once;
  }

  pause(): void {
    if (this.state === 'running') this.state = 'paused';
  }

  resume(): void {
    if (this.state !== 'paused') return;
    this.state = 'running';
    for (const task of this.held.splice(0)) this.loop.schedule(0, task, this);
  }

  /** Call this from a task of another owner, because the running task's microtasks cannot be stopped. */
  kill(): void {
    this.state = 'killed';
    this.held.length = 0;
    for (const release of [...this.releases]) release();
  }
}
