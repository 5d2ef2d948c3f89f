/**
 * Decides where a client's request goes. A write of the sequencer goes directly to its replica nodes
 * if they are healthy, and any other request goes to a coordinator. If too few nodes are up, the
 * router decides whether the request may wait, and otherwise supplies its error.
 *
 * The router sends nothing and keeps no state.
 */
import { type ActorAddress, isBucketKey } from '../core/base/address.ts';
import { quorumSize } from '../core/base/quorum-size.ts';
import type { RingletError } from '../core/errors.ts';
import { MessageKind } from '../core/protocol/messages.ts';
import type { NodeSelector } from './node-selector.ts';
import { type ClientRequest, NO_NODES, type PutRequest } from './request.ts';
import { needOf, unavailableError } from './request-errors.ts';

/**
 * Larger records go to a coordinator, because they are then copied between threads only once
 * instead of once for each replica. That is no faster, but it lowers the peak memory.
 */
const DIRECT_WRITE_BYTES_MAX = 16 * 1024;

/** The destination of a request: its coordinator, or the replica nodes of a direct write. */
export type Route = ActorAddress | readonly ActorAddress[];

interface RequestRouterOptions {
  readonly nodes: NodeSelector;
  /** False if the client's queue is disabled. */
  readonly mayQueue: boolean;
  /** Lets the simulator send a write directly to nodes that are not ready for it. */
  readonly forcesDirectWrite: (() => boolean) | undefined;
}

export class RequestRouter {
  private readonly options: RequestRouterOptions;

  constructor(options: RequestRouterOptions) {
    this.options = options;
  }

  /** Selects the route of a request's first attempt. Returns `null` if too few nodes are up. */
  routeOf(request: ClientRequest, nowMs: number): Route | null {
    const isSequenced = request.kind === MessageKind.ClientPut && request.isSequenced;
    const owners = isSequenced ? this.directOwnersOf(request, nowMs) : null;
    return owners ?? this.coordinatorOf(request, NO_NODES, nowMs);
  }

  /**
   * Returns the live replica nodes of a sequencer's write if it can go to them directly. That requires
   * that they are healthy and form a quorum. Direct writes bypass the links between nodes, so a
   * coordinator is also needed while those links have faults or zone latency, and if the caller names
   * one or has a location.
   */
  private directOwnersOf(request: PutRequest, nowMs: number): readonly ActorAddress[] | null {
    if (request.bytes > DIRECT_WRITE_BYTES_MAX) return null;
    if (request.settings.coordinatorId !== undefined) return null;
    if (request.settings.location !== undefined) return null;
    const { nodes } = this.options;
    const { partition, replicationFactor, replication } = request;
    const all = nodes.lists.of(partition, replicationFactor);
    // With several disks, only a coordinator can decide that one disk is enough.
    const owners = nodes.disks === null ? nodes.health.upOf(all) : all;
    const needed = Math.min(quorumSize(replication.w, all.length), all.length);
    if (owners.length < needed || !nodes.health.areHealthy(owners, nowMs)) return null;
    const areReady = nodes.health.areReadyForWrites(owners, needed, nodes.lists.ring.epoch);
    return areReady || this.options.forcesDirectWrite?.() === true ? owners : null;
  }

  /**
   * Selects a request's coordinator. Returns `null` if too few nodes are up, or if the requested
   * coordinator is down.
   */
  coordinatorOf(
    request: ClientRequest,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const { nodes } = this.options;
    const { coordinatorId } = request.settings;
    return coordinatorId === undefined
      ? request.chooseNode(nodes, avoided, nowMs)
      : nodes.memberNamed(coordinatorId);
  }

  /** Returns true if a request without a quorum of live nodes may wait for nodes to restart. */
  mayAwaitNodes({ isThrottled, settings }: ClientRequest): boolean {
    const { mayQueue, nodes } = this.options;
    const mayWait = isThrottled && mayQueue;
    return mayWait && settings.coordinatorId === undefined && nodes.health.isAnyReturning;
  }

  /** Returns the error for a request that has no route. */
  unavailableErrorOf(request: ClientRequest): RingletError {
    const { lists, membersUp, locations } = this.options.nodes;
    const { location } = request.settings;
    if (location !== undefined)
      return locations.unavailableError(
        request.caller,
        location,
        needOf(request, lists.ring.members),
      );
    return unavailableError(request, lists.ring, membersUp.length);
  }

  /** Checks the location of a map request that has not passed through the sequencer. */
  minorityErrorOf(request: ClientRequest): RingletError | null {
    const { nodes } = this.options;
    const route = request.locatedRoute(nodes);
    if (route === null || route.mayRelocate || isBucketKey(request.subject!)) return null;
    const { location, partition, replication } = route;
    return nodes.locations.minorityError(request.caller, location, partition, replication.n);
  }
}
