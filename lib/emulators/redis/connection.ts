/**
 * One Redis client connection. It parses pipelined requests, runs them concurrently where that is
 * safe, and sends the replies in request order.
 *
 * Invariants:
 * 1. Backpressure: the socket is paused while the client sends faster than it reads, or faster than
 *    the cluster works, so the queued data is bounded.
 * 2. All connections share one memory budget. A command whose reply does not fit is rejected before
 *    it changes anything, and a connection whose requests do not fit is closed.
 * 3. Every command that took effect gets its reply, as long as the client keeps reading.
 * 4. Pipelined commands give the same results as if they were sent one at a time. The connection
 *    has no command queue: if a command conflicts with those in flight, reading stops until it can
 *    start. Commands wait for a key only in the map's own queue.
 *
 * The connection is in one of these states:
 * - Reading: requests are parsed and started.
 * - Paused (`isPaused`): a limit, a key conflict or a barrier task blocks the next request, until a
 *   task finishes or the socket drains.
 * - Closing (`client.isClosing`): after `QUIT`, the end of input, a protocol error or an injected
 *   lost reply, only the pending replies are sent.
 * - Disconnected (`isDisconnected`): the socket is destroyed. Reads in flight are canceled, and
 *   writes in flight finish.
 */

import type { Socket } from 'node:net';
import { hostTime, setImmediate, setTimeout } from '../../../workers/system/host-time.ts';
import type { FaultDraws } from '../faults.ts';
import type { MemoryBudget } from '../memory-budget.ts';
import { CALLER_COMMAND, readCaller, type Sender } from '../sender.ts';
import { type ClientState, nameOf, type Totals } from './commands/command.ts';
import { keyIn } from './key-names.ts';
import type { Keyspace } from './keyspace.ts';
import type { PubSub } from './pub-sub.ts';
import {
  type ProtocolVersion,
  type Reply,
  ReplyError,
  type ReplyPush,
  replyOfFailure,
  sizeOfReply,
  writeReply,
} from './reply.ts';
import { ProtocolError, RequestParser, sizeOfRequest } from './request-parser.ts';
import type { Cursors } from './scan-cursors.ts';
import { Session } from './session.ts';
import { type Caller, DisconnectedError, outOfMemory, type Task } from './task.ts';
import { WatchedKeys } from './watched-keys.ts';

/** The maximum size of a request, which also applies while it is incomplete. */
const REQUEST_BYTES_MAX = 16 * 1024 * 1024;

/**
 * No new request starts while more than this many reply bytes are waiting in the socket's buffer.
 */
const UNREAD_BYTES_MAX = 1024 * 1024;

/**
 * The maximum number of requests on a connection that are in flight or waiting for an earlier
 * reply.
 */
const PENDING_COUNT_MAX = 256;
const PENDING_BYTES_MAX = 1024 * 1024;

/** The output buffer limit for pub/sub messages. A subscriber that exceeds it is disconnected. */
const PUSHED_BYTES_MAX = 32 * 1024 * 1024;

/** Reply chunks below this size are concatenated before they are written. */
const COPIED_BYTES_MAX = 16 * 1024;

/**
 * A connection can hold this many bytes before it charges them to the memory budget, because
 * charging each small value is slow.
 */
const UNCOUNTED_BYTES_MAX = 8 * 1024;

/**
 * How long a closing connection waits for the client to disconnect. Destroying the socket
 * immediately could discard the last reply.
 */
const LINGER_MS = 1000;

/** The state that all connections of a server share. */
export interface ServerState {
  readonly keyspace: Keyspace;
  readonly cursors: Cursors;
  readonly memory: MemoryBudget;
  readonly clients: Set<ClientState>;
  readonly totals: Totals;
  readonly faults: FaultDraws;
  readonly pubSub: PubSub;
}

/** A request's slot in the reply queue, from when it is parsed until its reply is sent. */
class ReplySlot implements Caller {
  private readonly connection: Connection;
  /** The RESP version that was in effect when the request arrived. */
  readonly version: ProtocolVersion;
  /** The bytes held for the request, the values that it reads, and its reply. */
  bytes = 0;
  readonly isWrite: boolean;
  /** True if an injected fault closes the connection instead of sending this reply. */
  readonly isLost: boolean;
  /** The reply, or `undefined` while the request is in flight. */
  reply: Reply | undefined;

  constructor(connection: Connection, version: ProtocolVersion, isWrite = false, isLost = false) {
    this.connection = connection;
    this.version = version;
    this.isWrite = isWrite;
    this.isLost = isLost;
  }

  get isDisconnected(): boolean {
    return this.connection.isDisconnected;
  }

