/**
 * One client's connection: bytes in, replies out, in the order of the requests.
 *
 * Invariants:
 * 1. A client that sends faster than it reads, or than the cluster works, is not read from. What
 *    waits for it has a limit.
 * 2. All connections together hold a limited number of bytes. A command whose reply has no room is
 *    refused before it changes anything. A connection whose requests have none is ended.
 * 3. What has taken effect is answered, as long as the client reads.
 * 4. A client that sends several commands at once gets what it would get if each waited for the one before.
 *
 * Commands wait for a key in one line, that of its map. The connection has none: if a command must not run beside
 * those under way, it reads no further.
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

/** Bytes of a request, and of one that is not complete. */
const REQUEST_BYTES_MAX = 16 * 1024 * 1024;

/** Replies that wait for the client to read them. With more bytes no further request begins. */
const UNREAD_BYTES_MAX = 1024 * 1024;

/** Requests of a connection that are under way, or whose replies wait for an earlier one. */
const PENDING_COUNT_MAX = 256;
const PENDING_BYTES_MAX = 1024 * 1024;

/** Messages of channels that wait for the client to read them. */
const PUSHED_BYTES_MAX = 32 * 1024 * 1024;

/** Chunks of a reply that are joined before they are sent. */
const COPIED_BYTES_MAX = 16 * 1024;

/** Bytes that a connection reads before they are counted. To count each small value takes time. */
const UNCOUNTED_BYTES_MAX = 8 * 1024;

/** Time for a client to read the last reply and to hang up. To end the connection at once could cost it the reply. */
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

/** A request, until its reply is sent. */
class ReplySlot implements Caller {
  private readonly connection: Connection;
  /** The version of the protocol when the request came. */
  readonly version: ProtocolVersion;
  /** The bytes of the request, of the items that it reads, and of the reply. */
  bytes = 0;
  readonly isWrite: boolean;
  /** The connection ends instead of this reply. */
  readonly isLost: boolean;
  /** `undefined` until it is known. */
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
    // Nobody keeps what a write returns to a client that has gone.
    if (!this.isDisconnected && !this.connection.hold(this, bytes)) throw outOfMemory();
  }

  throwIfDisconnected(): void {
    // Writes go on when the client has gone, as in Redis.
    if (this.connection.isDisconnected && !this.isWrite) throw new DisconnectedError();
  }
}

export class Connection {
  private readonly socket: Socket;
  private readonly server: ServerState;
  private readonly client: ClientState;
  private readonly session: Session;
  private readonly parser = new RequestParser(REQUEST_BYTES_MAX);
  /** The keys of the tasks under way, and how many of these use each. */
  private readonly lockedKeys = new Map<
    string,
    { readonly sharedAccess: Task['sharedAccess']; count: number }
  >();
  /** A task of all keys is under way. */
  private areAllKeysLocked = false;
  /** The requests whose replies were not sent, in their order. */
  private slots: ReplySlot[] = [];
  /** The task that was read last, until those before it let it begin. */
  private next: { readonly task: Task; readonly slot: ReplySlot } | null = null;
  /** The sum of the bytes of {@link slots}. */
  private pendingBytes = 0;
  /** The part of it that belongs to requests under way. */
  private runningBytes = 0;
  /** Bytes that were added since the last {@link count}. */
  private uncountedBytes = 0;
  /** The result of the last {@link count}. */
  private heldBytes = 0;
  private sender: Sender | null = null;
  /** A task under way holds back the next request. */
  private isAtBarrier = false;
  /** The client sends nothing more, but may still read. */
  private isInputClosed = false;
  private isFlushing = false;
  /** Requests may be there that could not begin. The socket is not read from. */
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
      // Without room for them no requests begin: some clients send a write again if the connection ends
      // before its reply, and an `INCR` would count twice.
      this.enforceMemoryLimit();
      if (!this.isDisconnected) this.processRequests();
    });
    socket.on('end', () => {
      this.isInputClosed = true;
      this.processRequests();
    });
    socket.on('drain', () => this.processRequests());
    // The connection ends with the error, and nobody else needs to hear of it.
    socket.on('error', () => {});
    socket.on('close', () => this.onClose());
  }

  /** Nobody will read a reply. */
  get isDisconnected(): boolean {
    return this.socket.destroyed;
  }

  /** Counts bytes of a request under way. @returns false if there is no room for them */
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

  /** Drops all that nobody waits for any more. What is under way counts until it has ended. */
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

  /** Reads and begins as many requests as possible. */
  private processRequests(): void {
    let hasMore = true;
    // A task that had to wait begins before any further request is read.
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
    // Requests take more than their bytes did. That ends no connection, for they have begun.
    this.count();
    this.flushSoon();
  }

  private get isFull(): boolean {
    const isUnread = this.socket.writableLength > UNREAD_BYTES_MAX;
    if (this.isAtBarrier || isUnread || this.slots.length >= PENDING_COUNT_MAX) return true;
    return this.pendingBytes > PENDING_BYTES_MAX;
  }

  /** Reads a request, and answers it or makes it the {@link next} one. @returns false if there is none */
  private readNext(): boolean {
    try {
      const request = this.parser.next();
      if (request === null) return false;
      // A web page can make a browser send this. Redis hangs up as well.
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
    faults.notes.requestCount++;
    if (!isWrite || !faults.isOn) return false;
    // The first word of a script's request is the script.
    const about = keys?.[0] === undefined ? word : keyIn(keys[0]);
    return faults
      .begin(name.toUpperCase(), about?.toString() ?? '', this.sender)
      .draw('lostAnswers');
  }

  /**
   * Sends a message of a channel before all replies that are not known yet. So it comes after that to `SUBSCRIBE`, which
   * waits for those before it, and before that to a `PUBLISH` or a script of the same client. A client that does not read
   * its messages is cut off.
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

  /** Begins the {@link next} task, if there is one. @returns false if it has to wait */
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
      // The reply counts from here on, instead of what was read for it. That of a write had its room
      // before the write took effect.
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

  /** @returns false if the task must not run beside those under way. Otherwise {@link unlockKeys} must follow. */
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

  /** Replies that are ready in the same round of the event loop leave together. */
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

  /** Sends chunks together. Large ones are not copied. */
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

  /** Ends the connection if all of them together hold too much. What has begun is answered first. */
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

  /** @returns false if all connections together hold too much, and this one more than before */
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
