/**
 * One end of a virtual TCP connection. It replaces the members of a `net.Socket` that need the operating system.
 *
 * Invariants:
 * 1. Whatever one end sends arrives at the other in the same order.
 * 2. A socket's events run in its own process, so a pause holds them. A kill resets the connection.
 */
import { AsyncResource } from 'node:async_hooks';
import { Socket } from 'node:net';
import { constants } from 'node:os';
import { type VirtualLoop, VirtualTimer } from '../virtual-loop.ts';
import type { VirtualProcess } from '../virtual-process.ts';

type Done = (error?: Error | null) => void;
type Chunks = readonly { chunk: string | Buffer; encoding: BufferEncoding }[];

/** Sees the traffic of the end that has opened a connection. */
export interface Tap {
  /** This must call `send` for all writes in their order, but may delay that. */
  onWrite(bytes: Buffer, send: () => void): void;
  /** This runs in a task of its own, also while the process is paused. */
  onArrival(bytes: Buffer): void;
  onReceive(bytes: Buffer): void;
  onClose(): void;
}

export interface Link {
  readonly loop: VirtualLoop;
  running(): VirtualProcess;
  drawDelayMs(): number;
}

export const ADDRESS = '127.0.0.1';

/** A write waits while the other end has this many bytes that its application has not read. */
const WINDOW_BYTES = 2 ** 20;

export function systemError(
  syscall: string,
  code: keyof typeof constants.errno,
  place = '',
): Error {
  const error = new Error(`${syscall} ${code}${place && ` ${place}`}`);
  return Object.assign(error, { syscall, code, errno: -constants.errno[code] });
}

export class ConnectionEnd extends AsyncResource {
  readonly socket: Socket;
  process: VirtualProcess;
  peer: ConnectionEnd | null = null;
  tap: Tap | null = null;
  /** This callback runs once, when the socket is destroyed or its process is killed. */
  onClosed: () => void = () => {};
  private readonly link: Link;
  private readonly release: () => void;
  private state: 'open' | 'closed' | 'reset' = 'open';
  private lastDueMs = 0;
  private hasEnded = false;
  private idleTimer: VirtualTimer | null = null;
  private unreadBytes = 0;
  private blockedWrite: Done | null = null;

  constructor(
    socket: Socket,
    process: VirtualProcess,
    link: Link,
    ports: readonly [number, number],
  ) {
    super('ConnectionEnd');
    this.socket = socket;
    this.process = process;
    this.link = link;
    this.release = process.hold(() =>
      this.close(process.state === 'killed' && this.isPeerPrepared),
    );
    const { timeout = 0 } = socket;
    Socket.prototype.setTimeout.call(socket, 0);
    for (const [name, value] of Object.entries(this.membersOf(ports)))
      Object.defineProperty(socket, name, { value, writable: true, configurable: true });
    socket.setTimeout(timeout);
  }

  /** Runs `work` in this end's process after the delay of a message, unless the connection is reset first. */
  arrive(work: () => void, onArrival: () => void = () => {}): void {
    const { loop, drawDelayMs } = this.link;
    const delayMs = Math.max(drawDelayMs(), this.lastDueMs - loop.nowMs);
    this.lastDueMs = loop.nowMs + delayMs;
    const deliver = (): void => {
      if (this.state !== 'open') return;
      onArrival();
      this.runSoon(() => this.state === 'open' && work());
    };
    loop.schedule(delayMs, deliver, null);
  }

  /** Breaks the connection at this end, which loses what it has not received yet. */
  reset(): void {
    if (this.state !== 'open') return;
    this.state = 'reset';
    this.runSoon(() => this.socket.destroy(systemError('read', 'ECONNRESET')));
  }

  /** An operating system often closes the connections of a killed process normally, so a reset must not crash a simple mock. */
  private get isPeerPrepared(): boolean {
    return this.peer?.socket.listenerCount('error') !== 0;
  }

  private runSoon(work: () => void): void {
    const { loop } = this.link;
    const { process } = this;
    loop.schedule(0, () => this.runInAsyncScope(() => loop.scope.run(process, work)), process);
  }

