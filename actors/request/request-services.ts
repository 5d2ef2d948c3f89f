/**
 * The parts of the node that the coordinators of reads, writes and scans share, and the choice of the
 * nodes to ask.
 *
 * Invariant: no request is sent to a node that the failure detector considers down. Copies for another
 * disk are the exception: see `writes/disk-rule.ts`.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import {
  type ClientGet,
  type ClientPut,
  type ClientScan,
  MessageKind,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { LoadEstimates, OwnLoad } from '../../lib/core/runtime/load.ts';
import type { Admission } from '../replica/admission.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { MemberProgress } from '../replica/member-progress.ts';
import type { PageReader } from '../replica/page-reader.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import { ReplyState, type Tally } from './quorum.ts';
import type { ReadRepair } from './reads/read-repair.ts';

export interface CoordinatorOptions {
  readonly self: ActorAddress;
  readonly ring: RingView;
  readonly replica: Replica;
  readonly metadata: PartitionMetadata;
  readonly pages: PageReader;
  readonly readRepair: ReadRepair;
  readonly peers: FailureDetector;
  readonly admission: Admission;
  readonly ids: RequestIds;
  readonly progress: MemberProgress;
  /** True for nodes on other threads. A message to them wakes that thread. */
  readonly needsOtherThread: (node: ActorAddress) => boolean;
  /** A node keeps its copies when its thread ends. */
  readonly isDurable: boolean;
  /** With this many requests under way, new ones are refused. */
  readonly coordinatorCountMax: number;
  /** The share of reads that ask all N owners. */
  readonly readRepairSample: number;
  /**
   * After how many milliseconds one more replica is asked. -1 uses the 95th percentile of recent
   * replies.
   */
  readonly hedgeAfterMs: number;
}

/** A node's counters for the client requests that it coordinates. */
export interface CoordinatorCounters {
  /** The number of reads that this node received as coordinator. */
  getCount: number;
  /** The number of writes that this node received as coordinator. */
  putCount: number;
  /**
   * The number of pages of scan results that this node assembled for clients. Each page covers one
   * partition.
   */
  scanCount: number;
  /**
   * The number of hedged reads, in which an additional replica was queried because one was slow.
   */
  hedgeCount: number;
  /** The number of requests that timed out while this node coordinated them. */
  timeoutCount: number;
  /**
   * The number of requests that this node rejected because it was overloaded or too few nodes were
   * up.
   */
  refusedCount: number;
  /**
   * The number of times that this node sent a write to a stand-in (fallback) node because one of
   * the key's replica nodes was unreachable.
   */
  fallbackCount: number;
  /** The number of reads that were coalesced with an identical concurrent read. */
  joinedCount: number;
  /**
   * The number of reads that had to query additional nodes to guarantee read-your-writes, because
   * the first replicas returned older data than the caller's session had already seen.
   */
  sessionSearchCount: number;
}

/** {@link CoordinatorOptions}, and the state that all requests of the node share. */
export interface RequestServices extends CoordinatorOptions {
  /** Estimates of the other nodes' load. */
  readonly load: LoadEstimates;
  /** This node's load, which its replies carry. It counts the clients that wait for an answer. */
  readonly ownLoad: OwnLoad;
  readonly counters: CoordinatorCounters;
}

/**
 * The reason to refuse a request before anything is stored or sent; `null` if it can begin.
 *
 * @param needed Nodes that must answer, and how many of them must be owners.
 */
export function rejectionReason(
  context: Context,
  { peers, ring, ownLoad, coordinatorCountMax }: RequestServices,
  message: ClientGet | ClientPut | ClientScan,
  owners: readonly ActorAddress[],
  needed: number,
  primariesNeeded: number,
): 'overloaded' | 'unavailable' | null {
  if (ownLoad.waitingCount >= coordinatorCountMax) return 'overloaded';
  if (context.probe.buggify('coordinator: refuse as overloaded')) return 'overloaded';
  const ownersUp = countUp(peers, owners);
  if (ownersUp < primariesNeeded) return 'unavailable';
  if (ownersUp >= needed) return null;
  // Fallbacks may stand in for the missing owners, but none has a whole partition to list.
  if (message.kind === MessageKind.ClientScan || message.isStrict) return 'unavailable';
  const { partition, replicationFactor } = message;
  const isWrite = message.kind === MessageKind.ClientPut;
  const fallbacks = ring[isWrite ? 'fallbacks' : 'readFallbacks'](partition, replicationFactor);
  return ownersUp + countUp(peers, fallbacks) < needed ? 'unavailable' : null;
}

/** The nodes of a request, in the order of their slots in its {@link Tally}. */
interface RequestNodes {
  readonly owners: readonly ActorAddress[];
  /** The fallbacks that were asked. */
  readonly fallbacks: readonly ActorAddress[];
}

/**
 * True if too few nodes answer for the quorum of a request, so that another coordinator may get
 * further.
 *
 * @param missingCount Answers that are needed besides those of the quorum.
 */