  hold(bytes: number): void {
    this.throwIfDisconnected();
    // The reply to a write is discarded if the client has disconnected, so it needs no memory.
    if (!this.isDisconnected && !this.connection.hold(this, bytes)) throw outOfMemory();
  }

  throwIfDisconnected(): void {
    // As in Redis, writes continue after the client disconnects.
    if (this.connection.isDisconnected && !this.isWrite) throw new DisconnectedError();
  }
}

export class Connection {
  private readonly socket: Socket;
  private readonly server: ServerState;
  private readonly client: ClientState;
  private readonly session: Session;
  private readonly parser = new RequestParser(REQUEST_BYTES_MAX);
  /**
   * The keys of the tasks in flight, each with its access mode and the number of tasks that use it.
   */
  private readonly lockedKeys = new Map<
    string,
    { readonly sharedAccess: Task['sharedAccess']; count: number }
  >();
  /** True while a task on the whole keyspace is in flight. */
  private areAllKeysLocked = false;
  /** The requests whose replies have not been sent yet, in request order. */
  private slots: ReplySlot[] = [];
  /** The most recently parsed task, while it waits for conflicting tasks to finish. */
  private next: { readonly task: Task; readonly slot: ReplySlot } | null = null;
  /** The total bytes held for the requests whose replies have not been sent yet. */
  private pendingBytes = 0;
  /** The part of `pendingBytes` that belongs to requests in flight. */
  private runningBytes = 0;
  /**
   * The held bytes that have not been charged to the shared memory budget yet. {@link count}
   * charges them and resets this number.
   */
  private uncountedBytes = 0;
  /** The bytes currently charged to the memory budget, as of the last call of {@link count}. */
  private heldBytes = 0;
  private sender: Sender | null = null;
  /**
   * True while a barrier task is in flight. Such a task can change the meaning of the next request,
   * which is therefore not parsed yet.
   */
  private isAtBarrier = false;
  /** True if the client has half-closed the connection. It may still read replies. */
  private isInputClosed = false;
  private isFlushing = false;
  /**
   * True while the socket is paused. No more input is read, because requests that were already
   * received may still be waiting to start.
   */
  private isPaused = false;