  private membersOf([localPort, remotePort]: readonly [number, number]): object {
    const { socket } = this;
    const self = (): Socket => socket;
    return {
      ...{ ref: self, unref: self, setNoDelay: self, setKeepAlive: self },
      ...{ localPort, localAddress: ADDRESS, localFamily: 'IPv4' },
      ...{ remotePort, remoteAddress: ADDRESS, remoteFamily: 'IPv4' },
      ...{ pending: false, bytesRead: 0, bytesWritten: 0 },
      address: () => ({ address: ADDRESS, family: 'IPv4', port: localPort }),
      resetAndDestroy: () => {
        this.close(true);
        return socket.destroy();
      },
      setTimeout: (delayMs: number, callback?: () => void) => {
        this.idleTimer?.close();
        const expire = (): void => void socket.emit('timeout');
        this.idleTimer = delayMs > 0 ? new VirtualTimer(this.link.loop, expire, delayMs) : null;
        if (callback) socket[delayMs > 0 ? 'once' : 'off']('timeout', callback);
        return Object.assign(socket, { timeout: delayMs });
      },
      _unrefTimer: () => this.idleTimer?.refresh(),
      _read: () => this.onRead(),
      _write: (chunk: string | Buffer, encoding: BufferEncoding, done: Done) =>
        this.whenConnected(() => this.write([{ chunk, encoding }], done)),
      _writev: (chunks: Chunks, done: Done) => this.whenConnected(() => this.write(chunks, done)),
      _final: (done: Done) =>
        this.whenConnected(() => {
          this.send(Buffer.alloc(0), (peer) => peer.arrive(() => peer.receive(null)));
          done();
        }),
      _destroy: (error: Error | null, done: Done) => {
        this.idleTimer?.close();
        this.release();
        // Node.js says whether there was an error only if it has closed a handle.
        Reflect.set(socket, '_handle', { close: (onClose: () => void) => this.runSoon(onClose) });
        Reflect.apply(Socket.prototype._destroy, socket, [error, done]);
      },
    };
  }

  private whenConnected(work: () => void): void {
    if (this.socket.connecting) this.socket.once('connect', work);
    else work();
  }

  private send(bytes: Buffer, transmit: (peer: ConnectionEnd) => void): void {
    const send = (): void => void (this.state !== 'reset' && this.peer && transmit(this.peer));
    if (this.tap === null) send();
    else this.tap.onWrite(bytes, send);
  }

  private write(chunks: Chunks, done: Done): void {
    // A package can keep a socket in its pool after the process that has opened it was killed.
    if (this.process.state === 'killed' || this.peer?.state === 'closed') {
      this.process = this.link.running();
      return done(systemError('write', 'EPIPE'));
    }
    const bytes = Buffer.concat(
      chunks.map(({ chunk, encoding }) =>
        typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk,
      ),
    );
    Object.assign(this.socket, { bytesWritten: this.socket.bytesWritten + bytes.length });
    this.idleTimer?.refresh();
    this.send(bytes, (peer) =>
      peer.arrive(
        () => peer.receive(bytes),
        () => peer.tap?.onArrival(bytes),
      ),
    );
    if (this.peer !== null) this.peer.unreadBytes += bytes.length;
    if ((this.peer?.unreadBytes ?? 0) > WINDOW_BYTES) this.blockedWrite = done;
    else done();
  }

  private receive(bytes: Buffer | null): void {
    const { socket } = this;
    if (this.hasEnded) return;
    this.hasEnded = bytes === null;
    this.idleTimer?.refresh();
    Object.assign(socket, { bytesRead: socket.bytesRead + (bytes?.length ?? 0) });
    if (bytes !== null) this.tap?.onReceive(bytes);
    if (socket.push(bytes)) this.onRead();
    if (bytes === null) socket.read(0);
  }

  private onRead(): void {
    const { peer } = this;
    this.unreadBytes = 0;
    if (peer === null || peer.blockedWrite === null) return;
    peer.arrive(peer.blockedWrite);
    peer.blockedWrite = null;
  }

  private close(isAbrupt: boolean): void {
    if (this.state === 'closed') return;
    const { peer } = this;
    const isReset = isAbrupt || this.state === 'reset' || peer?.blockedWrite != null;
    this.state = 'closed';
    this.tap?.onClose();
    this.onClosed();
    peer?.arrive(() => (isReset ? peer.reset() : peer.receive(null)));
  }
}
