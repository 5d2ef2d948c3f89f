/**
 * TCP in virtual time. This replaces `listen` and `connect` of `node:net`, so the clients and servers above them run unchanged.
 *
 * Invariants:
 * 1. Simulated code opens no real socket and resolves no name. Only the port, or the path of a socket, selects a server.
 * 2. Each process has its own ports, as in a container. Other processes reach them through a load balancer.
 */
import { AsyncResource } from 'node:async_hooks';
import dns from 'node:dns';
import { Server, Socket } from 'node:net';
import type { VirtualProcess } from '../virtual-process.ts';
import { ADDRESS, ConnectionEnd, type Link, systemError, type Tap } from './connection-end.ts';
import type { Origin } from './origin.ts';
import type { Replacements } from './replacements.ts';
import { originOfRequest } from './virtual-http.ts';

/** A port, or the path of a Unix socket. */
type Place = number | string;

interface Address {
  readonly place: Place;
  readonly host: string | undefined;
  readonly callback: (() => void) | undefined;
}

interface Listener {
  readonly server: Server;
  readonly process: VirtualProcess;
  readonly place: Place;
  readonly host: string | undefined;
  /** The async context of the call of `listen`, which its connections inherit. */
  readonly context: AsyncResource;
}

interface Attempt {
  readonly end: ConnectionEnd;
  readonly address: Address;
  readonly origin: Origin;
}

export interface NetworkOptions extends Link {
  /** Returns the port that stands in for one on which nothing listens, and starts its server. It is `null` for any other. */
  provide(port: number): number | null;
  createTap(client: ConnectionEnd): Tap;
  /** Is called for real I/O, with a clause that describes it. */
  refuse(action: string, origin: Origin): Error;
}

const FREE_PORTS = { first: 32_768, count: 16_384 } as const;

/** A connection waits this long for the first server at its port, which may still be starting. */
const FIRST_LISTEN_MS = 5000;

const WILDCARDS: readonly (string | undefined)[] = [undefined, '::', '0.0.0.0'];

/** Stops the timer by which an HTTP server expires requests. It follows the real clock, and would keep the simulation in memory. */
function stopRealTimer(server: Server): void {
  for (const symbol of Object.getOwnPropertySymbols(server))
    if (symbol.description?.endsWith('connectionsCheckingInterval'))
      Reflect.get(server, symbol)?.close();
}

export class VirtualNetwork {
  /** True once the application has opened a connection. */
  isUsed = false;
  private readonly options: NetworkOptions;
  private readonly listeners = new Set<Listener>();
  /** The places at which a server has listened at some time, each with the names of those processes. */
  private readonly known = new Map<Place, Set<string>>();
  /** The connections that wait for the first server at their place. */
  private readonly waiting = new Set<Attempt>();
  private readonly clients = new Set<ConnectionEnd>();
  private portCount = 0;
  private balancedCount = 0;

  constructor(replacements: Replacements, options: NetworkOptions) {
    this.options = options;
    replacements.functions(Server.prototype, {
      listen: (_, args, server) => this.listen(server, addressOf(args)),
    });
    replacements.functions(Socket.prototype, {
      connect: (_, args, socket) => this.connect(socket, addressOf(args.flat())),
    });
    const found = { address: ADDRESS, family: 4 };
    replacements.functions(dns, {
      lookup: (_, [, ...rest]) =>
        process.nextTick(rest.at(-1), null, ...(rest[0]?.all ? [[found]] : Object.values(found))),
    });
    replacements.functions(dns.promises, {
      lookup: async (_, [, given]) => (given?.all ? [found] : found),
    });
  }

  get hasServers(): boolean {
    return this.known.size > 0;
  }

  /** Resets the connections that a process has opened to other processes, or those of all processes. */
  reset(process?: VirtualProcess): void {
    for (const end of this.clients) {
      const isOutgoing = end.process === process && end.peer?.process !== process;
      if (end.peer === null || (process !== undefined && !isOutgoing)) continue;
      end.reset();
      end.peer.reset();
    }
  }

  /** Refuses a connection that still waits for a server which nothing provides. */
  checkWaiting(): void {
    for (const attempt of this.waiting) this.giveUp(attempt);
  }

  private freePort(): number {
    return FREE_PORTS.first + (this.portCount++ % FREE_PORTS.count);
  }