  constructor(socket: Socket, server: ServerState) {
    this.socket = socket;
    this.server = server;
    this.client = {
      id: ++server.totals.total_connections_received,
      address: authority(socket.remoteAddress, socket.remotePort),
      localAddress: authority(socket.localAddress, socket.localPort),
      beganMs: hostTime.wallMs,
      all: server.clients,
      totals: server.totals,
      database: 0,
      version: 2,
      name: Buffer.alloc(0),
      lastCommand: 'NULL',
      lastMs: hostTime.wallMs,
      queuedCount: -1,
      isClosing: false,
      writtenKeys: [],
      watched: new WatchedKeys(),
      pubSub: server.pubSub,
      subscriber: {
        names: { '': new Set(), p: new Set(), s: new Set() },
        receive: (message) => this.push(message),
      },
    };
    server.clients.add(this.client);
    this.session = new Session(server.keyspace, server.cursors, this.client);
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => {
      if (this.client.isClosing) return;
      this.parser.push(chunk);
      // The memory limit is checked before the new requests start, because exceeding it closes the
      // connection. Some clients retry a write if the connection closes before the reply. An `INCR`
      // that had already started would then be applied twice.
      this.enforceMemoryLimit();
      if (!this.isDisconnected) this.processRequests();
    });
    socket.on('end', () => {
      this.isInputClosed = true;
      this.processRequests();
    });
    socket.on('drain', () => this.processRequests());
    // A socket error only closes this connection, and the `close` event cleans up.
    socket.on('error', () => {});
    socket.on('close', () => this.onClose());
  }

  /** True if the socket is closed, so no reply can be delivered. */
  get isDisconnected(): boolean {
    return this.socket.destroyed;
  }

  /** Charges bytes to a request in flight. Returns false if they exceed the memory budget. */
  hold(slot: ReplySlot, bytes: number): boolean {
    this.add(slot, bytes);
    if (this.uncountedBytes <= UNCOUNTED_BYTES_MAX || this.count()) return true;
    this.add(slot, -bytes);
    this.count();
    return false;
  }

  private add(slot: ReplySlot, bytes: number): void {
    slot.bytes += bytes;
    this.runningBytes += bytes;
    this.pendingBytes += bytes;
    this.uncountedBytes += bytes;
  }

  /**
   * Releases the connection's state. Requests in flight stay charged to the memory budget until
   * they finish.
   */
  private onClose(): void {
    this.client.isClosing = true;
    this.server.clients.delete(this.client);
    this.next = null;
    this.slots.length = 0;
    this.parser.clear();
    this.session.end();
    this.server.pubSub.end(this.client.subscriber);
    this.enforceMemoryLimit();
  }

  /** Parses and starts as many requests as possible. */
  private processRequests(): void {
    let hasMore = true;
    // A waiting task must start before another request is parsed.
    let hasBegun = this.beginNext();
    while (hasBegun && hasMore && !this.isFull && !this.client.isClosing) {
      hasMore = this.readNext();
      hasBegun = this.beginNext();
    }
    if (this.isInputClosed && !hasMore) this.client.isClosing = true;
    const isPaused = hasMore && !this.client.isClosing;
    if (isPaused !== this.isPaused) {
      this.isPaused = isPaused;
      if (isPaused) this.socket.pause();
      else this.socket.resume();
    }
    // The charge to the memory budget is updated, because parsed requests take more memory than
    // their raw bytes. They have already started, so exceeding the budget here does not close the
    // connection.
    this.count();
    this.flushSoon();
  }

  private get isFull(): boolean {
    const isUnread = this.socket.writableLength > UNREAD_BYTES_MAX;
    if (this.isAtBarrier || isUnread || this.slots.length >= PENDING_COUNT_MAX) return true;
    return this.pendingBytes > PENDING_BYTES_MAX;
  }

  /**
   * Parses one request, and either replies to it or makes it the {@link next} task. Returns false
   * if no request could be read.
   */
  private readNext(): boolean {
    try {
      const request = this.parser.next();
      if (request === null) return false;
      // `POST` and `Host:` indicate a cross-protocol attack from a web page. Like Redis, the server
      // then closes the connection.
      const name = nameOf(request);
      if (name === CALLER_COMMAND) {
        const caller = readCaller(String(request[1]));
        this.sender = caller && { invocation: null, caller };
        return true;
      }
      if (name === 'post' || name === 'host:') {
        this.destroy();
        return false;
      }
      const outcome = this.session.handle(name, request);
      const task = 'run' in outcome ? outcome : null;
      const isLost = task !== null && this.isReplyLost(task, name, request);
      const slot = new ReplySlot(this, this.client.version, task?.isWrite, isLost);
      this.slots.push(slot);
      slot.bytes = sizeOfRequest(request);
      this.pendingBytes += slot.bytes;
      if ('reply' in outcome) slot.reply = outcome.reply;
      else this.next = { task: outcome, slot };
      return true;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const slot = new ReplySlot(this, this.client.version);
      slot.reply = new ReplyError(`ERR Protocol error: ${error.message}`);
      this.slots.push(slot);
      this.client.isClosing = true;
      return false;
    }
  }

  private isReplyLost({ isWrite, keys }: Task, name: string, [, word]: readonly Buffer[]): boolean {
    const { faults } = this.server;
    faults.log.requestCount++;
    if (!isWrite || !faults.isOn) return false;
    // Fault injection identifies the request by its first key instead of its first argument,
    // because a script's first argument is its source code.
    const about = keys?.[0] === undefined ? word : keyIn(keys[0]);
    return faults
      .begin(name.toUpperCase(), about?.toString() ?? '', this.sender)
      .draw('lostAnswers');
  }

  /**
   * Queues a pub/sub message for this client. The message goes before the first reply that is not
   * ready yet. The client thus receives it after the reply to `SUBSCRIBE`. If the client's own
   * `PUBLISH` or script sent the message, the message arrives before that reply. A client that does
   * not read its messages is disconnected.
   */
  private push(message: ReplyPush): void {
    const slot = new ReplySlot(this, this.client.version);
    const unready = this.slots.findIndex(({ reply }) => reply === undefined);
    this.slots.splice(unready < 0 ? this.slots.length : unready, 0, slot);
    slot.reply = message;
    slot.bytes = message.messages.reduce((sum, items) => sum + sizeOfReply(items), 0);
    this.pendingBytes += slot.bytes;
    if (this.pendingBytes + this.socket.writableLength > PUSHED_BYTES_MAX) this.destroy();
    else this.flushSoon();
  }

  /** Starts the {@link next} task, if there is one. Returns false if it must keep waiting. */
  private beginNext(): boolean {
    if (this.next === null) return true;
    const { task, slot } = this.next;
    if (!this.lockKeys(task)) return false;
    this.next = null;
    this.isAtBarrier = task.isBarrier === true;
    if (slot.isLost) this.client.isClosing = true;
    const requestBytes = slot.bytes;
    this.runningBytes += requestBytes;
    const end = (reply: Reply) => {
      // The task has finished, so the values that it read are released and its reply is charged to
      // the memory budget instead. A write reserved the memory for its reply before it took effect,
      // so its reply is always sent.
      const hasRoom = this.hold(slot, requestBytes + sizeOfReply(reply) - slot.bytes);
      this.runningBytes -= slot.bytes;
      slot.reply = hasRoom || task.isWrite ? reply : outOfMemory();
      this.unlockKeys(task);
      this.isAtBarrier = false;
    };
    const endLater = (reply: Reply) => {
      end(reply);
      if (this.isPaused) this.processRequests();
      else this.flushSoon();
    };
    const outcome = task.run(slot);
    if (outcome instanceof Promise) {
      outcome.then(endLater, (error) => endLater(replyOfFailure(error, task.isPartial)));
    } else end(outcome);
    return true;
  }

  /**
   * Locks a task's keys, or returns false if they conflict with tasks in flight. After success, the
   * caller must call {@link unlockKeys}.
   */
  private lockKeys({ keys, sharedAccess }: Task): boolean {
    const { lockedKeys } = this;
    if (this.areAllKeysLocked) return false;
    if (keys === null) {
      this.areAllKeysLocked = lockedKeys.size === 0;
      return this.areAllKeysLocked;
    }
    for (const key of keys) {
      const use = lockedKeys.get(key);
      if (use !== undefined && (sharedAccess === null || use.sharedAccess !== sharedAccess))
        return false;
    }
    for (const key of keys)
      lockedKeys.set(key, { sharedAccess, count: (lockedKeys.get(key)?.count ?? 0) + 1 });
    return true;
  }

  private unlockKeys({ keys }: Task): void {
    if (keys === null) this.areAllKeysLocked = false;
    else
      for (const key of keys)
        if (--this.lockedKeys.get(key)!.count === 0) this.lockedKeys.delete(key);
  }

  /**
   * Schedules a flush, so that replies that become ready in the same event loop iteration are sent
   * together.
   */
  private flushSoon(): void {
    const isReady =
      this.slots.length === 0 ? this.client.isClosing : this.slots[0]!.reply !== undefined;
    if (this.isFlushing || !isReady) return;
    this.isFlushing = true;
    setImmediate(() => {
      this.isFlushing = false;
      this.flush();
    });
  }

  private flush(): void {
    const chunks: Uint8Array[] = [];
    const unready = this.slots.findIndex(({ reply }) => reply === undefined);
    const ready = this.slots.splice(0, unready < 0 ? this.slots.length : unready);
    for (const { reply, version, bytes, isLost } of ready) {
      if (!isLost) writeReply(chunks, reply!, version);
      this.pendingBytes -= bytes;
    }
    if (chunks.length > 0 && !this.isDisconnected) this.write(chunks);
    if (this.client.isClosing && this.slots.length === 0 && !this.isDisconnected) {
      this.socket.end(() => setTimeout(() => this.socket.destroy(), LINGER_MS).unref());
    }
    if (this.isPaused) this.processRequests();
    else this.enforceMemoryLimit();
  }

  /** Writes chunks to the socket as one batch. Large chunks are not copied. */
  private write(chunks: readonly Uint8Array[]): void {
    if (chunks.every(({ length }) => length < COPIED_BYTES_MAX)) {
      this.socket.write(Buffer.concat(chunks));
      return;
    }
    this.socket.cork();
    let small: Uint8Array[] = [];
    for (const chunk of chunks) {
      if (chunk.length < COPIED_BYTES_MAX) small.push(chunk);
      else {
        if (small.length > 0) this.socket.write(Buffer.concat(small));
        this.socket.write(chunk);
        small = [];
      }
    }
    if (small.length > 0) this.socket.write(Buffer.concat(small));
    this.socket.uncork();
  }

  /**
   * Closes this connection if it has grown beyond the shared memory budget. Requests that have
   * started get their replies first.
   */
  private enforceMemoryLimit(): void {
    if (this.count() || this.isDisconnected || this.client.isClosing) return;
    if (this.slots.length === 0 && this.socket.writableLength === 0) {
      this.destroy();
      return;
    }
    if (this.next !== null) this.next.slot.reply = outOfMemory();
    this.next = null;
    this.client.isClosing = true;
    this.parser.clear();
    this.flushSoon();
  }

  /**
   * Updates this connection's charge to the memory budget. Returns false if the charge grew and the
   * budget is exceeded.
   */
  private count(): boolean {
    this.uncountedBytes = 0;
    const waitingBytes = this.parser.heldBytes + this.pendingBytes + this.session.heldBytes;
    const bytes = this.socket.destroyed
      ? this.runningBytes
      : waitingBytes + this.socket.writableLength;
    const isWithin = this.server.memory.change(bytes - this.heldBytes);
    this.heldBytes = bytes;
    return isWithin;
  }

  private destroy(): void {
    this.client.isClosing = true;
    this.socket.destroy();
  }
}

function authority(address = '', port = 0): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}
