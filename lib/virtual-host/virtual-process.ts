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
  private readonly loop: VirtualLoop;
  /** The tasks that became due during a pause. */
  private readonly held: (() => void)[] = [];
  private readonly releases = new Set<() => void>();

  constructor(loop: VirtualLoop, name: string) {
    this.loop = loop;
    this.name = name;
  }

  run(task: () => void): void {
    if (this.state === 'paused') this.held.push(task);
    if (this.state !== 'running') return;
    this.loop.owner = this;
    task();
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