  private listen(server: Server, { place: given, host, callback }: Address): Server {
    const [owner, place] = [this.options.running(), given || this.freePort()];
    server.once('listening', () => stopRealTimer(server));
    if (callback) server.once('listening', callback);
    const isTaken = (one: Listener): boolean =>
      one.process === owner &&
      one.place === place &&
      (one.host === host || WILDCARDS.includes(one.host) || WILDCARDS.includes(host));
    if ([...this.listeners].some(isTaken)) {
      const error = systemError('listen', 'EADDRINUSE', `${host ?? '::'}:${place}`);
      process.nextTick(() => server.emit('error', Object.assign(error, { port: place })));
      return server;
    }
    const listener = {
      server,
      process: owner,
      place,
      host,
      context: new AsyncResource('Listener'),
    };
    this.listeners.add(listener);
    this.known.set(place, (this.known.get(place) ?? new Set<string>()).add(owner.name));
    const getsockname = (out: object): void =>
      void Object.assign(out, { address: ADDRESS, family: 'IPv4', port: place });
    const _handle = {
      ...{ close: owner.hold(() => this.listeners.delete(listener)), ref() {}, unref() {} },
      ...(typeof place === 'number' && { getsockname }),
    };
    Object.assign(server, { _handle, _pipeName: typeof place === 'string' ? place : undefined });
    process.nextTick(() => server.emit('listening'));
    for (const attempt of [...this.waiting]) this.route(attempt);
    return server;
  }

  private connect(socket: Socket, address: Address): Socket {
    const origin = originOfRequest(socket);
    const { place, host = 'localhost', callback } = address;
    if ('encrypted' in socket)
      throw this.options.refuse(`opened a TLS connection to ${host}:${place}`, origin);
    if (socket.destroyed) Reflect.get(socket, '_undestroy').call(socket);
    this.isUsed = true;
    const ports = [this.freePort(), Number(place)] as const;
    const end = new ConnectionEnd(socket, this.options.running(), this.options, ports);
    const attempt = { end, address, origin };
    end.tap = this.options.createTap(end);
    end.onClosed = () => {
      this.clients.delete(end);
      this.giveUp(attempt);
    };
    this.clients.add(end);
    Object.assign(socket, { connecting: true, pending: true });
    if (callback) socket.once('connect', callback);
    this.route(attempt);
    if (this.waiting.has(attempt))
      this.options.loop.schedule(FIRST_LISTEN_MS, () => this.giveUp(attempt), null);
    return socket;
  }

  private giveUp(attempt: Attempt): void {
    const { place, host = 'localhost' } = attempt.address;
    if (this.providedFor(place) !== null || !this.waiting.delete(attempt)) return;
    const target = typeof place === 'number' ? `${host}:${place}` : place;
    this.options.refuse(
      `connected to ${target}, where no simulated server listens`,
      attempt.origin,
    );
  }

  private providedFor(place: Place): number | null {
    return typeof place === 'number' && !this.known.has(place) ? this.options.provide(place) : null;
  }

  private route(attempt: Attempt): void {
    const { end, address } = attempt;
    const place = this.providedFor(address.place) ?? address.place;
    if (!this.known.has(place)) return void this.waiting.add(attempt);
    this.waiting.delete(attempt);
    if (!this.clients.has(end)) return;
    // A process whose own server is missing after a restart must not reach that of another one instead.
    const isOwn = this.known.get(place)!.has(end.process.name);
    const all = [...this.listeners].filter(
      (one) => one.place === place && (!isOwn || one.process === end.process),
    );
    const healthy = all.filter(({ process }) => process.state === 'running');
    const candidates = healthy.length > 0 ? healthy : all;
    const listener = candidates[this.balancedCount++ % candidates.length];
    if (listener !== undefined)
      return listener.context.runInAsyncScope(() => this.accept(listener, end));
    const error = systemError('connect', 'ECONNREFUSED', `${ADDRESS}:${place}`);
    end.arrive(() => end.socket.destroy(Object.assign(error, { address: ADDRESS, port: place })));
  }

  /** As in an operating system, the connection is established even if the server's process is paused. */
  private accept(listener: Listener, near: ConnectionEnd): void {
    const { server } = listener;
    const { socket } = near;
    const accepted = new Socket({ allowHalfOpen: Reflect.get(server, 'allowHalfOpen') });
    const ports = [Number(listener.place), socket.localPort!] as const;
    const far = new ConnectionEnd(accepted, listener.process, this.options, ports);
    [near.peer, far.peer] = [far, near];
    // The connection can be reset before the server has seen it.
    accepted.on('error', () => {});
    far.arrive(() => {
      if (!this.listeners.has(listener)) return void accepted.resetAndDestroy();
      accepted.removeAllListeners('error');
      Reflect.set(server, '_connections', Reflect.get(server, '_connections') + 1);
      server.emit('connection', Object.assign(accepted, { server, _server: server }));
    });
    near.arrive(() => {
      Object.assign(socket, { connecting: false, pending: false });
      socket.emit('connect');
      socket.emit('ready');
    });
  }
}

/** Both `listen` and `connect` accept a port and a host, a path, or an object with those, and then a callback. */
function addressOf(args: readonly unknown[]): Address {
  const [first, second] = args;
  const isPath = typeof first === 'string' && !(Number(first) >= 0);
  const given: { port?: unknown; path?: unknown; host?: unknown } =
    typeof first === 'object'
      ? { ...first }
      : isPath
        ? { path: first }
        : { port: first, host: second };
  return {
    place: given.path && typeof given.path === 'string' ? given.path : Number(given.port) || 0,
    host: typeof given.host === 'string' ? given.host : undefined,
    callback: args.find((one) => typeof one === 'function') as Address['callback'],
  };
}
