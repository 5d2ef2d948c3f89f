/** The clients of a world. Each has an address of its own, as if it ran in a process of its own. */

import { Client } from '../../api/client/client.ts';
import type { DirectReads } from '../../api/client/direct-reads.ts';
import type { NodeStatus } from '../../api/client/node-choice.ts';
import { type ActorAddress, CLIENT_ADDRESS_MIN, clientAddress } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { ClusterConfig } from '../../core/config/cluster-config.ts';
import { memberStatus } from '../../core/protocol/messages.ts';
import type { Ring } from '../../core/ring/ring.ts';
import type { Probe } from '../../core/runtime/actor.ts';
import type { Envelope, SimulatedRouter } from './simulated-router.ts';

/** How often a client looks for requests past their deadline while it has any. */
const SWEEP_MS = 10;

interface WorldClientsOptions {
  readonly count: number;
  /** All clients hear of nodes at once. No message says that a node is excused. */
  readonly notifiesDirectly: boolean;
  readonly config: ClusterConfig;
  readonly ring: Ring;
  readonly random: Prng;
  readonly direct: DirectReads | null;
  readonly probe: Probe;
  readonly router: SimulatedRouter;
  readonly clock: { readonly nowMs: number };
  readonly threadOf: (node: ActorAddress) => number;
  /** Calls back at a time. */
  readonly schedule: (timeMs: number, action: () => void) => void;
}

export class WorldClients {
  /** In the order of their addresses. */
  readonly all: readonly Client[];
  private readonly options: WorldClientsOptions;
  /** By client: its next sweep is planned. */
  private readonly isSweepDue: boolean[];

  constructor(options: WorldClientsOptions) {
    this.options = options;
    this.isSweepDue = Array.from({ length: options.count }, () => false);
    this.all = Array.from({ length: options.count }, (_, index) => this.createClient(index));
  }

  private createClient(index: number): Client {
    const { config, ring, random, direct, probe, router, clock, threadOf, schedule } = this.options;
    return new Client({
      address: clientAddress(index),
      link: {
        send: (source, target, message) => {
          router.forward(source, target, message);
          return true;
        },
        keepSweeping: () => this.sweepLater(index),
        flush: () => {},
        nowMs: () => clock.nowMs,
        threadOf,
        inNextRound: (callback) => schedule(clock.nowMs, callback),
      },
      ring,
      random: random.split(`client ${index}`),
      limits: config.limits,
      direct,
      onEnded: (operation, _latencyMs, _hasFailed, _requestId, end) => {
        probe.sometimes('client: a read asks no node', operation === 'get' && end === null);
      },
    });
  }

  private sweepLater(index: number): void {
    if (this.isSweepDue[index] === true) return;
    this.isSweepDue[index] = true;
    const { clock, schedule } = this.options;
    schedule(clock.nowMs + SWEEP_MS, () => {
      this.isSweepDue[index] = false;
      const client = this.all[index]!;
      client.sweep();
      if (client.pendingCount > 0) this.sweepLater(index);
    });
  }

  /** A message arrived at its client. */
  receive({ source, target, message }: Envelope): void {
    this.all[target - CLIENT_ADDRESS_MIN]!.receive(source, message);
  }

  /**
   * The first client runs in the host's process and hears of a node at once, the others by a
   * message.
   */
  onMemberStatus(member: ActorAddress, status: NodeStatus): void {
    const [first, ...others] = this.all;
    first!.onMemberStatus(member, status);
    for (const [index, client] of others.entries()) {
      if (this.options.notifiesDirectly) {
        client.onMemberStatus(member, status);
        continue;
      }
      const target = clientAddress(index + 1);
      const message = memberStatus({ member, status: status === 'up' ? 'up' : 'down' });
      this.options.router.postFromHost({ source: member, target, message });
    }
  }
}
