/**
 * The client side of the data path, which runs on the application's thread. It has a frame port to
 * each thread that hosts nodes, and a timer that expires requests at their deadlines.
 *
 * Requests that are made in one iteration of the event loop are batched into one frame per thread.
 */

import { Client, type ClientLink } from '../../lib/client/client.ts';
import { SharedCacheReads } from '../../lib/client/shared-cache-reads.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { Message } from '../../lib/core/protocol/messages.ts';
import { CursorKey } from '../system/cursor-key.ts';
import {
  clearTimeout,
  type HostTimer,
  performance,
  setDeadline,
  setImmediate,
} from '../system/host-time.ts';
import { FramePort } from './frame-port.ts';
import type { MessageLink } from './message-link.ts';
import { RequestLatencies } from './request-latencies.ts';
import type { ClientNotice, ClientStart } from './thread-messages.ts';

/** The interval at which deadlines are checked while requests are in flight. */
const SWEEP_MS = 20;

export class ClientEndpoint implements ClientLink {
  readonly client: Client;
  readonly latencies = new RequestLatencies();
  readonly cursorCipher: CursorKey | undefined;
  private readonly config: ClusterConfig;
  private direct: SharedCacheReads | null;
  private threads: number[];
  private readonly ports = new Map<number, FramePort>();
  /**
   * The members whose status the current host has already reported in a notice. After a failover,
   * {@link arrive} applies the host's initial statuses. It skips these members, because the notice
   * is newer.
   */
  private readonly noticed = new Set<ActorAddress>();
  private isRoundScheduled = false;
  /** The callbacks to run in the next iteration of the event loop. */
  private delayed: (() => void)[] = [];
  private sweepTimer: HostTimer | null = null;
  /**
   * True if the client makes its requests on behalf of others, so they must not keep this process
   * alive.
   */
  isInBackground = false;
  /**
   * Called before sending to a node whose thread is unknown, so that unread notices from the host
   * can be processed first.
   */
  onUnknownNode = () => {};

  /**
   * Connects a client to the threads of a host.
   *
   * @param former The endpoint to reuse after a failover. Its requests stay queued until
   * {@link arrive} is called.
   */
  static attach(start: ClientStart, former: ClientEndpoint | null = null): ClientEndpoint {
    const endpoint = former ?? new ClientEndpoint(start);
    former?.moveTo(start);
    endpoint.client.setZoneLatency(start.config);
    // The faults of an earlier host have ended with it.
    endpoint.client.onNetworkCommands([{ type: 'heal' }, ...start.faults]);
    for (const found of start.lowFactors) endpoint.client.lowFactors.add(found);
    for (const { threadIndex, port } of start.links) endpoint.attachThread(threadIndex, port);
    return endpoint;
  }

  private constructor({
    address,
    config,
    ring,
    threadOf,
    down,
    randomSeed,
    memory,
    cursorKey,
  }: ClientStart) {
    this.cursorCipher = cursorKey === null ? undefined : new CursorKey(cursorKey);
    this.config = config;
    this.threads = threadOf;
    this.direct = memory && new SharedCacheReads(memory);
    this.client = new Client({
      address,
      link: this,
      ring,
      random: new Prng(randomSeed),
      limits: config.limits,
      direct: this.direct,
      onEnded: this.latencies.record,
    });
    for (const member of down) this.client.onMemberStatus(member, 'down');
  }

  /**
   * Disconnects from a host that is gone, for a failover. Requests wait for the next host or their
   * deadlines. Writes in flight fail as if their nodes had stopped.
   */
  leave(): void {
    for (const threadIndex of [...this.ports.keys()]) this.detachThread(threadIndex);
    this.client.leaveHost();
  }

  private moveTo({ address, ring, threadOf, memory, cursorKey }: ClientStart): void {
    this.cursorCipher?.use(cursorKey);
    this.noticed.clear();
    this.threads = threadOf;
    this.direct = memory && new SharedCacheReads(memory);
    this.client.moveTo(address, this.direct);
    this.client.updateRing(ring);
  }

  /**
   * Completes a failover by applying the new host's member statuses, which releases the queued
   * requests. This also covers the nodes outside the host's ring: one may be joining, and this client may
   * already use the next ring.
   */
  arrive({ down }: ClientStart): void {
    for (const address of new Set([...this.client.downNodes, ...down])) {
      if (this.noticed.has(address)) continue;
      this.client.onMemberStatus(address, down.includes(address) ? 'down' : 'up');
    }
  }

  private attachThread(threadIndex: number, port: MessageLink): void {
    const framePort = new FramePort(port, this.config.limits, {
      deliver: (source, _target, message) => this.client.receive(source, message),
      // A malformed frame counts as lost, as on a network, so the affected requests time out.
      malformed: () => {},
    });
    this.ports.set(threadIndex, framePort);
  }

  private detachThread(threadIndex: number): void {
    this.ports.get(threadIndex)?.close();
    this.ports.delete(threadIndex);
  }

  /** Applies a notice from the host about its threads, nodes, ring or network. */
  onNotice(notice: ClientNotice): void {
    switch (notice.type) {
      case 'attach':
        return this.attachThread(notice.threadIndex, notice.port);
      case 'detach':
        return this.detachThread(notice.threadIndex);
      case 'node':
        this.threads[notice.address] = notice.threadIndex;
        if (notice.copies !== null) this.direct?.addNode(notice.address, notice.copies);
        return;
      case 'ring':
        return this.client.updateRing(notice.ring);
      case 'network':
        return this.client.onNetworkCommands([notice.command]);
      case 'low-factor':
        return void this.client.lowFactors.add(notice.found);
      case 'member':
        this.noticed.add(notice.member);
        return this.client.onMemberStatus(notice.member, notice.status);
    }
  }

  send(source: ActorAddress, target: ActorAddress, message: Message): boolean {
    if (this.threads[target] === undefined) this.onUnknownNode();
    const port = this.ports.get(this.threads[target]!);
    if (port === undefined || !port.send(source, target, message)) return false;
    this.scheduleRound();
    return true;
  }

  readonly nowMs = performance.now;

  threadOf(node: ActorAddress): number | undefined {
    return this.threads[node];
  }

  inNextRound(callback: () => void): void {
    this.delayed.push(callback);
    this.scheduleRound();
  }

  setTimer(delayMs: number, callback: () => void): void {
    setDeadline(callback, Math.ceil(delayMs)).unref();
  }

  private scheduleRound(): void {
    if (this.isRoundScheduled) return;
    this.isRoundScheduled = true;
    setImmediate(this.endRound);
  }

  /** Runs the delayed callbacks, and then sends all messages, including those of the callbacks. */
  private readonly endRound = (): void => {
    const { delayed } = this;
    this.delayed = [];
    try {
      for (const callback of delayed) callback();
    } finally {
      this.isRoundScheduled = false;
      if (this.delayed.length > 0) this.scheduleRound();
      this.flush();
    }
  };

  close(): void {
    this.client.close();
    this.direct?.close();
    if (this.sweepTimer !== null) clearTimeout(this.sweepTimer);
    for (const port of this.ports.values()) port.close();
    this.ports.clear();
  }

  readonly flush = (): void => {
    for (const port of this.ports.values()) port.flush();
  };

  keepSweeping(): void {
    if (this.sweepTimer !== null) return;
    this.sweepTimer = setDeadline(this.sweep, SWEEP_MS);
    if (this.isInBackground) this.sweepTimer.unref();
  }

  private readonly sweep = (): void => {
    this.sweepTimer = null;
    this.client.sweep();
    if (this.client.pendingCount > 0) this.keepSweeping();
  };
}