export function isStalled(
  { peers }: RequestServices,
  { nowMs }: Context,
  nodes: RequestNodes,
  tally: Tally,
  missingCount = 0,
): boolean {
  let missing = tally.needed - tally.succeeded + missingCount;
  let primariesMissing = tally.primariesNeeded - tally.primariesSucceeded;
  for (let slot = 0; slot < tally.states.length; slot++) {
    if (
      tally.states[slot] !== ReplyState.inFlight ||
      peers.isUnresponsive(nodeAt(nodes, slot), nowMs)
    ) {
      continue;
    }
    missing--;
    if (slot < tally.primaryCount) primariesMissing--;
  }
  return missing > 0 || primariesMissing > 0;
}

/** The longest time until a node that has not replied gets the same message again. */
const RESEND_MS_MAX = 1000;
/**
 * The message is sent again after this share of the timeout at the latest, so that the node can
 * still answer.
 */
const RESEND_FRACTION_MAX = 1 / 3;

/** After this time without a reply a message counts as lost. */
export function resendDelayMs({
  timeoutMs,
}: Pick<ClientGet | ClientPut | ClientScan, 'timeoutMs'>): number {
  return Math.min(RESEND_MS_MAX, timeoutMs * RESEND_FRACTION_MAX);
}

interface WaitingRead {
  readonly owners: readonly ActorAddress[];
  readonly tally: Tally;
  readonly startedMs: number;
  readonly message: ClientGet | ClientScan;
}

/**
 * True while an owner was asked and may still answer. Requests wait for that if their quorum has nodes
 * that have lost records: another owner may have the only copy of what these had acknowledged. They wait
 * until a repeated question should have been answered too.
 */
export function awaitsOwner(
  { peers }: RequestServices,
  { nowMs }: Context,
  { owners, tally, startedMs, message }: WaitingRead,
): boolean {
  if (nowMs - startedMs >= 2 * resendDelayMs(message)) return false;
  return owners.some(
    (owner, slot) =>
      tally.states[slot] === ReplyState.inFlight && !peers.isUnresponsive(owner, nowMs),
  );
}

/** The number of these nodes that are not down. */
export function countUp(peers: FailureDetector, nodes: readonly ActorAddress[]): number {
  let count = 0;
  for (let index = 0; index < nodes.length; index++) if (!peers.isDown(nodes[index]!)) count++;
  return count;
}

/**
 * The owners that may be asked next: those that are up and were not asked yet. If there are none,
 * those that are slow.
 */
export function unqueriedOwners(
  { self, peers }: RequestServices,
  owners: readonly ActorAddress[],
  { states }: Tally,
): readonly ActorAddress[] {
  const up: ActorAddress[] = [];
  const slow: ActorAddress[] = [];
  for (let owner = 0; owner < owners.length; owner++) {
    const node = owners[owner]!;
    if (states[owner] !== ReplyState.unsent || node === self) continue;
    const health = peers.healthOf(node);
    if (health === 'up') up.push(node);
    else if (health === 'slow') slow.push(node);
  }
  return up.length > 0 ? up : slow;
}

/**
 * The first unused fallback that is up; if there is none, the first that is slow; `null` if all are
 * down.
 */
export function nextFallback(
  peers: FailureDetector,
  fallbacks: readonly ActorAddress[],
  used: readonly ActorAddress[],
): ActorAddress | null {
  let slow: ActorAddress | null = null;
  for (const node of fallbacks) {
    if (used.includes(node)) continue;
    const health = peers.healthOf(node);
    if (health === 'up') return node;
    if (health === 'slow') slow ??= node;
  }
  return slow;
}

/** The node of a slot. */
export function nodeAt({ owners, fallbacks }: RequestNodes, slot: number): ActorAddress {
  return slot < owners.length ? owners[slot]! : fallbacks[slot - owners.length]!;
}

/** The slot of a node; -1 if the node takes no part. */
export function slotOf({ owners, fallbacks }: RequestNodes, node: ActorAddress): number {
  const owner = owners.indexOf(node);
  if (owner >= 0) return owner;
  const fallback = fallbacks.indexOf(node);
  return fallback < 0 ? -1 : owners.length + fallback;
}

/**
 * The size of a step as a part of the estimate. Larger steps make the estimate restless; with
 * smaller ones it follows a change only after many hundred samples.
 */
const STEP_FRACTION = 0.02;
const MS_MIN = 0.05;

/**
 * Estimates one quantile of recent latencies in constant space. Each sample moves the estimate a
 * step up or down. The sizes of the steps are chosen so that they balance at the quantile.
 */
export class LatencyQuantile {
  private readonly quantile: number;
  /** The estimate in milliseconds. */
  value: number;

  /**
   * @param quantile Between 0 and 1, exclusive.
   * @param startMs The estimate before the first sample.
   */
  constructor(quantile: number, startMs: number) {
    assert(quantile > 0 && quantile < 1 && startMs > 0, 'quantile and start');
    this.quantile = quantile;
    this.value = startMs;
  }

  add(sampleMs: number): void {
    const step = Math.max(MS_MIN, this.value) * STEP_FRACTION;
    if (sampleMs > this.value) this.value += step * this.quantile;
    else this.value = Math.max(MS_MIN, this.value - step * (1 - this.quantile));
  }
}
