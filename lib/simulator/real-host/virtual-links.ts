/** The message ports and sockets of virtual time. Real ones deliver their messages through real I/O. */
import { EventEmitter } from 'node:events';
import { assert } from '../../core/base/assert.ts';
import { fillsBuffer, isBytes } from '../../core/base/bytes.ts';
import type { TaskOwner, VirtualLoop } from './virtual-loop.ts';
import type { VirtualProcess } from './virtual-process.ts';

const END = Symbol('end');

/** One end of an ordered, bidirectional link. What was sent before a close is still delivered. */
class LinkEnd extends EventEmitter {
  other!: this;
  destroyed = false;
  protected readonly inbox: unknown[] = [];
  private readonly loop: VirtualLoop;
  protected owner: TaskOwner | null;
  private readonly event: string;
  private readonly drawDelayMs: () => number;
  private lastDueMs = 0;
  /** The number of deliveries that were due before the end had a listener. */
  private earlyCount = 0;

  constructor(
    loop: VirtualLoop,
    owner: TaskOwner | null,
    event: string,
    drawDelayMs: () => number,
  ) {
    super();
    this.loop = loop;
    this.owner = owner;
    this.event = event;
    this.drawDelayMs = drawDelayMs;
    this.on('newListener', this.onListener);
  }

  private onListener(event: string): void {
    for (; event === this.event && this.earlyCount > 0; this.earlyCount--)
      this.loop.schedule(0, this.deliver, this.owner);
  }

  protected accept(message: unknown): void {
    const { loop } = this;
    const delayMs = Math.max(this.drawDelayMs(), this.lastDueMs - loop.nowMs);
    this.lastDueMs = loop.nowMs + delayMs;
    this.inbox.push(message);
    loop.schedule(delayMs, this.deliver, this.owner);
  }

  private readonly deliver = (): void => {
    if (this.inbox.length === 0) return;
    if (this.inbox[0] === END) {
      this.inbox.length = 0;
      this.destroyed = true;
      this.emit('close');
    } else if (this.listenerCount(this.event) === 0) this.earlyCount++;
    else this.emit(this.event, this.inbox.shift());
  };

  protected end(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.accept(END);
    if (!this.other.destroyed) this.other.accept(END);
  }

  ref(): void {}

  unref(): void {}
}

/** A `MessagePort` between two threads of the running process. */
export class VirtualPort extends LinkEnd {
  private readonly received: VirtualPort[] = [];

  static createPair(loop: VirtualLoop, drawDelayMs: () => number): [VirtualPort, VirtualPort] {
    const create = (): VirtualPort => new VirtualPort(loop, loop.owner, 'message', drawDelayMs);
    return join(create(), create());
  }

  /** Hands this port, and those that were sent to it, to another owner. */
  moveTo(owner: TaskOwner | null): void {
    this.owner = owner;
    for (const port of this.received) port.moveTo(owner);
  }

  /** Like a real port, it detaches the transferred buffers, so a sender that reuses one fails. */
  postMessage(message: unknown, transfer: readonly unknown[] = []): void {
    const ports = transfer.filter((one) => one instanceof VirtualPort);
    const hasPorts = ports.length > 0;
    for (const port of ports) port.moveTo(this.other.owner);
    this.other.received.push(...ports);
    const isShared = isBytes(message) && transfer.length > 0 && !fillsBuffer(message);
    assert(!isShared, 'a reused buffer is never visible to two owners');
    const copy = hasPorts
      ? cloneAroundPorts(message)
      : structuredClone(message, { transfer: transfer as ArrayBuffer[] });
    if (!this.destroyed && !this.other.destroyed) this.other.accept(copy);
  }

  take(): { message: unknown } | undefined {
    const { inbox } = this;
    return inbox.length === 0 || inbox[0] === END ? undefined : { message: inbox.shift() };
  }

  close(): void {
    this.end();
  }

  /** Call this when the loop has stopped. Comlink retains an open port forever, and with it the whole simulation. */
  dispose(): void {
    this.destroyed = true;
    this.inbox.length = 0;
    this.removeAllListeners();
    Object.assign(this, { loop: null, owner: null, drawDelayMs: null });
  }
}

/** A `Socket` between two processes. Its buffers are unlimited. */
export class VirtualSocket extends LinkEnd {
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  /** Returns the length of the first part in which a write arrives. */
  private drawCut!: (length: number) => number;

  static createPair(
    loop: VirtualLoop,
    owners: readonly [VirtualProcess, VirtualProcess],
    drawDelayMs: () => number,
    drawCut: (length: number) => number,
  ): [VirtualSocket, VirtualSocket] {
    const create = (owner: VirtualProcess): VirtualSocket => {
      const socket = new VirtualSocket(loop, owner, 'data', drawDelayMs);
      socket.drawCut = drawCut;
      return socket.once(
        'close',
        owner.hold(() => socket.destroy()),
      );
    };
    return join(create(owners[0]), create(owners[1]));
  }

  write(bytes: Uint8Array): void {
    if (this.destroyed || this.other.destroyed) return;
    const cut = this.drawCut(bytes.length);
    for (const part of [bytes.subarray(0, cut), bytes.subarray(cut)])
      if (part.length > 0) this.other.accept(Buffer.from(part));
  }

  /** Unlike a port, a socket discards the data that it has not read yet. */
  destroy(): void {
    if (!this.destroyed) this.inbox.length = 0;
    this.end();
  }
}

function join<End extends LinkEnd>(one: End, other: End): [End, End] {
  [one.other, other.other] = [other, one];
  return [one, other];
}

/** Copies a message, but passes on the ports in it. */
function cloneAroundPorts(value: unknown): unknown {
  if (value instanceof VirtualPort) return value;
  if (Array.isArray(value)) return value.map(cloneAroundPorts);
  if (value?.constructor !== Object) return structuredClone(value);
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, cloneAroundPorts(one)]),
  );
}
