/**
 * The simulated clients of a cluster. Each has its own address, as if it ran in a separate process.
 */

import { Client } from '../../../client/client.ts';
import type { NodeStatus } from '../../../client/node-health.ts';
import type { SharedCacheReads } from '../../../client/shared-cache-reads.ts';
import {
  type ActorAddress,
  CLIENT_ADDRESS_MIN,
  clientAddress,
} from '../../../core/base/address.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { ClusterConfig } from '../../../core/config/cluster-config.ts';
import { memberStatus } from '../../../core/protocol/messages.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import type { Envelope, SimulatedRouter } from './simulated-router.ts';

/** The interval at which a client checks for timeouts while it has requests in flight. */
const SWEEP_MS = 10;

interface WorldClientsOptions {
  readonly count: number;
  /**
   * True if all clients are notified of node status changes directly. Shared disks need this,
   * because no message can say that a node is excluded from quorums.
   */
  readonly notifiesDirectly: boolean;
  readonly config: ClusterConfig;
  readonly ring: Ring;
  readonly random: Prng;
  readonly direct: SharedCacheReads | null;
  /** See `WorldOptions.directWriteShare`. */
  readonly directWriteShare: number;
  readonly probe: Probe;
  readonly router: SimulatedRouter;
  readonly clock: { readonly nowMs: number };
  readonly threadOf: (node: ActorAddress) => number;
  /** Runs `action` at the virtual time `timeMs`. */
  readonly schedule: (timeMs: number, action: () => void) => void;
}

export class WorldClients {
  /** All clients, in the order of their addresses. */
  readonly all: readonly Client[];
  private readonly options: WorldClientsOptions;
  /** For each client, true if its next timeout sweep is already scheduled. */
  private readonly isSweepDue: boolean[];

  constructor(options: WorldClientsOptions) {
    this.options = options;
    this.isSweepDue = Array.from({ length: options.count }, () => false);
    this.all = Array.from({ length: options.count }, (_, index) => this.createClient(index));
    for (const client of this.all) client.setZoneLatency(options.config);
  }

  private createClient(index: number): Client {
    const { config, ring, random, direct, probe, router, clock, threadOf, schedule } = this.options;
    const directWrites = random.split(`direct writes ${index}`);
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
        setTimer: (delayMs, callback) => schedule(clock.nowMs + delayMs, callback),
      },
      ring,
      random: random.split(`client ${index}`),
      limits: config.limits,
      direct,
      probe,
      forcesDirectWrite: () => directWrites.chance(this.options.directWriteShare),
      onEnded: (operation, _latencyMs, _hasFailed, _requestId, end) => {
        probe.sometimes(
          'client: a read is served from the cache',
          operation === 'get' && end === null,
        );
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

  /** Delivers a message to the client that it is addressed to. */
  receive({ source, target, message }: Envelope): void {
    this.all[target - CLIENT_ADDRESS_MIN]!.receive(source, message);
  }

  /**
   * Notifies the clients of a node's status. The first client runs in the host process and is
   * notified directly. The others normally receive a message.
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
