/**
 * Treats the Redis commands and HTTP requests of a connection as calls of the process that has opened it.
 *
 * Invariant: an observer changes neither the order nor the time of anything.
 */
import type { Socket } from 'node:net';
import { shorten } from '../../../../core/base/check.ts';
import { RingletError } from '../../../../core/errors.ts';
import { nameOf } from '../../../../emulators/redis/commands/command.ts';
import type {
  ConnectionEnd,
  Tap,
} from '../../../../simulator/real-host/node-api/connection-end.ts';
import { originOfRequest } from '../../../../simulator/real-host/node-api/virtual-http.ts';
import { type Calls, currentCalls } from '../../module/calls.ts';
import { InstanceProcess } from '../instance-process.ts';
import {
  type Framing,
  framingOf,
  type HttpMessage,
  type OnReply,
  type ReceivedReply,
  type RequestObserver,
} from './framing.ts';
import { isPortOfService } from './services.ts';

/** Clients send these commands by themselves when they connect or are idle. */
const HANDSHAKE = ['hello', 'auth', 'client', 'select', 'info', 'ping', 'quit'];

/** The operation that has sent the latest request to each accepted socket, if it runs in the same process. */
export const callsOfSockets = new WeakMap<Socket, Calls | undefined>();

interface PendingRequest {
  /** Triggers the fault that waits for this request, if there is one. */
  onArrival?: (() => unknown) | null | undefined;
  readonly listeners: OnReply[];
  reply?: ReceivedReply;
  /** The bytes that have completed the reply. */
  bytes?: Buffer;
}

export class RequestTap implements Tap {
  private readonly end: ConnectionEnd;
  private readonly observer: () => RequestObserver | null;
  private framing: Framing | null | undefined;
  /** The requests whose replies the process has not received. The first ones may have a reply that has arrived. */
  private readonly pending: PendingRequest[] = [];

  constructor(end: ConnectionEnd, observer: () => RequestObserver | null) {
    this.end = end;
    this.observer = observer;
  }

  onWrite(bytes: Buffer, send: () => void): void {
    const { socket, peer, process } = this.end;
    if (this.framing === undefined) this.framing = framingOf(bytes);
    const isOwn = peer?.process === process && !isPortOfService(peer.socket.localPort);
    const calls = isOwn ? originOfRequest(socket).runInAsyncScope(currentCalls) : undefined;
    if (isOwn) callsOfSockets.set(peer.socket, calls);
    // The socket of a shared client outlives the instance, so dropping one of its writes would shift all later replies.
    const running = InstanceProcess.running();
    const instance = running === process ? running : undefined;
    for (const request of this.framing?.requestsIn(bytes) ?? []) {
      const own: PendingRequest = { listeners: [] };
      this.pending.push(own);
      if ('command' in request && HANDSHAKE.includes(nameOf(request.command))) continue;
      const onReply = this.observer()?.(request, originOfRequest(socket), isOwn);
      if (!isOwn) own.onArrival = instance?.countCall();
      if (onReply) own.listeners.push(onReply);
      if (calls && 'http' in request)
        own.listeners.push((reply) => noteStatus(calls, request.http, reply));
    }
    if (instance === undefined) send();
    else instance.afterFault(send);
  }

  onArrival(bytes: Buffer): void {
    for (const reply of this.framing?.repliesIn(bytes) ?? []) {
      const request = this.pending.find((one) => one.reply === undefined);
      if (request !== undefined) Object.assign(request, { reply, bytes }).onArrival?.();
    }
  }

  onReceive(bytes: Buffer): void {
    while (this.pending[0]?.bytes === bytes) {
      const { listeners, reply } = this.pending.shift()!;
      for (const listener of listeners) listener(reply!);
    }
  }

  onClose(): void {
    const lost = this.pending.splice(0).flatMap(({ listeners }) => listeners);
    if (this.end.process.state !== 'killed') for (const listener of lost) listener(null);
  }
}

/** An operation has failed if its own server has responded with an error, and no retry has succeeded. */
function noteStatus(calls: Calls, request: HttpMessage, reply: ReceivedReply | null): void {
  if (reply === null || !('http' in reply)) return;
  const { words, body } = reply.http;
  const subject = request.words.join(' ');
  if (Number(words[1]) < 500) return calls.removeFailure(subject);
  const text = shorten(
    body
      .replace(/<[^>]*>|&nbsp;|\s/g, ' ')
      .replace(/&#39;|&quot;/g, "'")
      .replace(/ +/g, ' ')
      .trim(),
    200,
  );
  const problem = `${subject} returned the status ${words[1]}${text && ` (${text})`}`;
  calls.addFailure(new RingletError('RINGLET_UNAVAILABLE', problem, { definite: false }), subject);
}
