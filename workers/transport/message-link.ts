/**
 * A link carries messages in both directions. Frames (`frame-port.ts`), calls (`call-port.ts`) and
 * notices travel through links, and do not know which kind they have:
 *
 * | between | link |
 * | --- | --- |
 * | two threads | a `MessagePort` |
 * | two processes | a channel of a socket: see `workers/shared/wire.ts` |
 * | two parts of one thread | {@link createLocalLink} |
 *
 * Invariant: a message arrives after the code that has sent it. Within one thread it arrives before
 * the event loop goes on.
 */
import type { Transferable } from 'node:worker_threads';

export interface MessageLink {
  postMessage(message: unknown, transfer?: readonly Transferable[]): void;
  // biome-ignore lint/suspicious/noExplicitAny: as for message ports; each listener names what it expects.
  on(event: 'message', listener: (message: any) => void): unknown;
  once(event: 'close', listener: () => void): unknown;
  close(): void;
  /** Lets the process end although the link is open. */
  unref(): unknown;
}

/**
 * An end of a link within one thread. A port of Node.js would copy each message, and wake the event
 * loop for it.
 */
class LocalPort implements MessageLink {
  /** Set at once by {@link createLocalLink}. */
  other!: LocalPort;
  private listener: ((message: unknown) => void) | null = null;
  private readonly closeListeners: (() => void)[] = [];
  private waiting: unknown[] = [];
  private isClosed = false;

  /** The sender must not change the message any more. */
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

  /** It keeps nothing running. */
  unref(): void {}
}

export function createLocalLink(): readonly [MessageLink, MessageLink] {
  const [one, other] = [new LocalPort(), new LocalPort()];
  one.other = other;
  other.other = one;
  return [one, other];
}
