/**
 * A message link, which is a bidirectional channel. Frames (`frame-port.ts`), calls
 * (`call-port.ts`) and notices use links without knowing their kind:
 *
 * | between | link |
 * | --- | --- |
 * | two threads | a `MessagePort` |
 * | two processes | a channel of a socket (`workers/shared/wire.ts`) |
 * | two components on one thread | {@link createLocalLink} |
 *
 * Invariant: a message is delivered asynchronously, after the sending code has finished. Within one
 * thread, it is delivered in a microtask, before the event loop continues.
 */
import type { Transferable } from 'node:worker_threads';

export interface MessageLink {
  postMessage(message: unknown, transfer?: readonly Transferable[]): void;
  // biome-ignore lint/suspicious/noExplicitAny: as for message ports; each listener names what it expects.
  on(event: 'message', listener: (message: any) => void): unknown;
  once(event: 'close', listener: () => void): unknown;
  close(): void;
  /** Lets the process exit even though the link is open. */
  unref(): unknown;
}

/**
 * One side of a link within a single thread. A `MessagePort` would copy each message and wake the
 * event loop for it.
 */
class LocalPort implements MessageLink {
  /** The other side of the link, which {@link createLocalLink} sets right after construction. */
  other!: LocalPort;
  private listener: ((message: unknown) => void) | null = null;
  private readonly closeListeners: (() => void)[] = [];
  private waiting: unknown[] = [];
  private isClosed = false;

  /**
   * Queues a message for the other side without copying it, so the sender must not modify it
   * afterwards.
   */
  postMessage(message: unknown): void {
    const { other } = this;
    if (other.waiting.push(message) === 1) other.deliverSoon();
  }

  on(_event: 'message', listener: (message: unknown) => void): void {
    this.listener = listener;
    if (this.waiting.length > 0) this.deliverSoon();
  }

  private deliverSoon(): void {
    if (this.listener !== null) void Promise.resolve().then(() => this.deliver());
  }

  private deliver(): void {
    const { waiting } = this;
    this.waiting = [];
    for (const message of waiting) if (!this.isClosed) this.listener!(message);
  }

  once(_event: 'close', listener: () => void): void {
    this.closeListeners.push(listener);
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const listener of this.closeListeners) listener();
    this.other.close();
  }

  /** Does nothing, because a local link never keeps the process alive. */
  unref(): void {}
}

export function createLocalLink(): readonly [MessageLink, MessageLink] {
  const [one, other] = [new LocalPort(), new LocalPort()];
  one.other = other;
  other.other = one;
  return [one, other];
}
